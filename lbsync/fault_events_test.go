package lbsync_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"rollcall/internal/server/node/nodetest"
	"rollcall/lbsync"
	"rollcall/lbsync/config"
	"rollcall/lbsync/follow"
	"rollcall/lbsync/lbtest"
	"rollcall/lbsync/timing"
	"rollcall/registry/client"
)

// runService runs a Syncer of one service on the rig's balancer, from any source, until the test ends.
func (r *rig) runService(t *testing.T, source follow.Source, conf config.Service) {
	t.Helper()
	log, logger := lbtest.NewLog(t)
	conf.Prefix, conf.Port, conf.Probe = "/a", 80, config.ProbeNone
	s, err := lbsync.New(&config.Config{Services: map[string]config.Service{"a": conf}}, lbsync.Options{
		Targets: []lbsync.Target{{Config: r.path, Services: []string{"a"}, Driver: &r.balancer, Pace: timing.Pace{MinGap: -1, PerMinute: -1, Jitter: -1}}},
		Source:  source, Timing: fast, Logger: logger,
	})
	if err != nil {
		t.Fatal(err)
	}
	r.log, r.syncer = log, s
	lbtest.Run(t, s)
}

// poolText is what the balancer runs for those hosts.
func poolText(hosts ...int) string {
	slices.Sort(hosts)
	var out strings.Builder
	for _, h := range hosts {
		fmt.Fprintf(&out, " s_10.0.1.%d_80", h)
	}
	return "a:" + out.String() + "\n"
}

func (r *rig) setHost(h int) {
	r.registry.Set("/a", fmt.Sprintf("fe%d", h), fmt.Sprintf("10.0.1.%d", h))
}

func (r *rig) deleteHost(h int) { r.registry.Delete("/a", fmt.Sprintf("fe%d", h)) }

// Changes get lost, repeated, delayed and reordered. Listings are right, and so is the final pool. Hosts whose removal
// was missed are held, in this test only for a moment.
func TestChaosConverges(t *testing.T) {
	t.Parallel()
	random := rand.New(rand.NewPCG(1, 0))
	synctest.Test(t, func(t *testing.T) {
		damping, hold := false, config.Duration(100*time.Millisecond)
		r := newRig(t, "a")
		r.runService(t, &lbtest.Chaos{Source: &r.registry}, config.Service{Damping: &damping, MaxHold: &hold})
		there := []int{250}
		r.setHost(250)
		for range 15 {
			for range 40 {
				h := 1 + random.IntN(10)
				i := slices.Index(there, h)
				if i < 0 {
					r.setHost(h)
					there = append(there, h)
				} else {
					r.deleteHost(h)
					there = slices.Delete(there, i, i+1)
				}
			}
			r.runs(t, poolText(slices.Clone(there)...))
		}
	})
}

// Some events about removals were missed. The removals are applied if the history has them; otherwise the hosts are
// held.
func TestWatchGap(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		historyGone bool
		want        string
	}{
		"history explains": {false, poolText(1, 4)},
		"history is gone":  {true, poolText(1, 2, 3, 4)},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := newRig(t, "a")
				for h := range 3 {
					r.setHost(h + 1)
				}
				r.runService(t, &r.registry, config.Service{})
				r.runs(t, poolText(1, 2, 3))
				r.registry.Fail("/a", errBroken)
				lbtest.Eventually(t, waitLimit, "the registry is away", func() bool { return !r.syncer.Stats().Registry.Reachable })
				if tt.historyGone {
					r.registry.Forget("/a")
					r.setHost(1)
				} else {
					r.deleteHost(2)
					r.deleteHost(3)
				}
				r.setHost(4)
				r.registry.Fail("/a", nil)
				r.runs(t, tt.want)
				lists := r.registry.Lists()
				lbtest.Eventually(t, waitLimit, "some relists", func() bool { return r.registry.Lists() > lists+3 })
				if r.now() != tt.want {
					t.Errorf("became %q", r.now())
				}
			})
		})
	}
}

// backwards is a registry whose index falls, as one does that was restarted without its memory of it.
type backwards struct {
	follow.Source
	less uint64
}

func (b *backwards) List(ctx context.Context, prefix string) (follow.Listing, error) {
	l, err := b.Source.List(ctx, prefix)
	if l.Index > b.less {
		l.Index -= b.less
	}
	return l, err
}

func (b *backwards) Next(context.Context, string, uint64) (follow.Change, error) {
	return follow.Change{}, follow.ErrLostPlace
}

// A registry restarts without data, and the hosts register again one by one. The pool never gets smaller and is
// complete at the end.
func TestRegistryRestartedEmpty(t *testing.T) {
	t.Parallel()
	for name, source := range map[string]func(*lbtest.Registry) follow.Source{
		"wiped":           func(r *lbtest.Registry) follow.Source { return r },
		"index backwards": func(r *lbtest.Registry) follow.Source { return &backwards{Source: r, less: 90} },
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t, "a")
			all := []int{1, 2, 3, 4, 5}
			for _, h := range all {
				r.setHost(h)
			}
			r.runService(t, source(&r.registry), config.Service{})
			r.runs(t, poolText(all...))
			r.registry.Forget("/a")
			lbtest.Eventually(t, waitLimit, "all are held", func() bool { return r.held() == len(all) })
			for i, h := range all {
				r.setHost(h)
				lbtest.Eventually(t, waitLimit, "one more is listed", func() bool { return r.held() == len(all)-i-1 })
			}
			if r.reloads() != 1 || r.now() != poolText(all...) {
				t.Errorf("%d reloads, and runs %q", r.reloads(), r.now())
			}
			r.setHost(6)
			r.runs(t, poolText(1, 2, 3, 4, 5, 6))
		})
	}
}

