package haproxy

import (
	"context"
	"syscall"
	"testing"
	"testing/synctest"

	"rollcall/lbsync/internal/haproxyapi"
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
		now, err := haproxyapi.ReadProcesses(t.Context(), r.driver.master)
		return err == nil && len(now.Old) == 0
	})
	if err := verify(t.Context()); err != nil {
		t.Error(err)
	}
}

// An interruptedMaster has no reply for its first commands, and these errors.
type interruptedMaster []error

func (m *interruptedMaster) Send(context.Context, string, ...string) (reply string, err error) {
	if len(*m) == 0 {
		return "#<PID> <type> <reloads> <uptime> <version>\n10 master 3 0d00h01m57s 2.6.12\n\n", nil
	}
	err, *m = (*m)[0], (*m)[1:]
	return "", err
}

// Somebody else reloads HAProxy just before lbsync.
func TestReloadWaitsForAnInterruptedMaster(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		if now, err := haproxyapi.AwaitMaster(t.Context(),
			&interruptedMaster{syscall.ECONNRESET, syscall.EPIPE, nil, haproxyapi.ErrNotRunning}); err != nil || now.Reloads != 3 {
			t.Errorf("got %+v, %v", now, err)
		}
		if _, err := haproxyapi.AwaitMaster(t.Context(), &interruptedMaster{syscall.EACCES}); err == nil {
			t.Error("it has waited for a permission")
		}
	})
}
