package lbsync_test

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"rollcall/internal/model/dirs"
	"rollcall/internal/model/drain"
	"rollcall/internal/model/pool"
	"rollcall/lbsync"
	"rollcall/lbsync/config"
	"rollcall/lbsync/nginx"
	"rollcall/lbsync/timing"
)

// checkTime is how long each of the two checks before a reload takes with a slowChecker.
const checkTime = time.Second

// slowChecker is a balancer on a busy machine. Its file has the states of the servers.
type slowChecker struct{ *balancer }

func (b slowChecker) Render(pools []pool.Pool) ([]byte, error) {
	var text []byte
	for _, p := range pools {
		for _, s := range p.Servers {
			text = fmt.Appendf(text, "server %s %s\n", s.Name(), s.State)
		}
	}
	return text, nil
}

func (slowChecker) CheckCandidate(context.Context, string) error {
	time.Sleep(checkTime)
	return nil
}

func (slowChecker) CheckInstalled(context.Context) error {
	time.Sleep(checkTime)
	return nil
}

// startSlowChecker returns a rig that runs host 1 of "a" and host 9 of "b".
func startSlowChecker(t *testing.T) *rig {
	t.Helper()
	r := newRig(t, "a", "b")
	r.timing = timing.Delays{}.WithDefaults()
	r.prepare = func(target *lbsync.Target) { target.Driver = slowChecker{&r.balancer} }
	r.setState("/a", 1, pool.Up)
	r.setState("/b", 9, pool.Up)
	r.start(t)
	time.Sleep(time.Minute)
	return r
}

// setState registers a host, and drains or undrains it.
func (r *rig) setState(prefix string, n int, state pool.State) {
	name := fmt.Sprint("h", n)
	mark := prefix[1:] + "/" + name
	r.registry.Set(prefix, name, fmt.Sprint("10.0.1.", n))
	if state == pool.Drain {
		r.registry.Set(dirs.Drains, mark, drain.Mark{ID: name}.Value())
	} else {
		r.registry.Delete(dirs.Drains, mark)
	}
}

// hostsOfLoads returns the numbers of the hosts that were up in each file that the balancer has loaded.
func (r *rig) hostsOfLoads() []string {
	r.mu.Lock()
	defer r.mu.Unlock()
	all := make([]string, len(r.loads))
	for i, text := range r.loads {
		for n := range 10 {
			if strings.Contains(text, fmt.Sprintf("s_10.0.1.%d_80 up", n)) {
				all[i] += strconv.Itoa(n)
			}
		}
	}
	return all
}

// The last host of a service goes, and the next one comes while the file is checked. No reload leaves the service without a host.
func TestFailoverDuringCheck(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		prefix string
		host   int
		after  time.Duration
		want   []string
	}{
		"of the candidate":      {"/a", 2, checkTime / 2, []string{"19", "29"}},
		"of the installed file": {"/a", 2, 3 * checkTime / 2, []string{"19", "29"}},
		"to the same host":      {"/a", 1, 3 * checkTime / 2, []string{"19"}},
		"of another service":    {"/b", 2, checkTime / 2, []string{"19", "9", "29"}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := startSlowChecker(t)
				r.setState("/a", 1, pool.Drain)
				time.Sleep(c.after)
				r.setState(c.prefix, c.host, pool.Up)
				time.Sleep(time.Minute)
				if got := r.hostsOfLoads(); !slices.Equal(got, c.want) {
					t.Errorf("the balancer has loaded the hosts %q, want %q", got, c.want)
				}
				if r.file(t) != r.now() {
					t.Errorf("the file has %q, the balancer %q", r.file(t), r.now())
				}
			})
		})
	}
}

// A host that is only held does not count, since it may be gone. The second failover is like the first.
func TestFailoversBesideAHeldHost(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r := startSlowChecker(t)
		r.registry.Forget("/a")
		time.Sleep(time.Second)
		r.setState("/a", 2, pool.Up)
		time.Sleep(3 * checkTime)
		for _, n := range []int{2, 3} {
			r.setState("/a", n, pool.Drain)
			time.Sleep(checkTime / 2)
			r.setState("/a", n+1, pool.Up)
			time.Sleep(4 * checkTime)
		}
		if got, want := r.hostsOfLoads(), []string{"19", "129", "139", "149"}; !slices.Equal(got, want) {
			t.Errorf("the balancer has loaded the hosts %q, want %q", got, want)
		}
	})
}

