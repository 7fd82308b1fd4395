package e2e

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"rollcall/internal/model/dirs"
	"rollcall/internal/model/reports"
	"rollcall/lbsync/applied"
	"rollcall/lbsync/lbtest"
	"rollcall/registry/client"
)

// troublePatience is how long anything may take until it is right again.
const troublePatience = 25 * time.Second

var (
	troubleFor  = flag.Duration("trouble.for", 5*time.Second, "how long TestTrouble goes on at random")
	troubleHand = flag.Bool("trouble.byhand", false, "run the random part of TestTrouble on the set-up by hand, without routes")
)

// A troubleCase happens on a site of its own. Meanwhile a route may get into a situation.
type troubleCase struct {
	name    string
	run     func(t *testing.T, s *troubleSite)
	route   string // the name of one of routeSituations
	options troubleOptions
}

var troubleCases = []troubleCase{
	{name: "all_checks_fail", run: allChecksFail},
	{name: "all_checks_fail_by_hand", run: allChecksFail, options: troubleOptions{byHand: true}},
	{name: "some_checks_fail", run: someChecksFail},
	{name: "haproxys_checks_fail", run: haproxysChecksFail},
	{name: "hosts_overloaded", run: hostsOverloaded},
	{name: "check_cannot_start", run: checkCannotStart},
	{name: "wrong_check", run: wrongCheck, route: "both_sides_fail"},
	{name: "agents_restarted", run: agentsRestarted, route: "host_brings_route"},
	{name: "agents_killed", run: agentsKilled, route: "target_fails_haproxys_check"},
	{name: "agent_of_only_working_host_killed", run: agentOfOnlyWorkingHostKilled},
	{name: "host_killed", run: hostKilled, route: "canary_fails"},
	{name: "hosts_killed", run: hostsKilled, route: "canary_fails_haproxys_check"},
	{name: "hosts_deployed", run: hostsDeployed, route: "canary_stops"},
	{name: "host_drained", run: hostDrained, route: "new_service"},
	{name: "host_removed", run: hostRemoved},
	{name: "held_host_removed", run: heldHostRemoved, route: "target_is_down"},
	{name: "lbsync_killed_by_hand", run: lbsyncKilled, options: troubleOptions{byHand: true}},
	{name: "lbsync_killed", run: lbsyncKilled},
	{name: "registry_killed", run: registryKilled, route: "shift_and_rollback", options: troubleOptions{noStateDir: true}},
	{name: "host_leaves_after_crash", run: hostLeavesAfterCrash},
	{name: "haproxy_reloaded", run: haproxyReloaded},
	{name: "settings_changed", run: settingsChanged},
	{name: "settings_changed_while_failing_open", run: settingsChangedWhileFailingOpen},
}

// As long as one web server answers, no request fails behind HAProxy, whatever else goes wrong. The same holds for a route, see [routeLane].
func TestTrouble(t *testing.T) {
	t.Parallel()
	for _, test := range troubleCases {
		t.Run(test.name, func(t *testing.T) {
			runsLight(t)
			test.try(t)
		})
	}
	t.Run("at_random", func(t *testing.T) {
		runsHeavy(t)
		troubleAtRandom(t)
	})
}

func (c troubleCase) try(t *testing.T) {
	t.Helper()
	o := c.options
	o.hosts, o.byProgram = 3, func(int) bool { return c.name == "check_cannot_start" }
	if c.route != "" {
		o.lane = rand.New(rand.NewPCG(runSeed(t), 0))
	}
	s := newTroubleSite(t, o)
	defer s.verify(t)
	var route sync.WaitGroup
	defer route.Wait()
	if c.route != "" {
		situation := routeSituations[slices.IndexFunc(routeSituations, func(one routeSituation) bool { return one.name == c.route })]
		route.Go(func() { t.Run(c.route, func(t *testing.T) { s.happen(t, situation) }) })
	}
	c.run(t, s)
	s.awaitReport(t, "up", s.hosts...)
	s.awaitVisits(t, s.hosts...)
}

