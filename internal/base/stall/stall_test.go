package stall

import (
	"errors"
	"path/filepath"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

// A disk records the writes that have ended.
type disk struct{ written []string }

func (d *disk) write(text string, takes time.Duration) func() error {
	return func() error {
		time.Sleep(takes)
		d.written = append(d.written, text)
		return nil
	}
}

func want(t *testing.T, wantErr error, wantTime time.Duration, f func() error) {
	t.Helper()
	began := time.Now()
	if err := f(); !errors.Is(err, wantErr) || time.Since(began) != wantTime {
		t.Errorf("got %v after %v, want %v after %v", err, time.Since(began), wantErr, wantTime)
	}
}

func TestWritesKeepTheirOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		defer Enable()()
		var d disk
		dir := t.TempDir()
		path := filepath.Join(dir, "below", "file")
		want(t, ErrStalled, timeout, func() error { return Do(path, "replace", d.write("first", time.Minute)) })
		want(t, ErrStalled, 0, func() error { return Save(path, d.write("replaced", 0)) })
		want(t, ErrStalled, 0, func() error { return Save(path, d.write("latest", 0)) })
		want(t, ErrStalled, 0, func() error { return Do(path, "stage", d.write("refused", 0)) })
		want(t, ErrStalled, 0, func() error { return Overdue(path, "replace") })
		want(t, nil, 0, func() error { return Probe(dir) }) // So far the disk is only slow.
		if Await(time.Now().Add(stalledAfter-timeout), dir) {
			t.Error("the write has ended early")
		}
		want(t, ErrStalled, 0, func() error { return Probe(dir) })
		want(t, nil, 0, func() error { return errors.Join(Overdue(path, "stage"), Probe(dir+"2")) })
		Await(time.Now().Add(time.Hour), dir)
		want(t, nil, 0, func() error { return errors.Join(Overdue(path, "replace"), Probe(dir)) })
		if !slices.Equal(d.written, []string{"first", "latest"}) {
			t.Errorf("written: %v", d.written)
		}
	})
}

func TestSlowDiskIsStillWritten(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var d disk
		path, long := filepath.Join(t.TempDir(), "file"), 3*timeout
		do := func(op string, takes time.Duration) func() error {
			return func() error { return Do(path, op, d.write("", takes)) }
		}
		want(t, nil, time.Hour, do("replace", time.Hour))
		defer Enable()()
		want(t, ErrStalled, timeout, do("replace", time.Hour)) // A stall says nothing of the disk's speed.
		time.Sleep(time.Hour)
		for range 2 { // A quick write restores the time-out.
			want(t, ErrStalled, timeout, do("replace", long))
			time.Sleep(long)
			for range 2 {
				want(t, nil, 0, do("stage", 0))
				want(t, nil, long, do("replace", long))
			}
			want(t, nil, 0, do("replace", 0))
		}
	})
}
