package e2e

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"rollcall/internal/model/dirs"
	"rollcall/internal/test/testsite"
	"rollcall/lbsync/applied"
	"rollcall/lbsync/lbtest"
)

const (
	troubleTTL  = 2 * time.Second
	troubleHold = 2 * time.Second // max_hold
	// troubleShare is max_unavailable, in percent.
	troubleShare = 40
	// troubleQueue is a wait for a worker that outlasts check_timeout. Within troubleOverload, all checks and probes time out.
	troubleQueue    = 6 * time.Second
	troubleOverload = 15 * time.Second
	// troubleExtra has HAProxy find the one server that lives among many that have just died: each retry goes to another one, and who
	// refuses a connection is out until a check is good.
	troubleExtra = `retries 10\noption redispatch 1\ndefault-server observe layer4 error-limit 1 on-error mark-down`
	// readyCheck is HAProxy's. It asks for another path than the agents' checks.
	readyCheck = "http_check: {path: /ready}"
)

var troubleAgent = fmt.Sprintf("{ttl: %v, check_interval: 200ms, check_timeout: 5s, drain_timeout: 20s, rise: 2, fall: 2}", troubleTTL)

// troubleOptions say what a troubleSite has.
type troubleOptions struct {
	hosts      int
	byProgram  func(host int) bool // whether the check of a host is a program
	balance    string
	cookie     bool
	share      bool // max_unavailable
	byHand     bool
	noStateDir bool
	lane       *rand.Rand // nil for no route
}

// A troubleSite is HAProxy under load, with lbsync, a node and hosts. Each is a process of its own, so that each can fail by itself.
type troubleSite struct {
	*site
	log      *lbtest.Log
	node     *testsite.Service
	balancer *testsite.Balancer
	hosts    []*troubleHost // of the service that gets the requests without a route
	load     *lbtest.Load

	isOverloaded atomic.Bool

	lane     *routeLane // may be nil
	settings *settingsLane
	began    time.Time
	since    time.Time   // when the random troubles began
	worker   string      // of HAProxy, at the start
	reloaded atomic.Bool // HAProxy had a reason for a reload.

	taking    sync.Mutex // held while hosts are chosen for a trouble
	following sync.Mutex // held by the trouble that kills lbsync or the node, or needs them
	ownCheck  sync.Mutex // held by the trouble that reloads HAProxy, or has its own check fail

	mu       sync.Mutex     // guards what follows
	kills    [][2]time.Time // of hosts: before and after
	troubles []*troublePeriod
}

func newTroubleSite(t *testing.T, o troubleOptions) *troubleSite {
	t.Helper()
	s := &troubleSite{began: time.Now()}
	s.log, _ = lbtest.NewLog(t)
	fmt.Fprintf(s.log, "%v the site begins\n", s.began.Format(time.StampMilli))
	options := testsite.Options{ByHand: o.byHand, Log: s.log}
	if o.lane != nil {
		options.Services = laneServices
	}
	s.site = startSite(t, options)
	s.node = s.Nodes[0].Service
	s.startBalancer(t, o)
	for i := range o.hosts {
		options := troubleHostOptions{name: fmt.Sprint("fe", i), service: s.Services[0], byProgram: o.byProgram(i), agent: troubleAgent}
		h, err := joinTroubleHost(t, s.site, options)
		must(t, err)
		h.boot(t)
		s.hosts = append(s.hosts, h)
	}
	if o.lane != nil {
		s.lane = &routeLane{
			site: s.site, host: troubleHostOptions{agent: troubleAgent}, patience: troublePatience, rand: o.lane,
			command: func(args ...string) (int, string) { return outcome(s.Command(t.Context(), args...)) },
		}
		s.lane.start(t, 100)
	}
	s.awaitReport(t, "up", s.hosts...)
	s.worker = workerOf(s.balancer)
	s.settings = &settingsLane{
		service:      s.Services[0],
		command:      func(args ...string) (int, string) { return outcome(s.Command(t.Context(), args...)) },
		patience:     troublePatience,
		rand:         rand.New(rand.NewPCG(runSeed(t), 0)),
		hasOwnCookie: o.cookie,
	}
	s.settings.isSticky.Store(new(false))
	s.load = lbtest.StartLoad(t, s.balancer.Port, 200, fromAnywhere, s.settings.watch)
	s.awaitVisits(t, s.hosts...)
	return s
}

