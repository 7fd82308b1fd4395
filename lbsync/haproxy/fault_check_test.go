package haproxy

import (
	"testing"

	"rollcall/lbsync/lbtest"
)

// A check that fails now and then, for a reason that has nothing to do with the hosts, takes no host out.
func TestFaultCheckFailsNowAndThen(t *testing.T) {
	t.Parallel()
	r := newFaultRig(t)
	r.register("one")
	r.start(t)
	r.converged(t, "one")
	writeFile(t, r.mode, "half")
	for _, name := range []string{"two", "three"} {
		r.register(name)
		r.converged(t, "one", name)
		r.registry.Delete(prefix, name)
		r.converged(t, "one")
	}
	if r.log.Has("rejected an entry") {
		t.Error("a good host was blamed")
	}
}

// An entry that the balancer refuses comes back by itself when it is accepted. The others go on meanwhile.
func TestFaultRefusedEntryComesBack(t *testing.T) {
	t.Parallel()
	r := newFaultRig(t)
	r.register("one")
	r.start(t)
	r.converged(t, "one")
	writeFile(t, r.mode, r.backends["two"].Addr)
	r.register("two", "three")
	r.converged(t, "one", "three")
	lbtest.Eventually(t, waitLimit, "the entry is named", func() bool {
		refused := r.syncer.Status().Targets[0].Refused
		return len(refused) == 1 && refused[0].Key == "two"
	})
	writeFile(t, r.mode, "")
	r.converged(t, "one", "two", "three")
	if refused := r.syncer.Status().Targets[0].Refused; len(refused) > 0 {
		t.Errorf("still refused: %+v", refused)
	}
}
