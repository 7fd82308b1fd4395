package e2e

import (
	"cmp"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"rollcall/internal/server/node/nodetest"
	"rollcall/internal/test/testsite"
)

// A side is one of several HAProxys in front of the same hosts.
type side struct {
	port string
	// The static sides have none of these.
	site       *site
	balancer   *testsite.Balancer
	lbsyncBack time.Duration // when in the current situation lbsync ran again after a restart
}

// newRollcallSide starts a site with an HAProxy, which it does not start.
func newRollcallSide(t *testing.T, o testsite.Options) *side {
	t.Helper()
	s := startSite(t, o)
	b := s.joinBalancer(t, withHAProxy)
	return &side{port: b.Port, site: s, balancer: b}
}

// awaitPools waits until lbsync's file has a text.
func (s *side) awaitPools(t *testing.T, text string) {
	t.Helper()
	pollSlowly(t, time.Minute, s.balancer.Pools+" has "+text, func() bool {
		pools, err := os.ReadFile(s.balancer.Pools)
		return err == nil && strings.Contains(string(pools), text)
	})
}

// A comparedSite is the same hosts behind four sides.
type comparedSite struct {
	layout                      poolLayout
	hosts                       []*host
	static, byHAProxy, byAgents *side
	staticTCP                   *side // has a TCP check, and is only asked during an overload
	previous, current           situation
	lastLive                    situation // the latest with lbsync
}

func newComparedSite(t *testing.T, layout poolLayout) *comparedSite {
	t.Helper()
	s := &comparedSite{layout: layout, current: situation{hosts: allHostsAre(testsite.Healthy)}}
	// Each side has its own registry: in a shared one, two services would claim the same addresses.
	options := testsite.Options{ByHand: layout.byHand, Services: []string{defaultService, nextService}}
	s.byHAProxy, s.byAgents = newRollcallSide(t, options), newRollcallSide(t, options)
	servers := map[string][]string{}
	for i := range sharedHosts {
		servers[layout.service(i)] = append(servers[layout.service(i)], s.addHost(t, i))
	}
	startStatic := func(check string) *side {
		return &side{port: startStaticSide(t, "http", defaultService, layout.rule+"\n"+staticSplit+
			staticBackend(defaultService, check, servers[defaultService])+staticBackend(nextService, check, servers[nextService]))}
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
	h := startNumbered(t, number, s.layout.service(number))
	s.hosts = append(s.hosts, h)
	server, fields := h.Addr(), s.layout.preferred
	if s.layout.isReserve(number) {
		server, fields = h.Addr()+" backup", s.layout.reserve
	}
	value := fmt.Sprintf(`{"addr":%q%s}`, h.Addr(), fields)
	s.byAgents.site.add(t, h, fmt.Sprintf("value: %q", value))
	nodetest.Set(t, s.byHAProxy.site.Client, h.Key, value)
	return server
}

func (s *comparedSite) awaitHosts(t *testing.T) {
	t.Helper()
	right := s.rightAnswers()
	for _, one := range append(s.rollcallSides(), s.static, s.staticTCP) {
		pollSlowly(t, time.Minute, "the preferred hosts answer at port "+one.port, func() bool {
			var got []string
			for visitor := range 10 {
				got = append(got, askAsVisitor(one.port, visitor).Result)
			}
			return slices.Equal(slices.Compact(slices.Sorted(slices.Values(got))), right)
		})
	}
	for _, one := range s.rollcallSides() {
		for _, h := range s.hosts {
			one.awaitPools(t, h.Addr()) // Clients do not see the reserves and the next service.
		}
	}
	time.Sleep(checkInterval) // Until its first check, HAProxy takes a server out after a single failure.
}

// live brings a situation about, and returns the answers of each side during it.
func (s *comparedSite) live(t *testing.T, next situation) map[string]testsite.Visits {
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
			noError(t, one.site.registry(t, next.route.command()...))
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
	ports := []string{s.static.port, s.byHAProxy.port, s.byAgents.port}
	if next.isOverload() {
		ports = append(ports, s.staticTCP.port)
	}
	send := func(port string, number int) testsite.Visit {
		v := numberedVisitor(number)
		v.Header = next.route.forStaticSide()
		if next.isOverload() {
			v.Timeout = time.Minute
		}
		return v.Visit(t.Context(), port)
	}
	return testsite.Visitors{Gap: pageGap, Send: send}.For(next.length(), ports...)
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
