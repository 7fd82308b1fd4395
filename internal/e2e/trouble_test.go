package e2e

import (
	"flag"
	"fmt"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"rollcall/lbsync/lbtest"
	"rollcall/lbsync/reports"
	"rollcall/registry/client"
)

// troublePatience is how long anything may take until it is right again.
const troublePatience = 25 * time.Second

var (
	troubleFor  = flag.Duration("trouble.for", 5*time.Second, "how long TestTrouble goes on at random")
	troubleSeed = flag.Uint64("trouble.seed", 1, "seed of the random part of TestTrouble; 0 is any")
)

// As long as one web server answers, no request fails behind HAProxy, whatever else goes wrong.
func TestTrouble(t *testing.T) {
	t.Parallel()
	for _, test := range []struct {
		name string
		run  func(t *testing.T, s *troubleSite)
	}{
		{"all_checks_fail", allChecksFail},
		{"some_checks_fail", someChecksFail},
		{"haproxys_checks_fail", haproxysChecksFail},
		{"check_cannot_start", checkCannotStart},
		{"wrong_check", wrongCheck},
		{"agents_restarted", agentsRestarted},
		{"agents_killed", agentsKilled},
		{"host_killed", hostKilled},
		{"hosts_killed", hostsKilled},
		{"hosts_deployed", hostsDeployed},
		{"host_drained", hostDrained},
		{"host_removed", hostRemoved},
		{"held_host_removed", heldHostRemoved},
		{"lbsync_killed", lbsyncKilled},
		{"registry_killed", registryKilled},
		{"haproxy_reloaded", haproxyReloaded},
	} {
		t.Run(test.name, func(t *testing.T) {
			runsLight(t)
			s := newTroubleSite(t, siteOptions{hosts: 3, balance: "leastconn", byProgram: func(int) bool { return test.name == "check_cannot_start" }})
			test.run(t, s)
			s.awaitReport(t, "up", s.hosts...)
			s.awaitVisits(t, s.hosts...)
			s.verify(t)
		})
	}
	t.Run("at_random", func(t *testing.T) {
		runsHeavy(t)
		troubleAtRandom(t)
	})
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
	sick.released.Store(false)
	sick.setSick(t, false)
}

// HAProxy ignores its own check when all hosts fail it.
func haproxysChecksFail(t *testing.T, s *troubleSite) {
	t.Helper()
	s.unready.Store(true)
	lbtest.Eventually(t, troublePatience, "lbsync sees it", func() bool { return s.log.Has("ignoring HAProxy health checks") })
	s.awaitVisits(t, s.hosts...)
	s.unready.Store(false)
}

// A check that cannot be made changes nothing.
func checkCannotStart(t *testing.T, s *troubleSite) {
	t.Helper()
	for _, h := range s.hosts {
		h.setCheckMode(t, 0o600)
	}
	for _, h := range s.hosts {
		lbtest.Eventually(t, troublePatience, h.name+" tells of its check", func() bool { return s.log.Has("failed to run the health check", h.key) })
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
		h.agent.Run(t)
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
		h.agent.Run(t)
	}
}

// A host that dies comes back, at the same port or another one.
func hostKilled(t *testing.T, s *troubleSite) {
	t.Helper()
	h := s.hosts[0]
	for _, move := range []bool{false, true} {
		h.kill(t)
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
		h.kill(t)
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
	h.agent.Run(t)
	s.awaitEntry(t, h, h.addr)
	s.awaitVisits(t, s.hosts[1:]...)
	s.undrain(t, h)
}

// A host that somebody removes comes back with the next heartbeat.
func hostRemoved(t *testing.T, s *troubleSite) {
	t.Helper()
	h := s.hosts[0]
	if err := s.registry(t, "rm", h.key); err != nil {
		t.Fatal(err)
	}
	s.awaitEntry(t, h, h.addr)
}

// HAProxy goes on without lbsync, which then follows what has changed meanwhile.
func lbsyncKilled(t *testing.T, s *troubleSite) {
	t.Helper()
	s.lbsync.Stop(t, syscall.SIGKILL)
	s.hosts[0].setSick(t, true)
	s.awaitEntry(t, s.hosts[0], `"state":"down"`)
	s.lbsync.Run(t)
	s.awaitReport(t, "down", s.hosts[0])
	s.hosts[0].setSick(t, false)
}

// Nothing leaves while the registry is away.
func registryKilled(t *testing.T, s *troubleSite) {
	t.Helper()
	s.node.Stop(t, syscall.SIGKILL)
	time.Sleep(troubleTTL + troubleHold) // This is the trouble.
	s.awaitVisits(t, s.hosts...)
	s.node.Run(t)
}

// lbsync lets somebody else reload HAProxy.
func haproxyReloaded(t *testing.T, s *troubleSite) {
	t.Helper()
	s.reload(t)
	// The master cannot be asked from the start of the worker until it has started itself again.
	lbtest.Eventually(t, troublePatience, "HAProxy's master has another worker", func() bool {
		found := workerProcess.FindStringSubmatch(s.ask(t, "r", "show info"))
		return found != nil && found[1] != s.processes[1] && strings.Contains(s.ask(t, "m", "show proc"), "\n"+found[1]+" ")
	})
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
	if err := s.registry(t, "rm", held.key); err != nil {
		t.Fatal(err)
	}
	s.awaitReleased(t, held)
	s.awaitVisits(t, s.hosts[2])
	s.undrain(t, held)
	for _, h := range s.hosts[:2] {
		h.agent.Run(t)
	}
}

// endAgents ends those of some hosts at the same time.
func (s *troubleSite) endAgents(t *testing.T, signal syscall.Signal, hosts ...*troubleHost) {
	t.Helper()
	var all sync.WaitGroup
	for _, h := range hosts {
		all.Go(func() { h.agent.Stop(t, signal) })
	}
	all.Wait()
}

// awaitEntry waits until the entry of a host has a text; empty waits until there is no entry.
func (s *troubleSite) awaitEntry(t *testing.T, h *troubleHost, text string) {
	t.Helper()
	pollSlowly(t, troublePatience, fmt.Sprintf("the entry of %s has %q", h.name, text), func() bool {
		resp, err := s.client.Get(t.Context(), h.key, client.GetOptions{})
		if text == "" || err != nil {
			return text == "" && client.IsNotFound(err)
		}
		return strings.Contains(resp.Node.Value, text)
	})
}

// awaitReleased waits until no balancer uses a host. From then on it must get no request.
func (s *troubleSite) awaitReleased(t *testing.T, h *troubleHost) {
	t.Helper()
	if err := s.registry(t, "applied", h.key, "--gone"); err != nil {
		t.Fatal(err)
	}
	h.released.Store(true)
}

// drain takes a host out of service, as an operator does.
func (s *troubleSite) drain(t *testing.T, h *troubleHost) {
	t.Helper()
	if err := s.registry(t, "drain", h.key, "--down"); err != nil { // Clients may stick to it.
		t.Fatal(err)
	}
	s.awaitReleased(t, h)
}

func (s *troubleSite) undrain(t *testing.T, h *troubleHost) {
	t.Helper()
	h.released.Store(false)
	if err := s.registry(t, "undrain", h.key); err != nil {
		t.Fatal(err)
	}
}
