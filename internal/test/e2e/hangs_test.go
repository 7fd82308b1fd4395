//go:build linux

package e2e

import (
	"cmp"
	"flag"
	"fmt"
	"math/rand/v2"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"rollcall/internal/test/testenv"
	"rollcall/internal/test/testsite"
	"rollcall/registry/client"
)

var (
	hangsFor  = flag.Duration("hangs.for", 20*time.Second, "how long TestHangsAtRandom starts new hangs")
	hangsOnly = flag.String("hangs.only", "", "`regexp` for the kinds of hangs of TestHangsAtRandom")
)

// hangPatience is enough for any change on a busy machine, and less than the minute after which lbsync lists again anyway.
const hangPatience = 45 * time.Second

// A hangingSite is a troubledCluster whose HAProxy has a network and disks of its own. The bystander has its own network too.
type hangingSite struct {
	*troubledCluster
	rand *rand.Rand

	balancerNet, hostNet *labNode
	filesDisk, stateDisk testenv.Disk
	views                []*poolView // of each load balancer
	bystander            *troubleHost
	swaps                []*hostSwap

	first  int // the node that clients try first
	rounds int
	times  map[hangRow][]hangTime
}

// A hostSwap is a kind of change. It moves the requests from one host to another, and back in the next round.
type hostSwap struct {
	in, out         *troubleHost
	serves, letsGo  string // the names of its halves
	putIn, takeAway func(h *troubleHost, via *client.Client)
}

// One thing after the other hangs, while hosts come and go, one is drained, a route changes, and keys are written. The hang lasts until
// the requests at the hosts show all changes. No request fails, no change is undone, and each node ends with the last acknowledged value of
// each key. The times are only logged, so that the verdict does not depend on the machine.
func TestHangsAtRandom(t *testing.T) {
	runsLong(t)
	seed := runSeed(t)
	only := regexp.MustCompile(*hangsOnly)
	kinds := slices.DeleteFunc(slices.Clone(hangKinds), func(k hangKind) bool { return !only.MatchString(k.name) })
	if len(kinds) == 0 {
		t.Fatalf("no kind of hang matches %s", only)
	}
	s := newHangingSite(t, rand.New(rand.NewPCG(seed, 0)))
	defer s.logTimes()
	calm := time.Now().Add(*hangsFor)
	s.round(kinds[0])
	for {
		for _, i := range s.rand.Perm(len(kinds)) {
			if t.Failed() || s.rounds > 1 && time.Now().After(calm) {
				return
			}
			s.round(kinds[i])
		}
	}
}

func newHangingSite(t *testing.T, r *rand.Rand) *hangingSite {
	t.Helper()
	s := &hangingSite{troubledCluster: startTroubledNodes(t, false), rand: r, times: map[hangRow][]hangTime{}}
	s.balancerNet, s.hostNet = s.plug(11), s.plug(21)
	serving := s.startHosts()

	haproxy := s.site.joinBalancer(t, testsite.BalancerOptions{Name: "haproxy", Bind: s.balancerNet.addr + ":8080"})
	haproxy.Status = s.balancerNet.addr + ":8081"
	must(t, haproxy.Configure("listen: "+haproxy.Status), haproxy.Configure(endpointsSetting(s.endpoints(s.first))))
	// After servers have changed, HAProxy's roundrobin can pass over one for hundreds of requests. With leastconn, idle ones take turns.
	must(t, haproxy.Configure("services: {web: {balance: leastconn}}"))
	s.filesDisk, s.stateDisk = testenv.NewDisk(t, haproxy.Path("etc/haproxy")), testenv.NewDisk(t, haproxy.Path("var/lib/rollcall"))
	s.balancerNet.inside(func() { must(t, haproxy.Start(t.Context())) })
	nginx := s.site.addBalancer(t, withNginx, laneLimits, endpointsSetting(s.endpoints(s.first)))

	for _, h := range serving {
		s.run(s.site.Client, "applied", h.Key, "--healthy", "--min=2", "--timeout=1m")
	}
	s.run(s.site.Client, "route", "set", laneName, "blue", "--wait=1m")
	s.views = []*poolView{startPoolView(t, haproxy, s.balancerNet.addr), startPoolView(t, nginx, "127.0.0.1")}
	s.awaitBystander()
	return s
}