// Hosts whose checks fail are down. When all are, they get requests anyway.
func allChecksFail(t *testing.T, s *troubleSite) {
	t.Helper()
	for _, h := range s.hosts {
		h.setSick(t, true)
	}
	s.awaitReport(t, string(reports.FromFailOpen), s.hosts...)
	s.awaitVisits(t, s.hosts...)
	for _, h := range s.hosts {
		h.setSick(t, false)
	}
}

// One host whose check fails gets no requests.
func someChecksFail(t *testing.T, s *troubleSite) {
	t.Helper()
	sick := s.hosts[0]
	sick.setSick(t, true)
	s.awaitReport(t, "down", sick)
	s.awaitReleased(t, sick)
	s.awaitVisits(t, s.hosts[1:]...)
	sick.ExpectsNoVisits.Store(false)
	sick.setSick(t, false)
}

// HAProxy ignores its own check when all hosts fail it.
func haproxysChecksFail(t *testing.T, s *troubleSite) {
	t.Helper()
	s.setUnready(true)
	lbtest.Eventually(t, troublePatience, "lbsync sees it", func() bool { return s.log.Has("ignoring HAProxy health checks") })
	s.awaitVisits(t, s.hosts...)
	s.setUnready(false)
}

// Hosts keep their requests when all are so busy that their checks time out.
func hostsOverloaded(_ *testing.T, s *troubleSite) {
	defer s.overload(troubleQueue)()
	time.Sleep(troubleOverload) // This is the trouble.
}

// A check that cannot be made changes nothing.
func checkCannotStart(t *testing.T, s *troubleSite) {
	t.Helper()
	for _, h := range s.hosts {
		h.setCheckMode(t, 0o600)
	}
	for _, h := range s.hosts {
		lbtest.Eventually(t, troublePatience, h.Name+" tells of its check", func() bool { return s.log.Has("failed to run the health check", h.Key) })
	}
	s.awaitReport(t, "up", s.hosts...)
	for _, h := range s.hosts {
		h.setCheckMode(t, 0o700)
	}
}

// A wrong check that comes to one host after the other takes out a part of them, never all.
func wrongCheck(t *testing.T, s *troubleSite) {
	t.Helper()
	for _, h := range s.hosts {
		h.setWrong(t, true)
		s.awaitEntry(t, h, `"state":"down"`)
	}
	s.awaitReport(t, string(reports.FromFailOpen), s.hosts...)
	s.awaitVisits(t, s.hosts...)
	for _, h := range s.hosts {
		h.setWrong(t, false)
	}
}

// When all agents end at once, the last host stays in service.
func agentsRestarted(t *testing.T, s *troubleSite) {
	t.Helper()
	s.endAgents(t, syscall.SIGTERM, s.hosts...)
	s.awaitVisitsOf(t, 1)
	for _, h := range s.hosts {
		noError(t, h.Agent.Start())
	}
}

// Of the hosts whose agents have died, one may leave. The others go on to serve, also when the time is over for which they are held.
func agentsKilled(t *testing.T, s *troubleSite) {
	t.Helper()
	s.endAgents(t, syscall.SIGKILL, s.hosts...)
	for _, h := range s.hosts {
		s.awaitEntry(t, h, "")
	}
	time.Sleep(troubleHold + time.Second) // This is the trouble.
	s.awaitVisitsOf(t, len(s.hosts)-1)
	for _, h := range s.hosts {
		noError(t, h.Agent.Start())
	}
}

