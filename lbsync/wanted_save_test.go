package lbsync

import (
	"testing"

	"rollcall/internal/model/pool"
	"rollcall/lbsync/follow"
)

// The hosts of a service that is gone must not come back after a restart.
func TestSaveForgetsRemovedServices(t *testing.T) {
	w := wanted{snapshots: []follow.Snapshot{{Pool: pool.Pool{Name: "a"}}, {Pool: pool.Pool{Name: "b"}}}}
	w.save()
	w.snapshots = w.snapshots[1:]
	if saved := w.save(); len(saved) != 1 {
		t.Errorf("saved %v", saved)
	}
}