// startHosts prepares the swaps, and returns the hosts that are in a pool.
func (s *hangingSite) startHosts() []*troubleHost {
	t := s.t
	join := func(name, service, ip string) *troubleHost {
		h, err := joinTroubleHost(t, s.site, troubleHostOptions{name: name, service: service, ip: ip, agent: "{rise: 1, check_timeout: 5s, drain_timeout: 3m}"})
		must(t, err)
		return h
	}
	listening := func(name, service string) *troubleHost { // It also listens while it is not registered.
		h := join(name, service, s.subnet+".254")
		h.set(t, testsite.Healthy)
		return h
	}
	s.bystander = join("bystander", "web", s.hostNet.addr)
	s.hostNet.inside(func() { s.bystander.boot(t) })
	agents := &hostSwap{
		in: listening("agent1", "web"), out: listening("agent2", "web"), serves: "agent starts", letsGo: "agent stops",
		putIn: s.startAgent, takeAway: func(h *troubleHost, _ *client.Client) { endService(t, h.Agent, syscall.SIGTERM) },
	}
	leases := &hostSwap{
		in: listening("lease1", "web"), out: listening("lease2", "web"), serves: "registration", letsGo: "deletion",
		putIn: s.heartbeat, takeAway: s.deregister,
	}
	drains := &hostSwap{
		in: listening("drain1", "web"), out: listening("drain2", "web"), serves: "undrain", letsGo: "drain",
		putIn:    func(h *troubleHost, via *client.Client) { s.run(via, "undrain", h.Key) },
		takeAway: func(h *troubleHost, via *client.Client) { s.run(via, "drain", h.Key) },
	}
	route := &hostSwap{
		in: listening("blue1", "blue"), out: listening("green1", "green"), serves: "route", letsGo: "route",
		putIn:    func(h *troubleHost, via *client.Client) { s.run(via, "route", "set", laneName, h.Service) },
		takeAway: func(*troubleHost, *client.Client) {},
	}
	s.swaps = []*hostSwap{agents, leases, drains, route}
	for _, h := range []*troubleHost{agents.in, drains.in, drains.out, route.in, route.out} {
		s.startAgent(h, s.site.Client)
	}
	s.heartbeat(leases.in, s.site.Client)
	pollSlowly(t, time.Minute, "a host is drained", func() bool { _, err := s.site.Run(t.Context(), "drain", drains.out.Key); return err == nil })
	return []*troubleHost{s.bystander, agents.in, leases.in, drains.in, route.in, route.out}
}

// run runs a command with the endpoints of a client.
func (s *hangingSite) run(via *client.Client, args ...string) {
	_, err := s.site.Run(s.t.Context(), append(args, "--endpoints", strings.Join(via.Endpoints(), ","))...)
	noError(s.t, err)
}

func (s *hangingSite) startAgent(h *troubleHost, via *client.Client) {
	h.Agent.Patience = 3 * time.Minute // When it stops, it waits for a load balancer that hangs.
	noError(s.t, h.Configure(endpointsSetting(via.Endpoints())), h.Agent.Start())
}

func (s *hangingSite) heartbeat(h *troubleHost, via *client.Client) {
	_, err := via.Set(s.t.Context(), h.Key, h.Addr(), client.SetOptions{TTL: time.Hour})
	noError(s.t, err)
}

// deregister leaves a heartbeat on its way to the node that hangs. That must not bring the host back.
func (s *hangingSite) deregister(h *troubleHost, via *client.Client) {
	s.heartbeat(h, via)
	_, err := via.Delete(s.t.Context(), h.Key, client.DeleteOptions{})
	noError(s.t, err)
}

// endpoints returns all nodes, beginning with one.
func (s *hangingSite) endpoints(first int) []string {
	all := s.site.Endpoints()
	return slices.Concat(all[first%len(all):], all[:first%len(all)])
}

// endpointsSetting gives an lbsync or an agent the order of its nodes. A join leaves that to chance.
func endpointsSetting(urls []string) string {
	return `endpoints: ["` + strings.Join(urls, `", "`) + `"]`
}

// connect returns a client with an open connection to its first endpoint.
func (s *hangingSite) connect(endpoints ...string) *client.Client {
	c, err := client.New(endpoints, client.Options{TLS: s.site.TLS})
	must(s.t, err)
	_, err = c.Get(s.t.Context(), "/", client.GetOptions{})
	must(s.t, err)
	return c
}

// A hostChange is half of a swap in one round.
type hostChange struct {
	name   string
	host   *troubleHost
	serves bool
	make   func(*troubleHost, *client.Client)
	via    *client.Client
}

func (s *hangingSite) nextChanges(endpoints []string) (changes []hostChange) {
	for _, w := range s.swaps {
		w.in, w.out = w.out, w.in
		changes = append(changes,
			hostChange{w.serves, w.in, true, w.putIn, s.connect(endpoints...)}, hostChange{w.letsGo, w.out, false, w.takeAway, s.connect(endpoints...)})
	}
	return changes
}

