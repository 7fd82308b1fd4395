package logqueue

import (
	"fmt"
	"io"
	"os"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

const lineSize = 256

// fill returns a queue that was given n numbered lines.
func fill(stream io.Writer, n int) *Queue {
	q := New(stream, func(dropped uint64) []byte { return fmt.Appendf(nil, "dropped %d\n", dropped) })
	for i := range n {
		fmt.Fprintf(q, "%-*d\n", lineSize-1, i)
	}
	return q
}

// wantAccounted checks that each of n lines is in its place or in a notice at its place, and that the last one is there.
func wantAccounted(t *testing.T, q *Queue, text string, n int) {
	t.Helper()
	var next, dropped, gap uint64
	for line := range strings.Lines(text) {
		if count, isNotice := strings.CutPrefix(line, "dropped "); isNotice {
			gap, _ = strconv.ParseUint(strings.TrimSpace(count), 10, 64) // If it is no number, the next line is out of place.
			next, dropped = next+gap, dropped+gap
			continue
		}
		if strings.TrimSpace(line) != strconv.FormatUint(next, 10) {
			t.Fatalf("line %q, want %d", line, next)
		}
		next, gap = next+1, 0
	}
	if int(next) != n || gap != 0 || dropped != q.Dropped() {
		t.Errorf("%d of %d lines, the last %d dropped; %d reported, %d counted", next, n, gap, dropped, q.Dropped())
	}
}

// A burst that fits loses nothing, even if the reader is late. A larger one loses its oldest lines.
func TestBurst(t *testing.T) {
	t.Parallel()
	for n, drops := range map[int]bool{maxBytes / lineSize: false, 2 * maxBytes / lineSize: true} {
		r, w, err := os.Pipe()
		if err != nil {
			t.Fatal(err)
		}
		q := fill(w, n)
		go func() {
			q.flush(maxBytes, time.Minute) // The machine may be busy.
			w.Close()
		}()
		text, err := io.ReadAll(r)
		r.Close()
		if err != nil || (q.Dropped() > 0) != drops {
			t.Errorf("%d of %d lines dropped: %v", q.Dropped(), n, err)
		}
		wantAccounted(t, q, string(text), n)
	}
}

type slowStream struct{ strings.Builder }

func (s *slowStream) Write(p []byte) (int, error) {
	time.Sleep(10 * time.Millisecond)
	return s.Builder.Write(p)
}

func TestSlowReaderGetsLastLines(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		for n, drops := range map[int]bool{150: false, 10_000: true} {
			var stream slowStream
			q := fill(&stream, n)
			q.Close()
			if (q.Dropped() > 0) != drops {
				t.Errorf("%d of %d lines dropped", q.Dropped(), n)
			}
			wantAccounted(t, q, stream.String(), n)
		}
	})
}