// The registry does not answer when lbsync starts. The last good pools are served, even if the file was lost.
func TestBootWithoutRegistry(t *testing.T) {
	t.Parallel()
	r := newRig(t, "a")
	r.setHost(1)
	r.setHost(2)
	stop := r.start(t)
	r.runs(t, poolText(1, 2))
	lbtest.Eventually(t, waitLimit, "in sync", func() bool { return r.target().InSync })
	stop()
	r.registry.Fail("/a", errBroken)
	if err := os.Remove(r.path); err != nil {
		t.Fatal(err)
	}
	r.runService(t, &r.registry, config.Service{})
	lbtest.Eventually(t, waitLimit, "the file is there again", func() bool {
		return r.file(t) == poolText(1, 2) && r.target().InSync && r.reloads() == 2
	})
	r.setHost(3)
	r.registry.Fail("/a", nil)
	r.runs(t, poolText(1, 2, 3))
}

// The saved state is corrupt and the registry does not answer. Everything stays as it is until the registry answers.
func TestBootWithCorruptState(t *testing.T) {
	t.Parallel()
	for name, damage := range map[string]func(path string) error{
		"empty":       func(path string) error { return os.WriteFile(path, nil, 0o600) },
		"half":        func(path string) error { return os.Truncate(path, 20) },
		"garbage":     func(path string) error { return os.WriteFile(path, []byte("\x00\xff{]"), 0o600) },
		"other types": func(path string) error { return os.WriteFile(path, []byte(`{"pools":[1],"services":"x"}`), 0o600) },
		"a directory": func(path string) error { return errors.Join(os.Remove(path), os.Mkdir(path, 0o700)) },
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t, "a")
			r.setHost(1)
			if err := r.once(t); err != nil {
				t.Fatal(err)
			}
			if err := damage(filepath.Join(filepath.Dir(r.path), ".balancer.cfg.rollcall-pools")); err != nil {
				t.Fatal(err)
			}
			r.registry.Fail("/a", errBroken)
			r.runService(t, &r.registry, config.Service{})
			lbtest.Eventually(t, waitLimit, "the registry is asked", func() bool { return r.syncer.Stats().Registry.Failures >= 3 })
			if r.file(t) != poolText(1) || r.reloads() != 1 {
				t.Errorf("the file is %q after %d reloads", r.file(t), r.reloads())
			}
			if !strings.Contains(r.log.String(), "level=WARN") {
				t.Error("the log is silent")
			}
			r.setHost(2)
			r.registry.Fail("/a", nil)
			r.runs(t, poolText(1, 2))
		})
	}
}

// One balancer hangs in a step, and then fails in it. The other one still gets its changes.
func TestOneOfTwoBalancersIsBroken(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		good := newRig(t)
		bad := &balancer{path: filepath.Join(t.TempDir(), "bad.cfg")}
		cfg := &config.Config{Services: map[string]config.Service{"a": {Prefix: "/a", Port: 80, Probe: config.ProbeNone}}}
		targets := []lbsync.Target{
			{Config: bad.path, Services: []string{"a"}, Driver: bad, Pace: timing.Pace{MinGap: -1, Jitter: -1}},
			{Config: good.path, Services: []string{"a"}, Driver: &good.balancer, Pace: timing.Pace{MinGap: -1, Jitter: -1}},
		}
		s, err := lbsync.New(cfg, lbsync.Options{Targets: targets, Source: &good.registry, Timing: fast})
		if err != nil {
			t.Fatal(err)
		}
		lbtest.Run(t, s)
		var hosts []int
		for _, step := range []lbsync.Step{lbsync.StepRender, lbsync.StepCheck, lbsync.StepReload, lbsync.StepVerify} {
			hang := make(hangError)
			bad.breakAt(step, hang)
			for change := range 3 {
				if change == 2 {
					close(hang)
				}
				hosts = append(hosts, len(hosts)+10) // With two digits each, they stay sorted.
				good.setHost(hosts[len(hosts)-1])
				good.runs(t, poolText(hosts...))
			}
			lbtest.Eventually(t, waitLimit, "the fault is reported", func() bool { return s.Stats().Targets[0].Failures[step] > 0 })
			bad.breakAt(step, nil)
			lbtest.Eventually(t, waitLimit, "the bad one has recovered", func() bool { return bad.now() == poolText(hosts...) })
		}
	})
}

// With the default delays, a host leaves the load balancer within a second of the end of its TTL.
func TestExpiredHostLeavesInASecond(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const ttl = 10 * time.Second
		c, transport := nodetest.InMemory(t)
		source, err := follow.NewRegistrySource([]string{nodetest.MemoryURL}, client.Options{Transport: transport})
		if err != nil {
			t.Fatal(err)
		}
		r := newRig(t, "a")
		r.source, r.timing = source, timing.Delays{}
		nodetest.Set(t, c, "/a/fe1", "10.0.1.1")
		if _, err := c.Set(t.Context(), "/a/fe2", "10.0.1.2", client.SetOptions{TTL: ttl}); err != nil {
			t.Fatal(err)
		}
		r.start(t)
		time.Sleep(ttl - time.Second)
		before := r.now()
		time.Sleep(2 * time.Second)
		if after := r.now(); !strings.Contains(before, "10.0.1.2") || after != "a: s_10.0.1.1_80\n" {
			t.Errorf("a second before the expiry: %q, a second after it: %q", before, after)
		}
	})
}
