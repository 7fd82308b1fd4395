package lbsync_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"rollcall/internal/test/testenv"
	"rollcall/lbsync/guard"
	"rollcall/lbsync/lbtest"
	"rollcall/lbsync/timing"
	"rollcall/registry"
)

// sickCase is a sickness of the registry and what can be seen of it.
type sickCase struct {
	sickness lbtest.Sickness
	spoiled  int // how many answers are spoiled before the registry gets well
	// unreachable tells that lbsync must call the registry that meanwhile.
	unreachable bool
	// lists tells that listings go on. They would show a removal, and the registry refuses to tell its reason.
	lists bool
}

var sickCases = map[string]sickCase{
	"slow":          {lbtest.Slow, 2, false, false},
	"half-open":     {lbtest.HalfOpen, 1, true, false},
	"silent watch":  {lbtest.SilentWatch, 1, false, false},
	"stalls":        {lbtest.StallsInBody, 2, true, false},
	"500":           {lbtest.InternalError, 5, true, false},
	"502 page":      {lbtest.BadGateway, 5, true, false},
	"500 not ready": {lbtest.NotReady, 5, true, false},
	"404 page":      {lbtest.NotFoundPage, 5, true, false},
	"cut off":       {lbtest.CutOff, 5, true, false},
	"cut short":     {lbtest.CutShort, 5, true, false},
	"index cleared": {lbtest.IndexCleared, 5, false, true},
}

// While the registry fails in any way, the balancer keeps all registered servers. When the registry works again, changes made during
// the fault and new ones arrive.
func TestSickRegistry(t *testing.T) {
	t.Parallel()
	testenv.Long(t)
	for name, tt := range sickCases {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newFakeSite(t)
			s.register(t, "one", "two")
			s.start(t)
			s.runs(t, "one", "two")
			s.registry.Set(tt.sickness)
			s.register(t, "three")
			lbtest.Eventually(t, waitLimit, "the sickness is felt", func() bool {
				return s.registry.Spoiled() >= tt.spoiled && (!tt.unreachable || !s.syncer.Stats().Registry.Reachable)
			})
			s.alwaysHad(t, "one", "two")
			s.getWell(t, tt)
		})
	}
}

// loses fails the test when a command since the known ones has taken a server out, or one of those that were there gets
// no traffic.
func (s *site) loses(t *testing.T, known int) {
	t.Helper()
	for _, command := range s.relay.Commands()[known:] {
		if strings.HasPrefix(s.formOf(command), "copy") { // for the first check of a new host
			continue
		}
		if strings.Contains(command, "state maint") || strings.HasPrefix(command, "del server") || strings.Contains(command, "weight 0") {
			t.Errorf("while the registry was sick lbsync said %q", command)
		}
	}
	began := time.Now()
	seen := lbtest.Answers(t.Context(), s.haproxyPort, 12)
	for _, name := range []string{"one", "two"} {
		if s.backends[name].LastRequest().Before(began) { // In the round robin, another client can take all of a host's turns.
			t.Errorf("%s got no request; the answers were %v", name, seen)
		}
	}
}

// getWell ends the sickness, with changes before, in and after that moment.
func (s fakeSite) getWell(t *testing.T, tt sickCase) {
	t.Helper()
	if tt.lists {
		s.registry.Set(lbtest.Healthy)
		s.unregister(t, "two")
	} else {
		s.unregister(t, "two")
		s.registry.Set(lbtest.Healthy)
	}
	s.runs(t, "one", "three")
	s.alwaysHad(t, "one")
	s.register(t, "two")
	s.unregister(t, "one")
	s.runs(t, "two", "three")
	lbtest.Eventually(t, waitLimit, "the stats say that all is well", func() bool {
		stats := s.syncer.Stats()
		return stats.Registry.Reachable && !stats.Services[0].Preserving
	})
}

// A host that is missing in a listing, without a known reason, is held. When the history tells that it was removed, it
// leaves.
func TestReasonOfARemovalComesLate(t *testing.T) {
	t.Parallel()
	testenv.Long(t)
	s := newFakeSite(t)
	s.timing.Relist = time.Second
	s.register(t, "one", "two", "three")
	s.start(t)
	s.runs(t, "one", "two", "three")
	s.registry.Set(lbtest.SilentWatch)
	s.unregister(t, "two")
	lbtest.Eventually(t, waitLimit, "two is held", func() bool { return s.syncer.Stats().Services[0].Preserving })
	s.alwaysHad(t, "one", "two", "three")
	s.registry.Set(lbtest.Healthy)
	s.runs(t, "one", "three")
}

// The registry restarts without its data and with lower or higher indexes. No host leaves while the hosts register
// again one by one. Later changes arrive as before.
func TestRegistryReplacedByAnEmptyOne(t *testing.T) {
	t.Parallel()
	high := registry.New(registry.Options{}).Index() + 1e12
	for name, after := range map[string]struct{ first, second uint64 }{"lower index": {high, 0}, "higher index": {0, high}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newSite(t)
			s.registry.Replace(newRegistryAt(t, after.first))
			s.register(t, "one", "two")
			s.start(t)
			s.serves(t, s.haproxyPort, "one", "two")
			s.inSync(t)
			load := lbtest.StartLoad(t, s.haproxyPort, 60)
			known := len(s.relay.Commands())
			s.registry.Replace(newRegistryAt(t, after.second))
			lbtest.Eventually(t, waitLimit, "both are held", func() bool { return s.held() == 2 })
			s.register(t, "one")
			lbtest.Eventually(t, waitLimit, "one is listed", func() bool { return s.held() == 1 })
			s.loses(t, known)
			s.register(t, "two", "three")
			s.serves(t, s.haproxyPort, "one", "two", "three")
			s.loses(t, known)
			s.unregister(t, "one")
			s.serves(t, s.haproxyPort, "two", "three")
			if failed := load.Stop(); len(failed) > 0 {
				t.Errorf("%d of %d requests failed: %v", len(failed), load.Done(), failed)
			}
		})
	}
}

// held counts the hosts that are in the pool against the registry.
func (s *site) held() int { return s.syncer.Stats().Services[0].Hosts[guard.VerdictHeld] }

// What has changed while the registry was away is served soon after its return, however long that took. Many lbsyncs do not come back
// to it in one moment.
func TestRegistryIsAskedAgainSoon(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, "a")
		r.timing = timing.Delays{}
		r.registry.Set("/a", "fe1", "10.0.1.1")
		r.start(t)
		r.runs(t, "a: s_10.0.1.1_80\n")
		var took []time.Duration
		for n := range 10 {
			r.registry.Fail("/a", errBroken)
			time.Sleep(15 * time.Second)
			r.registry.Set("/a", "fe1", fmt.Sprintf("10.0.2.%d", n))
			back := time.Now()
			r.registry.Fail("/a", nil)
			r.runs(t, fmt.Sprintf("a: s_10.0.2.%d_80\n", n))
			took = append(took, time.Since(back))
		}
		if slices.Sort(took); took[len(took)-1] > 2*time.Second || took[len(took)-1]-took[0] < 100*time.Millisecond {
			t.Errorf("served after %v", took)
		}
	})
}
