package configfile

import (
	"errors"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"rollcall/internal/base/stall"
)

// While a stalled disk may still replace the file, nobody may rely on the text in place.
func TestTextIsUnknownDuringStalledReplacement(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		defer stall.Enable()()
		f := Open(Options{Path: filepath.Join(t.TempDir(), "pools.cfg")})
		before, after := []byte("before"), []byte("after")
		write := func(text []byte, takes time.Duration) error {
			return f.replace(text, func() error { time.Sleep(takes); return f.disk.write(text) })
		}
		if err := errors.Join(write(before, 0), write(after, time.Minute)); !errors.Is(err, stall.ErrStalled) {
			t.Fatalf("got %v", err)
		}
		for range 2 {
			if f.Text() != nil || f.Err() == nil {
				t.Errorf("during the stall: %q, %v", f.Text(), f.Err())
			}
			f.Read()
		}
		time.Sleep(time.Minute)
		if f.Read(); !f.Has(after) || f.Err() != nil {
			t.Errorf("after the stall: %q, %v", f.Text(), f.Err())
		}
	})
}
