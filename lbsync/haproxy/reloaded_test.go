package haproxy

import (
	"testing"

	"rollcall/lbsync/lbtest"
)

// Somebody else reloads HAProxy just after lbsync, so that the worker of lbsync's reload exits before it is asked.
func TestReloadIsVerifiedAtItsSuccessor(t *testing.T) {
	t.Parallel()
	r := newLiveRig(t, nil, "127.0.0.2:1")
	verify, err := r.driver.Reload(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if _, err := r.newDriver(t).Reload(t.Context()); err != nil {
		t.Fatal(err)
	}
	lbtest.Eventually(t, waitLimit, "the old workers exit", func() bool {
		now, err := readProcesses(t.Context(), r.driver.master)
		return err == nil && len(now.old) == 0
	})
	if err := verify(t.Context()); err != nil {
		t.Error(err)
	}
}
