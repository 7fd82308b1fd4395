package e2e

import (
	"cmp"
	"fmt"
	"slices"
	"sync"
	"syscall"
	"testing"
	"time"

	"rollcall/internal/server/node/nodetest"
	"rollcall/internal/test/testsite"
)

// A comparedSite is the same hosts behind four sides.
type comparedSite struct {
	layout                      poolLayout
	hosts                       []*sharedHost
	static, byHAProxy, byAgents *side
	staticTCP                   *side // has a TCP check, and is only asked during an overload
	previous, current           situation
	lastLive                    situation // the latest with lbsync
}

func newComparedSite(t *testing.T, layout poolLayout) *comparedSite {
	t.Helper()
	s := &comparedSite{layout: layout, current: situation{hosts: allHostsAre(hostHealthy)}}
	// Each side has its own registry: in a shared one, two services would claim the same addresses.
	options := testsite.Options{ByHand: layout.byHand, Services: []string{defaultService, nextService}}
	s.byHAProxy, s.byAgents = newRollcallSide(t, options), newRollcallSide(t, options)
	servers := map[string][]string{}
	for i := range sharedHosts {
		servers[layout.service(i)] = append(servers[layout.service(i)], s.addHost(t, i))
	}
	startStatic := func(check string) *side {
		return startStaticSide(t, "http", defaultService, layout.rule+"\n"+staticSplit+
			staticBackend(defaultService, check, servers[defaultService])+staticBackend(nextService, check, servers[nextService]))
	}
	s.static = startStatic("option httpchk GET /healthz")
	s.staticTCP = startStatic("")
	must(t, s.byHAProxy.balancer.Configure("services: {web: {http_check: {path: /healthz}}}"))
	if !layout.byHand {
		must(t, s.byHAProxy.balancer.Configure("services: {others: {http_check: {path: /healthz}}}"))
	}
	for _, one := range s.rollcallSides() {
		must(t, one.balancer.Configure("haproxy: [{"+layout.balancer+"}]"), one.balancer.AddRule(layout.rule), one.balancer.Start(t.Context()))
	}
	s.awaitHosts(t)
	return s
}

func (s *comparedSite) rollcallSides() []*side { return []*side{s.byHAProxy, s.byAgents} }

// addHost starts a host, registers it on both sides, and returns its server on the static one.
func (s *comparedSite) addHost(t *testing.T, number int) (server string) {
	t.Helper()
	h, service := newSharedHost(t, number), s.layout.service(number)
	s.hosts = append(s.hosts, h)
	server, fields := h.addr, s.layout.preferred
	if s.layout.isReserve(number) {
		server, fields = h.addr+" backup", s.layout.reserve
	}
	value := fmt.Sprintf(`{"addr":%q%s}`, h.addr, fields)
	machine, err := s.byAgents.site.JoinHost(t.Context(), testsite.HostOptions{Name: h.name, Service: service, Address: h.addr, Check: "/healthz"})
	must(t, err)
	must(t, machine.Configure(fmt.Sprintf("value: %q", value)), machine.Agent.Start())
	nodetest.Set(t, s.byHAProxy.site.Client, machine.Key, value)
	return server
}

func (s *comparedSite) awaitHosts(t *testing.T) {
	t.Helper()
	right := s.rightAnswers()
	for _, one := range append(s.rollcallSides(), s.static, s.staticTCP) {
		pollSlowly(t, time.Minute, "the preferred hosts answer at port "+one.port, func() bool {
			var got []string
			for visitor := range 10 {
				got = append(got, askForPage(one.port, visitor, splitRoute{}))
			}
			return slices.Equal(slices.Compact(slices.Sorted(slices.Values(got))), right)
		})
	}
	for _, one := range s.rollcallSides() {
		for _, h := range s.hosts {
			one.awaitPools(t, h.addr) // Clients do not see the reserves and the next service.
		}
	}
	time.Sleep(checkInterval) // Until its first check, HAProxy takes a server out after a single failure.
}

// live brings a situation about, and returns the answers of each side during it.
func (s *comparedSite) live(t *testing.T, next situation) map[*side]sideAnswers {
	t.Helper()
	t.Logf("%s %+v", time.Now().Format(time.StampMilli), next)
	s.previous, s.current = s.current, next
	if !next.lbsyncDead {
		s.lastLive = next
	}
	for _, one := range s.rollcallSides() {
		if next.lbsyncDead {
			one.balancer.Lbsync.Kill()
		} else if s.previous.lbsyncDead {
			must(t, one.balancer.Lbsync.Start())
		}
		if next.route != s.previous.route {
			one.registry(t, next.route.command()...)
		}
	}
	for i, h := range s.hosts {
		h.set(t, next.hosts[i])
	}
	var restarts sync.WaitGroup
	defer restarts.Wait()
	for _, one := range s.rollcallSides() {
		restarts.Go(func() { one.lbsyncBack = next.restart.do(t, one.balancer) })
	}
	if next.isOverload() {
		ask := func(port string, visitor int) string { return waitForPage(port, visitor, next.route) }
		return askSides(next.length(), pageGap, ask, s.static, s.staticTCP, s.byHAProxy, s.byAgents)
	}
	ask := func(port string, visitor int) string { return askForPage(port, visitor, next.route) }
	return askSides(next.length(), pageGap, ask, s.static, s.byHAProxy, s.byAgents)
}

// An lbsyncRestart ends lbsync with a signal some time into a situation, and starts it again immediately. The zero value means no restart.
type lbsyncRestart struct {
	signal syscall.Signal
	after  time.Duration
}

// do returns how far into the situation the new process listens, which it does before it has applied anything.
func (r lbsyncRestart) do(t *testing.T, b *testsite.Balancer) time.Duration {
	t.Helper()
	if r.signal == 0 {
		return 0
	}
	began := time.Now()
	time.Sleep(r.after)
	if code, err := b.Lbsync.End(r.signal); err != nil || code > 0 {
		t.Errorf("lbsync has ended with code %d: %v", code, err)
	}
	if err := cmp.Or(b.Lbsync.Start(), b.Lbsync.AwaitListening(t.Context(), b.Status)); err != nil {
		t.Error(err)
	}
	back := time.Since(began)
	t.Logf("lbsync restarted in %v", (back - r.after).Round(time.Millisecond))
	return back
}