// Services that lose and get their hosts in turn delay a reload only once.
func TestFailoversDoNotStarveAReload(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r := startSlowChecker(t)
		r.setState("/a", 1, pool.Drain)
		time.Sleep(checkTime / 2)
		states := []pool.State{pool.Up, pool.Drain}
		for range 3 {
			r.setState("/a", 1, states[0])
			r.setState("/b", 9, states[1])
			slices.Reverse(states)
			time.Sleep(checkTime)
		}
		if got, want := r.hostsOfLoads(), []string{"19", "1"}; !slices.Equal(got, want) {
			t.Errorf("the balancer has loaded the hosts %q, want %q", got, want)
		}
	})
}

// usualReload is how long nginx takes to check and load a file.
const usualReload = 200 * time.Millisecond

// usualChecker is a [slowChecker] on an idle machine.
type usualChecker struct{ slowChecker }

func (usualChecker) CheckCandidate(context.Context, string) error { return nil }

func (usualChecker) CheckInstalled(context.Context) error {
	time.Sleep(usualReload)
	return nil
}

// startPacedLikeNginx returns a rig that runs host 1 of "a" and host 9 of "b".
func startPacedLikeNginx(t *testing.T, reloads config.Pace) *rig {
	t.Helper()
	r := newRig(t, "a", "b")
	paced, err := nginx.NewTarget(nginx.Settings{Config: r.path, Pace: reloads}, nginx.Options{})
	if err != nil {
		t.Fatal(err)
	}
	r.timing = timing.Delays{}.WithDefaults()
	r.prepare = func(target *lbsync.Target) {
		target.Driver = usualChecker{slowChecker{&r.balancer}}
		target.Pace = paced.Pace
	}
	r.setState("/a", 1, pool.Up)
	r.setState("/b", 9, pool.Up)
	r.start(t)
	time.Sleep(time.Minute)
	return r
}

const pollStep = 10 * time.Millisecond

// change sets the state of a host, and returns how long the load balancer takes to reload.
func (r *rig) change(prefix string, n int, state pool.State) time.Duration {
	began := time.Now()
	before := r.reloads()
	r.setState(prefix, n, state)
	for r.reloads() == before && time.Since(began) < time.Minute {
		time.Sleep(pollStep)
	}
	return time.Since(began)
}

// A reload has left a service without a host, and the next one comes right after it. All requests fail until the second reload.
func TestFailoverAfterReload(t *testing.T) {
	t.Parallel()
	const gap = 400 * time.Millisecond
	for name, c := range map[string]struct {
		reloads     config.Pace
		prefix      string
		least, most time.Duration
	}{
		"defaults":           {config.Pace{}, "/a", 0, 100 * time.Millisecond},
		"of another service": {config.Pace{}, "/b", gap, 2 * gap},
		"min_gap":            {config.Pace{MinGap: new(config.Duration(gap))}, "/a", gap, 2 * gap},
		"per_minute":         {config.Pace{PerMinute: 100}, "/a", gap, 2 * gap},
		"jitter":             {config.Pace{Jitter: new(config.Duration(gap))}, "/a", gap, 2 * gap},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := startPacedLikeNginx(t, c.reloads)
				r.change("/a", 1, pool.Drain)
				waited := r.change(c.prefix, 2, pool.Up) - usualReload
				if waited < c.least-pollStep || waited > c.most {
					t.Errorf("the reload has waited for %v, want %v to %v", waited, c.least, c.most)
				}
			})
		})
	}
}

// Services that lose and get their hosts in turn make each reload a failover. Other changes do not wait for the end of the minute.
func TestFailoversDoNotUseUpTheReloads(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r := startPacedLikeNginx(t, config.Pace{})
		r.change("/a", 1, pool.Drain)
		states := []pool.State{pool.Up, pool.Drain}
		for range 120 {
			r.setState("/b", 9, states[1])
			r.change("/a", 1, states[0])
			slices.Reverse(states)
		}
		if took := r.change("/b", 8, pool.Up); took > unbatched+usualReload {
			t.Errorf("another host came after %v", took)
		}
	})
}