// The only host that passes HAProxy's check keeps its requests without an entry, although the others still have theirs.
func agentOfOnlyWorkingHostKilled(t *testing.T, s *troubleSite) {
	t.Helper()
	working, failing := s.hosts[0], s.hosts[1:]
	for _, h := range failing {
		h.setUnready(true)
	}
	pollSlowly(t, troublePatience, "the others are reported as failing", func() bool {
		all, _ := applied.Reports(t.Context(), s.Client, dirs.Reports, s.Prefix(s.Services[0]), time.Time{}) // The next poll tries again.
		return len(all) == 1 && len(all[0].Failing) == len(failing)
	})
	s.endAgents(t, syscall.SIGKILL, working)
	s.awaitEntry(t, working, "")
	time.Sleep(troubleHold + time.Second) // This is the trouble.
	s.awaitVisits(t, working)
	s.setUnready(false)
	noError(t, working.Agent.Start())
}

// A host that dies comes back, at the same port or another one.
func hostKilled(t *testing.T, s *troubleSite) {
	t.Helper()
	h := s.hosts[0]
	for _, move := range []bool{false, true} {
		s.kill(t, h)
		s.awaitEntry(t, h, "")
		s.awaitVisits(t, s.hosts[1:]...)
		if move {
			h.move(t)
		}
		h.boot(t)
		s.awaitVisits(t, h)
	}
}

// One host that lives is enough, also before the balancer knows that the others are dead.
func hostsKilled(t *testing.T, s *troubleSite) {
	t.Helper()
	for _, h := range s.hosts[1:] {
		s.kill(t, h)
	}
	for _, h := range s.hosts[1:] {
		s.awaitEntry(t, h, "")
		h.boot(t)
	}
}

// No request is lost when hosts are shut down one after the other.
func hostsDeployed(t *testing.T, s *troubleSite) {
	t.Helper()
	for _, h := range s.hosts {
		h.shutDown(t)
		h.boot(t)
		s.awaitVisits(t, h)
	}
}

// A host that an operator has drained gets no request, whatever is restarted.
func hostDrained(t *testing.T, s *troubleSite) {
	t.Helper()
	h := s.hosts[0]
	s.drain(t, h)
	s.endAgents(t, syscall.SIGTERM, h)
	noError(t, h.Agent.Start())
	s.awaitEntry(t, h, h.Addr())
	s.awaitVisits(t, s.hosts[1:]...)
	s.undrain(t, h)
}

// A host that somebody removes comes back with the next heartbeat.
func hostRemoved(t *testing.T, s *troubleSite) {
	t.Helper()
	h := s.hosts[0]
	if err := s.registry(t, "rm", h.Key); err != nil {
		t.Fatal(err)
	}
	s.awaitEntry(t, h, h.Addr())
}

// HAProxy goes on without lbsync, which then follows what has changed meanwhile.
func lbsyncKilled(t *testing.T, s *troubleSite) {
	t.Helper()
	endService(t, s.balancer.Lbsync, syscall.SIGKILL)
	s.hosts[0].setSick(t, true)
	s.awaitEntry(t, s.hosts[0], `"state":"down"`)
	must(t, s.balancer.Lbsync.Start())
	s.awaitReport(t, "down", s.hosts[0])
	s.hosts[0].setSick(t, false)
}

// Nothing leaves while the registry is away, even if lbsync restarts meanwhile.
func registryKilled(t *testing.T, s *troubleSite) {
	t.Helper()
	endService(t, s.node, syscall.SIGKILL)
	time.Sleep(troubleTTL + troubleHold) // This is the trouble.
	s.awaitVisits(t, s.hosts...)
	endService(t, s.balancer.Lbsync, syscall.SIGTERM)
	must(t, s.balancer.Lbsync.Start())
	time.Sleep(3 * time.Second) // So is this.
	s.awaitVisits(t, s.hosts...)
	must(t, s.node.Start())
}

