package bootstrap

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestLockAdmitsOneRunAtATime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := Options{Root: t.TempDir()}
		first, err := o.lock(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		if _, err := o.lock(t.Context()); err == nil || !strings.Contains(err.Error(), "another init or join") {
			t.Fatalf("while the first run has the lock: %v", err)
		}
		time.AfterFunc(time.Minute, func() { _ = first.Close() })
		second, err := o.lock(t.Context())
		if err != nil {
			t.Fatalf("after the first run has ended: %v", err)
		}
		_ = second.Close()
	})
}