// round has one hang, and returns when the cluster has recovered.
func (s *hangingSite) round(k hangKind) {
	s.rounds++
	if k.ofNode && s.rounds > 1 {
		s.aim(k)
	}
	changes, writeKeys := s.nextChanges(s.endpoints(s.first+k.passesNodes)), s.prepareKeys(k)
	// In a long run, half of the hangs go on for a while before the changes, and half after them, even beyond a TTL.
	linger := func(most time.Duration) {
		s.watchFor(time.Duration(s.rand.Int64N(2) * s.rand.Int64N(1+int64(min(most, *hangsFor/10)))))
	}
	var writing, changing sync.WaitGroup
	defer changing.Wait()
	defer writing.Wait()
	s.note("round %d, with %s first: %s", s.rounds, s.nodes[s.first].name, k.name)
	end := sync.OnceFunc(k.begin(s))
	defer end()
	writing.Go(writeKeys)
	linger(10 * time.Second)
	s.note("the changes begin")
	began := time.Now()
	for _, c := range changes {
		for _, v := range s.views {
			v.expect(c.host.Name, c.serves)
		}
	}
	for _, c := range changes {
		changing.Go(func() { c.make(c.host, c.via); c.via.Close() })
	}
	s.awaitChanges(k.name, cmp.Or(k.limit, hangLimit), began, changes, s.views[k.blinds:])
	writing.Wait()
	if k.shows != nil {
		k.shows(s, began)
	}
	linger(25 * time.Second)
	s.note("the hang ends")
	end()
	s.awaitChanges(k.name+", from its end", hangLimit, time.Now(), changes, s.views[:k.blinds])
	changing.Wait()
	s.awaitBystander()
	s.verifyKeys()
	if k.ofNode {
		s.first = (s.first + 1) % len(s.nodes)
	}
}

// aim restarts the lbsyncs with the node that will hang as their first. Half of the time it leaves them where earlier hangs have sent
// them, which is usually that node too.
func (s *hangingSite) aim(k hangKind) {
	if !k.needsLbsyncs && s.rand.IntN(2) == 0 {
		return
	}
	s.note("the lbsyncs restart")
	for _, b := range s.site.balancers {
		endService(s.t, b.Lbsync, syscall.SIGTERM)
		must(s.t, b.Configure(endpointsSetting(s.endpoints(s.first))))
	}
	s.balancerNet.inside(func() { must(s.t, s.site.balancers[0].Lbsync.Start()) })
	must(s.t, s.site.balancers[1].Lbsync.Start())
	for _, b := range s.site.balancers {
		pollSlowly(s.t, hangPatience, b.Name+" is ready", func() bool { return s.readiness(b) == http.StatusOK })
	}
	s.run(s.site.Client, "applied", s.bystander.Key, "--healthy", "--min=2", "--timeout=1m")
}

// awaitChanges waits until the requests through some load balancers show the changes, and notes how long the slowest took at each.
func (s *hangingSite) awaitChanges(hang string, limit time.Duration, began time.Time, changes []hostChange, views []*poolView) {
	for _, v := range views {
		var slowest hangTime
		var late []string
		for _, c := range changes {
			if at, ok := v.await(c.host.Name, began.Add(hangPatience)); !ok {
				late = append(late, c.name+" ("+c.host.Name+")")
			} else if at.Sub(began) > slowest.took {
				slowest = hangTime{at.Sub(began), c.name, s.rounds}
			}
		}
		if len(late) > 0 {
			s.t.Fatalf("%s: no effect at %s within %v: %s", hang, v.name, hangPatience, strings.Join(late, ", "))
		}
		s.noteTime(hangRow{hang, v.name, limit}, slowest)
	}
}

func (s *hangingSite) awaitBystander() {
	for _, v := range s.views {
		v.expect(s.bystander.Name, true)
		if _, ok := v.await(s.bystander.Name, time.Now().Add(hangPatience)); !ok {
			s.t.Fatalf("%s gets no request from %s", s.bystander.Name, v.name)
		}
	}
}

// A hangRow is one of the table of times.
type hangRow struct {
	hang, seenAt string
	limit        time.Duration
}

// A hangTime is that of a round's slowest change, from the start of its command.
type hangTime struct {
	took   time.Duration
	change string
	round  int
}

func (s *hangingSite) noteTime(row hangRow, one hangTime) { s.times[row] = append(s.times[row], one) }

// logTimes prints the table, as Markdown. The times at nginx include its reloads.
func (s *hangingSite) logTimes() {
	var lines []string
	for row, all := range s.times {
		slices.SortFunc(all, func(a, b hangTime) int { return cmp.Compare(a.took, b.took) })
		above, longest := slices.DeleteFunc(slices.Clone(all), func(one hangTime) bool { return one.took <= row.limit }), all[len(all)-1]
		lines = append(lines, fmt.Sprintf("| %s | %s | %.1fs | %.1fs (%s, round %d) | %v | %d of %d |",
			row.hang, row.seenAt, all[len(all)/2].took.Seconds(), longest.took.Seconds(), longest.change, longest.round, row.limit, len(above), len(all)))
	}
	slices.Sort(lines)
	s.t.Log("\n| hang | seen at | median | longest | limit | rounds above it |\n|---|---|---|---|---|---|\n" + strings.Join(lines, "\n"))
}
