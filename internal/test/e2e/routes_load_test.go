package e2e

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"rollcall/internal/fleet/snapshot"
	"rollcall/internal/model/dirs"
	"rollcall/internal/server/node/nodetest"
	"rollcall/internal/test/routetest"
	"rollcall/registry/client"
)

// With fewer than three, not each load balancer gets each fault.
var rolloutsPerLane = flag.Int("routes.rollouts", 3, "how many rollouts each of the ten lanes of TestRoutesUnderLoad has")

const (
	// Each lane has one rollout after the other, and each rollout two services.
	routeLanes = 10
	// changesPerFault is how many changes of routes there are for each fault. A rollout has four.
	changesPerFault = 10
)

// TestRoutesUnderLoad has services appear, shift and go at two HAProxys, while their lbsyncs are killed and somebody else reloads them.
// No request may fail, or reach a service that the returned waits rule out.
func TestRoutesUnderLoad(t *testing.T) {
	runsHeavy(t)
	s := startRolloutSite(t)
	visitors := startRouteVisitors(t, s)
	var lanes sync.WaitGroup
	for lane := range routeLanes {
		lanes.Go(func() {
			for i := 0; i < *rolloutsPerLane && !t.Failed() && !visitors.sawFault(); i++ {
				if err := s.rollOut(t, lane, i*routeLanes+lane); err != nil {
					t.Error(err)
				}
			}
		})
	}
	lanes.Wait()
	visitors.stop()
	visitors.check(t)
}

// A rolloutSite is a node and two HAProxys.
type rolloutSite struct {
	endpoint  string
	client    *client.Client
	balancers [2]*faultyBalancer
	current   [routeLanes]atomic.Pointer[rollout] // what the clients ask for
	served    atomic.Int64                        // requests of clients, as the hosts count them
	changes   atomic.Int64
}

// A faultyBalancer is an HAProxy with its lbsync.
type faultyBalancer struct {
	*routetest.Balancer
	mu     sync.Mutex // held during a fault
	lbsync *nodetest.Process
}

func startRolloutSite(t *testing.T) *rolloutSite {
	t.Helper()
	s := &rolloutSite{endpoint: nodetest.StartProcess(t, nil, nodetest.AnyPort, "--data-dir="+t.TempDir()).Base}
	s.client = nodetest.NewClient(t, s.endpoint)
	for i := range s.balancers {
		b := routetest.HAProxy(t, fmt.Sprint("lb", i), s.endpoint, routetest.AllowAll)
		lbsync := nodetest.StartLbsync(t, b.File("lbsync.yaml"))
		t.Cleanup(func() {
			if t.Failed() {
				t.Logf("lbsync of lb%d:\n%s", i, lbsync.Log)
			}
		})
		s.balancers[i] = &faultyBalancer{Balancer: b, lbsync: lbsync}
	}
	s.awaitEnrolled(t)
	return s
}

// awaitEnrolled waits until both load balancers have reported: no wait includes one that the registry has never seen.
func (s *rolloutSite) awaitEnrolled(t *testing.T) {
	t.Helper()
	nodetest.Eventually(t, strconv.Itoa(len(s.balancers)), func() string {
		view, err := snapshot.Source{Client: s.client, Reports: dirs.Reports}.ReadRoutes(t.Context())
		if err != nil {
			return err.Error()
		}
		return strconv.Itoa(len(view.Reports))
	})
}

// rollOut takes a host name from no route to one service, through shares to another, and back to no route. Each service is registered just
// before its route, and removed as soon as a wait says that it is unused.
func (s *rolloutSite) rollOut(t *testing.T, lane, number int) error {
	t.Helper()
	r := newRollout(fmt.Sprintf("app%d.test", number))
	blue, green := fmt.Sprint("blue", number), fmt.Sprint("green", number)
	s.current[lane].Store(r)
	for _, step := range []rolloutStep{
		{adds: blue, command: []string{"set", r.name, blue}, want: []string{blue}},
		{adds: green, command: []string{"set", r.name, blue + "=50", green + "=50"}, want: []string{blue, green}},
		{command: []string{"set", r.name, green}, want: []string{green}, removes: blue},
		{command: []string{"rm", r.name}, want: []string{routetest.Default}, removes: green},
	} {
		if err := s.take(t, r, step); err != nil {
			return err
		}
	}
	return nil
}

// A rolloutStep is one change of a route.
type rolloutStep struct {
	adds, removes string   // a service before the command, and one after it
	command, want []string // the arguments of "registry route", and who answers afterwards
}

func (s *rolloutSite) take(t *testing.T, r *rollout, step rolloutStep) error {
	t.Helper()
	if step.adds != "" {
		if _, err := s.client.Set(t.Context(), "/services/"+step.adds+"/one", s.startHost(t, step.adds), client.SetOptions{}); err != nil {
			return err
		}
	}
	defer s.injectFault(t)()
	r.beginChange(step.want)
	if err := s.route(t, step.command); err != nil {
		return err
	}
	settled := r.endChange(step.want)
	if step.removes != "" {
		if _, err := s.client.Delete(t.Context(), "/services/"+step.removes, client.DeleteOptions{Recursive: true}); err != nil {
			return err
		}
	}
	select {
	case <-settled:
		return nil
	case <-time.After(30 * time.Second):
		return fmt.Errorf("after route %v, not each of %v has answered through each load balancer", step.command, step.want)
	}
}

// route runs the command with a wait.
func (s *rolloutSite) route(t *testing.T, args []string) error {
	t.Helper()
	return nodetest.Command(t, slices.Concat([]string{"route"}, args, []string{"--wait=1m", "--endpoints=" + s.endpoint})...)
}

// routeFaults happen to one load balancer. Half a second is long enough for several changes to be missed, and for a reload to finish.
var routeFaults = []func(*testing.T, *faultyBalancer){
	func(t *testing.T, b *faultyBalancer) { t.Helper(); b.withoutLbsync(t, func() {}) },
	func(t *testing.T, b *faultyBalancer) { t.Helper(); b.Daemon.ReloadHAProxy(t) },
	func(t *testing.T, b *faultyBalancer) {
		t.Helper()
		b.withoutLbsync(t, func() { time.Sleep(time.Second / 2) })
	},
	func(t *testing.T, b *faultyBalancer) {
		t.Helper()
		b.Daemon.ReloadHAProxy(t)
		b.withoutLbsync(t, func() {})
	},
	func(t *testing.T, b *faultyBalancer) {
		t.Helper()
		b.withoutLbsync(t, func() { b.Daemon.ReloadHAProxy(t); time.Sleep(time.Second / 2) })
	},
}

func (b *faultyBalancer) withoutLbsync(t *testing.T, meanwhile func()) {
	t.Helper()
	b.lbsync.Stop(t, syscall.SIGKILL)
	meanwhile()
	b.lbsync.Run(t)
}

// injectFault lets a fault coincide with some of the changes, and returns a function that waits for its end. Each load balancer gets each fault.
func (s *rolloutSite) injectFault(t *testing.T) (wait func()) {
	t.Helper()
	var fault sync.WaitGroup
	if n := int(s.changes.Add(1)); n%changesPerFault == 0 {
		n /= changesPerFault
		b := s.balancers[n%len(s.balancers)]
		b.mu.Lock()
		fault.Go(func() {
			defer b.mu.Unlock()
			time.Sleep(rand.N(50 * time.Millisecond)) // before, during or after the write
			routeFaults[n%len(routeFaults)](t, b)
		})
	}
	return fault.Wait
}
