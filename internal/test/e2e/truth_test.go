//go:build linux

package e2e

import (
	"cmp"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"rollcall/internal/test/testsite"
)

var (
	truthFor    = flag.Duration("truth.for", 50*time.Second, "how long TestTruthAtRandom starts new events")
	truthAll    = flag.Bool("truth.all", false, "run TestTruthAtRandom on all its sites, not only on the first")
	truthScript = flag.String("truth.events", "", "`names` of events for TestTruthAtRandom in place of random ones, with commas")
)

// A truthPlan describes a site. One with a single load balancer shows what the other kind would report in its place.
type truthPlan struct {
	name      string
	balancers []testsite.BalancerOptions
	// isRoutesOnly means that web, the service for requests without a route, never has a host.
	isRoutesOnly bool
}

var truthPlans = []truthPlan{
	{name: "both", balancers: []testsite.BalancerOptions{withHAProxy, withNginx}},
	{name: "haproxy", balancers: []testsite.BalancerOptions{withHAProxy}},
	{name: "nginx", balancers: []testsite.BalancerOptions{withNginx}},
	{name: "routes", balancers: []testsite.BalancerOptions{withHAProxy, {Name: "haproxy2"}}, isRoutesOnly: true},
}

// Machines shut down, lose power and reboot, and operators make typos. After each event, "registry status", the page and the shipped
// alerts must agree with the requests that hosts count, and each wait that has succeeded must be true. See [truthSite.untruths].
func TestTruthAtRandom(t *testing.T) {
	runsManySites(t)
	seed := runSeed(t)
	flags := []string{fmt.Sprint("-seed=", seed), fmt.Sprint("-truth.for=", *truthFor), "-truth.events=" + *truthScript}
	flags = append(flags, "-truth.all", "-site.alerts="+*siteAlerts)
	for i, plan := range truthPlans {
		if i > 0 && !*truthAll {
			break
		}
		t.Run(plan.name, func(t *testing.T) {
			t.Parallel()
			if inNamespaces(t, flags...) {
				startTruthSite(t, plan, rand.New(rand.NewPCG(seed, uint64(i)))).play()
			}
		})
	}
}

// play lets up to four events overlap, and then repairs everything. Each event has its turn before any comes again.
func (s *truthSite) play() {
	end := time.Now().Add(*truthFor)
	s.judge()
	if *truthScript != "" {
		s.playRound(strings.Split(*truthScript, ","), func() bool { return false })
		return
	}
	isOver := func() bool { return time.Now().After(end) }
	var deck []string
	for !isOver() {
		count := 1 + s.rand.IntN(4)
		if len(deck) < count {
			deck = append(deck, pickSome(s.rand, slices.Sorted(maps.Keys(truthEvents)), len(truthEvents))...)
		}
		s.playRound(deck[:count], isOver)
		deck = deck[count:]
	}
}

func (s *truthSite) playRound(events []string, isOver func() bool) {
	for _, name := range events {
		if truthEvents[name] == nil {
			s.t.Fatalf("unknown event %q; the events are %v", name, slices.Sorted(maps.Keys(truthEvents)))
		}
		s.note("EVENT %s", name)
		s.events++
		truthEvents[name](s)
		s.judge()
		if isOver() {
			break
		}
	}
	s.deploy()
	s.note("REPAIR")
	s.repair()
	if !s.judge() {
		s.t.FailNow()
	}
}

// truthEvents can happen in any state, in which they may change nothing.
var truthEvents = map[string]func(*truthSite){
	"hosts-shut-down":     func(s *truthSite) { s.shutDown(machinesOf(s.someHosts())...) },
	"hosts-lose-power":    func(s *truthSite) { s.cutPower(machinesOf(s.someHosts())...) },
	"hosts-reboot":        func(s *truthSite) { s.reboot(machinesOf(s.someHosts())...) },
	"balancer-shuts-down": func(s *truthSite) { s.shutDown(s.anyBalancer().machine) },
	"balancer-dies":       func(s *truthSite) { s.cutPower(s.anyBalancer().machine) },
	"balancer-reboots":    func(s *truthSite) { s.reboot(s.anyBalancer().machine) },
	"nodes-shut-down":     func(s *truthSite) { s.shutDown(s.someNodes()...) },
	"nodes-lose-power":    func(s *truthSite) { s.cutPower(s.someNodes()...) },
	"nodes-reboot":        func(s *truthSite) { s.reboot(s.someNodes()...) },
	"drain":               func(s *truthSite) { s.drain(s.someHosts()...) },
	"route-moves":         func(s *truthSite) { s.route(s.anyService()) },
	"route-removed":       func(s *truthSite) { s.route("") },
	"applications-die": func(s *truthSite) {
		for _, h := range s.someHosts() {
			s.note("the application of %s dies", h.Name)
			h.set(s.t, testsite.Dead)
		}
	},
	"proxy-crashes": func(s *truthSite) {
		b := s.anyBalancer()
		s.note("%s crashes", b.Name)
		b.Proxy.Kill()
	},
	"firewall": func(s *truthSite) {
		b := s.anyBalancer()
		action := pickSome(s.rand, []string{"drop", "reject with tcp reset"}, 1)[0]
		s.note("the hosts shut %s out: %s", b.Name, action)
		s.nft("add rule ip site firewall ip saddr %s tcp dport @hosts %s", b.ip, action)
	},
	"invalid-file":       func(s *truthSite) { s.mistype(unknownKey).Lbsync.Reload() },
	"invalid-file-boots": func(s *truthSite) { s.reboot(s.mistype(unknownKey).machine) },
	"wrong-prefix":       func(s *truthSite) { s.mistype(s.wrongPrefix()).Lbsync.Reload() },
	"wrong-prefix-boots": func(s *truthSite) { s.reboot(s.mistype(s.wrongPrefix()).machine) },
	"outdated-node": func(s *truthSite) { // It has missed a drain, and is the first to start after a power failure.
		nodes := pickSome(s.rand, s.nodes, len(s.nodes))
		s.shutDown(nodes[0])
		s.drain(s.someHosts()[0])
		s.cutPower(nodes[1:]...)
		s.reboot(nodes[0], s.anyBalancer().machine)
	},
}