func (s *troubleSite) startBalancer(t *testing.T, o troubleOptions) {
	t.Helper()
	b := s.joinBalancer(t, testsite.BalancerOptions{Name: "lb1"})
	s.balancer = b
	b.Proxy.Args = append(b.Proxy.Args, "-dM") // HAProxy overwrites memory that it has freed, so that it does not use it unseen.
	keys := fmt.Sprintf(`balance: %s, %s, max_hold: %v, extra: {haproxy: "%s"}`, cmp.Or(o.balance, "leastconn"), readyCheck, troubleHold, troubleExtra)
	if o.cookie {
		keys += ", cookie: SRV"
	}
	if o.share {
		keys += fmt.Sprintf(", max_unavailable: %d%%", troubleShare)
	}
	must(t, b.Configure(fmt.Sprintf("services: {%s: {%s}}", s.Services[0], keys)))
	if o.lane != nil {
		must(t, b.Configure(laneLimits), b.Configure("services: {others: {"+readyCheck+"}}"))
	}
	if o.noStateDir {
		must(t, b.Configure("state_dir: null"))
	}
	must(t, b.Start(t.Context()))
}

// kill ends all of a host, as a loss of power does.
func (s *troubleSite) kill(t *testing.T, h *troubleHost) {
	t.Helper()
	began := time.Now()
	h.set(t, testsite.Dead)
	s.noteKill(began)
	endService(t, h.Agent, syscall.SIGKILL)
}

// setUnready has HAProxy's own check fail at all hosts, or be good again.
func (s *troubleSite) setUnready(unready bool) {
	for _, h := range s.hosts {
		h.setUnready(unready)
	}
}

// overload has pages and checks wait in the queues of all hosts.
func (s *troubleSite) overload(wait time.Duration) (stop func()) {
	s.isOverloaded.Store(true)
	stops := []func(){func() { s.isOverloaded.Store(false) }}
	for _, h := range s.hosts {
		stops = append(stops, h.Overload(wait))
	}
	return func() {
		for _, stop := range stops {
			stop()
		}
	}
}

// reload reloads HAProxy as its service does.
func (s *troubleSite) reload(t *testing.T) {
	t.Helper()
	s.reloaded.Store(true)
	reloadBehindLbsync(t, s.balancer)
}

// happen lets a situation happen to the route.
func (s *troubleSite) happen(t *testing.T, situation routeSituation) {
	t.Helper()
	defer s.begin("route: %s", situation.name)()
	if situation.reloads {
		s.reloaded.Store(true)
	}
	situation.run(s.lane, t)
}

// changeSettings lets an event happen to the settings of the service without a route.
func (s *troubleSite) changeSettings(t *testing.T, event settingsEvent) {
	t.Helper()
	defer s.begin("settings: %s", event.name)()
	s.reloaded.Store(true)
	event.run(s.settings, t)
}

// awaitReport waits until lbsync reports each of the hosts in a state.
func (s *troubleSite) awaitReport(t *testing.T, state string, hosts ...*troubleHost) {
	t.Helper()
	for _, h := range hosts {
		pollSlowly(t, troublePatience, h.Name+" is reported as "+state, func() bool { return s.reported(t, h) == state })
	}
}

// reported returns the state of a host as lbsync reports it; empty is none.
func (s *troubleSite) reported(t *testing.T, h *troubleHost) (state string) {
	t.Helper()
	reports, _ := applied.Reports(t.Context(), s.Client, dirs.Reports, s.Prefix(s.Services[0]), time.Time{}) // The node may be away.
	for _, r := range reports {
		for _, one := range r.Hosts {
			if one.Key == h.Name {
				state = one.State // The last line tells of unwanted traffic.
			}
		}
	}
	return state
}

// awaitVisitsOf waits until clients come to a number of hosts.
func (s *troubleSite) awaitVisitsOf(t *testing.T, number int) {
	t.Helper()
	var before []int64
	for _, h := range s.hosts {
		before = append(before, h.Visits.Load())
	}
	lbtest.Eventually(t, troublePatience, fmt.Sprintf("clients come to %d hosts", number), func() bool {
		visited := 0
		for i, h := range s.hosts {
			if h.Visits.Load() > before[i] {
				visited++
			}
		}
		return visited >= number
	})
}

// awaitVisits waits until clients come to each of the hosts. An overload does not count against the limit: no check passes then, so a host
// that was out stays out, as behind a static HAProxy.
func (s *troubleSite) awaitVisits(t *testing.T, hosts ...*troubleHost) {
	t.Helper()
	for _, h := range hosts {
		before := h.Visits.Load()
		for left := troublePatience; h.Visits.Load() == before; {
			began := time.Now()
			time.Sleep(10 * time.Millisecond)
			if !s.isOverloaded.Load() {
				left -= time.Since(began)
			}
			if left < 0 {
				t.Fatalf("not within %v: clients come to %s", troublePatience, h.Name)
			}
		}
	}
}
