package faults

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

func TestSet(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var s Set
		want := func(text string) {
			t.Helper()
			if got := Summary(s.Lines(Kinds()...)); got != text {
				t.Errorf("%q, want %q", got, text)
			}
		}
		s.Note(Source, "Docker", errors.New("down\nSTOPPING=1"))
		want("; source Docker: down STOPPING=1")
		s.NoteFor(time.Minute, Register, "entries", errors.New("refused"))
		s.Note(Source, "another", nil)
		want("; register entries: refused (and 1 more)")
		time.Sleep(time.Minute)
		want("; source Docker: down STOPPING=1")
		s.Note(Source, "Docker", nil)
		want("")
	})
}