func pickSome[T any](r *rand.Rand, all []T, count int) (some []T) {
	for _, i := range r.Perm(len(all))[:count] {
		some = append(some, all[i])
	}
	return some
}

func (s *truthSite) anyBalancer() *truthBalancer { return pickSome(s.rand, s.balancers, 1)[0] }

func (s *truthSite) anyService() string { return pickSome(s.rand, s.hosts, 1)[0].Service }

func (s *truthSite) someNodes() []*truthMachine {
	return pickSome(s.rand, s.nodes, 1+s.rand.IntN(len(s.nodes)))
}

// someHosts returns one host of a service, all but one, or all.
func (s *truthSite) someHosts() []*truthHost {
	hosts := s.hostsOf(s.anyService())
	counts := []int{1, len(hosts) - 1, len(hosts), len(hosts)}
	return pickSome(s.rand, hosts, counts[s.rand.IntN(len(counts))])
}

const unknownKey = "retyr: true"

func (s *truthSite) wrongPrefix() string {
	return "services: {" + s.hosts[0].Service + ": {prefix: /services/typo}}"
}

func (s *truthSite) mistype(settings string) *truthBalancer {
	b := s.anyBalancer()
	s.note("lbsync.yaml of %s gets %q", b.Name, settings)
	must(s.t, b.Configure(settings))
	b.hasTypo = true
	b.hasWrongPrefix = b.hasWrongPrefix || settings == s.wrongPrefix()
	return b
}

// confirms runs a command with a wait, and returns the load balancers for which that has promised something: those that are on.
func (s *truthSite) confirms(args ...string) []*truthBalancer {
	isHeldUp := s.hasSilentBalancer() || countIn(s.nodes, machineOn) == 0
	limit := "--wait=8s"
	switch {
	case s.isRepaired():
		limit = "--wait=1m"
	case isHeldUp:
		limit = "--wait=2s"
	}
	code, said := outcome(s.Command(s.t.Context(), append(args, limit)...))
	s.note("%s exits with %d: %q", strings.Join(args, " "), code, said)
	if code == 0 {
		return slices.DeleteFunc(slices.Clone(s.balancers), func(b *truthBalancer) bool { return b.machine.state != machineOn })
	}
	if s.isRepaired() {
		s.t.Error("UNTRUE: a wait fails although everything is repaired")
	}
	return nil
}

func (s *truthSite) drain(hosts ...*truthHost) {
	for _, h := range hosts {
		h.isDrained = true
		h.drainedAt = s.confirms("drain", h.Key)
	}
}

// route points the route at a service, or removes it if that is empty.
func (s *truthSite) route(service string) {
	s.routed = cmp.Or(service, "web")
	if service == "" {
		s.routedAt = s.confirms("route", "rm", shopRoute)
	} else {
		s.routedAt = s.confirms("route", "set", shopRoute, service)
	}
}

// deploy drains a host and puts it back, whatever is broken. Either wait may fail, but neither may succeed falsely.
func (s *truthSite) deploy() {
	h := s.someHosts()[0]
	s.drain(h)
	s.visit()
	h.drainedAt = nil
	confirmed := s.confirms("undrain", h.Key)
	for _, v := range s.visit() {
		if v.balancer.hasWrongPrefix && v.served == 0 { // The wait speaks for those that follow the service, and status has this outage.
			continue
		}
		if slices.Contains(confirmed, v.balancer) && s.serviceOf(v) == h.Service && v.counted[h] == 0 {
			s.t.Errorf("UNTRUE: undrain --wait has succeeded, but %s gets no request: %v", h.Name, v)
		}
	}
}

// repair undoes all events.
func (s *truthSite) repair() {
	s.events = 0
	s.nft("flush chain ip site firewall")
	s.boot(s.nodes...)
	for _, n := range s.Nodes {
		must(s.t, n.AwaitReady(s.t.Context()))
	}
	for _, b := range s.balancers {
		if b.hasTypo {
			must(s.t, b.Write(testsite.LbsyncFile, b.settings))
			b.Lbsync.Reload()
			b.hasTypo = false
			b.hasWrongPrefix = false
		}
		s.boot(b.machine)
	}
	s.boot(machinesOf(s.hosts)...)
	for _, h := range s.hosts {
		if h.isDrained {
			h.isDrained = false
			h.drainedAt = nil
			_, err := s.Run(s.t.Context(), "undrain", h.Key)
			noError(s.t, err)
		}
	}
	for _, h := range s.hostsOf("shop") { // A route needs a healthy host.
		_, err := s.Run(s.t.Context(), "applied", h.Key, "--healthy", "--timeout=1m", fmt.Sprint("--min=", len(s.balancers)))
		noError(s.t, err)
	}
	s.route("shop")
}