// A host is deleted at a node that has crashed, before lbsync is back. It leaves as deleted, and is not held.
func hostLeavesAfterCrash(t *testing.T, s *troubleSite) {
	t.Helper()
	h := s.hosts[0]
	endService(t, s.balancer.Lbsync, syscall.SIGTERM)
	s.endAgents(t, syscall.SIGKILL, h)
	_, err := s.Client.Set(t.Context(), h.Key, h.Addr(), client.SetOptions{}) // The crash takes this change out of the history.
	must(t, err)
	endService(t, s.node, syscall.SIGKILL)
	must(t, s.node.Start())
	s.awaitEntry(t, h, h.Addr())
	_, err = s.Client.Delete(t.Context(), h.Key, client.DeleteOptions{})
	must(t, err)
	must(t, s.balancer.Lbsync.Start())
	s.awaitReleased(t, h)
	lbtest.Eventually(t, troublePatience, "lbsync knows the cause", func() bool { return s.log.Has(h.Addr() + ": deleted") })
	h.ExpectsNoVisits.Store(false)
	noError(t, h.Agent.Start())
}

// lbsync lets somebody else reload HAProxy.
func haproxyReloaded(t *testing.T, s *troubleSite) {
	t.Helper()
	s.reload(t)
}

// "registry rm" takes out a host that is held without an entry.
func heldHostRemoved(t *testing.T, s *troubleSite) {
	t.Helper()
	for _, h := range s.hosts[:2] { // The first may leave, the second is held.
		s.endAgents(t, syscall.SIGKILL, h)
		s.awaitEntry(t, h, "")
	}
	held := s.hosts[1]
	s.awaitVisits(t, held)
	if err := s.registry(t, "rm", held.Key); err != nil {
		t.Fatal(err)
	}
	s.awaitReleased(t, held)
	s.awaitVisits(t, s.hosts[2])
	s.undrain(t, held)
	for _, h := range s.hosts[:2] {
		noError(t, h.Agent.Start())
	}
}

// endAgents ends those of some hosts at the same time.
func (s *troubleSite) endAgents(t *testing.T, signal syscall.Signal, hosts ...*troubleHost) {
	t.Helper()
	var all sync.WaitGroup
	for _, h := range hosts {
		all.Go(func() { endService(t, h.Agent, signal) })
	}
	all.Wait()
}

// awaitEntry waits until the entry of a host has a text; empty waits until there is no entry.
func (s *troubleSite) awaitEntry(t *testing.T, h *troubleHost, text string) {
	t.Helper()
	pollSlowly(t, troublePatience, fmt.Sprintf("the entry of %s has %q", h.Name, text), func() bool {
		resp, err := s.Client.Get(t.Context(), h.Key, client.GetOptions{})
		if text == "" || err != nil {
			return text == "" && client.IsNotFound(err)
		}
		return strings.Contains(resp.Node.Value, text)
	})
}

// awaitReleased waits until no balancer uses a host. From then on it must get no request.
func (s *troubleSite) awaitReleased(t *testing.T, h *troubleHost) {
	t.Helper()
	if err := s.registry(t, "applied", h.Key, "--gone"); err != nil {
		t.Fatal(err)
	}
	h.ExpectsNoVisits.Store(true)
}

// drain takes a host out of service, as an operator does.
func (s *troubleSite) drain(t *testing.T, h *troubleHost) {
	t.Helper()
	if err := s.registry(t, "drain", h.Key, "--down"); err != nil { // Clients may stick to it.
		t.Fatal(err)
	}
	s.awaitReleased(t, h)
}

func (s *troubleSite) undrain(t *testing.T, h *troubleHost) {
	t.Helper()
	h.ExpectsNoVisits.Store(false)
	if err := s.registry(t, "undrain", h.Key); err != nil {
		t.Fatal(err)
	}
}

func settingsChanged(t *testing.T, s *troubleSite) {
	t.Helper()
	for _, event := range settingsEvents {
		s.changeSettings(t, event)
		s.settings.awaitVisitors(t)
	}
}

func settingsChangedWhileFailingOpen(t *testing.T, s *troubleSite) {
	t.Helper()
	s.setUnready(true)
	lbtest.Eventually(t, troublePatience, "lbsync sees it", func() bool { return s.log.Has("ignoring HAProxy health checks") })
	settingsChanged(t, s)
}
