//go:build linux

package e2e

import (
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"rollcall/internal/model/reports"
	"rollcall/internal/test/testsite"
)

var (
	answersFor  = flag.Duration("answers.for", 50*time.Second, "how long TestAnswersAtRandom starts new troubles")
	answersHand = flag.Bool("answers.byhand", false, "run TestAnswersAtRandom on the set-up by hand, without routes")
)

// A troubledCluster has three nodes, a HAProxy and an nginx.
type troubledCluster struct {
	*lab
	site *site
	// How many waits have ended with "safe to stop", with "healthy", and with a silent balancer.
	stopped, healthy, silent atomic.Int64
}

// Nodes lag and are partitioned, and lbsyncs die for longer than any TTL, while hosts are taken out and put back through any node. After
// "safe to stop" no request arrives, and after "healthy" they do. Meanwhile a route keeps the promise of [routeLane].
func TestAnswersAtRandom(t *testing.T) {
	runsLong(t)
	seed := runSeed(t)
	c, hosts := newTroubledCluster(t)
	var group sync.WaitGroup
	random := func(stream int) *rand.Rand { return rand.New(rand.NewPCG(seed, uint64(stream))) }
	var lane *routeLane
	if !*answersHand {
		lane = c.startLane(random(30))
	}
	calm := time.Now().Add(*answersFor)
	if lane != nil {
		group.Go(func() { c.troubleRoute(calm, lane) })
	}
	for i, b := range c.site.balancers {
		group.Go(func() { visitAtRandom(t.Context(), b, calm, random(i)) })
	}
	for i, h := range hosts[1:] { // The first one stays, so that none is the last.
		group.Go(func() { c.deploy(calm, random(10+i), h) })
	}
	group.Go(func() { c.killLbsyncs(calm, random(20)) })
	c.troubleNetwork(calm, random(21))
	group.Wait()
	t.Logf("%d times safe to stop, %d times healthy, %d times a silent balancer", c.stopped.Load(), c.healthy.Load(), c.silent.Load())
	if c.stopped.Load() < int64(len(hosts)-1) || c.healthy.Load() < int64(len(hosts)-1) {
		t.Error("not every host was taken out and put back")
	}
}

// startTroubledNodes starts the three nodes, each in a namespace of its own.
func startTroubledNodes(t *testing.T, byHand bool) *troubledCluster {
	t.Helper()
	c := &troubledCluster{lab: newLab(t)}
	o := testsite.Options{ByHand: byHand, Nodes: 3}
	for i := range o.Nodes {
		n := c.plug(1 + i)
		n.name = fmt.Sprint("n", 1+i)
		c.nodes, o.Places = append(c.nodes, n), append(o.Places, testsite.Place{Namespace: n.ns, IP: n.addr})
	}
	if !o.ByHand {
		o.Services = laneServices
	}
	c.site = startSite(t, o)
	return c
}

func newTroubledCluster(t *testing.T) (c *troubledCluster, hosts []*host) {
	t.Helper()
	c = startTroubledNodes(t, *answersHand)
	for i, check := range []string{"/ready", ""} {
		b := c.site.joinChecking(t, fmt.Sprint("lb", 1+i), check)
		must(t, b.Configure(fmt.Sprintf("endpoints: [%q, %q]", c.site.Nodes[i].URL, c.site.Nodes[2].URL)))
		if !*answersHand {
			must(t, b.Configure(laneLimits))
		}
		must(t, b.Start(t.Context()))
	}
	for i := range 5 {
		hosts = append(hosts, c.site.list(t, c.site.startUnlisted(t, "", i)))
	}
	for _, n := range c.site.Nodes { // All of them know both balancers.
		_, err := c.site.Run(t.Context(), "applied", hosts[0].Key, "--healthy", "--min=2", "--endpoints", n.URL)
		must(t, err)
	}
	return c, hosts
}

// patience is enough for anything, since all troubles end before.
func (*troubledCluster) patience() time.Duration { return min(*answersFor, time.Minute) + time.Minute }

// command runs one at any node.
func (c *troubledCluster) command(r *rand.Rand, args ...string) (code int, said string) {
	n := c.site.Nodes[r.IntN(len(c.site.Nodes))]
	code, said = outcome(c.site.Command(c.t.Context(), append(slices.Clip(args), "--endpoints", n.URL)...))
	return code, strings.Join(args, " ") + " at " + n.Name + ":\n" + said
}

// startLane has agents that wait for a dead lbsync, and clients without kept connections, which a reload of nginx would close.
func (c *troubledCluster) startLane(r *rand.Rand) *routeLane {
	l := &routeLane{
		site: c.site, patience: c.patience(), rand: r,
		host:    troubleHostOptions{ip: c.subnet + ".254", agent: fmt.Sprintf("{check_interval: 200ms, check_timeout: 5s, drain_timeout: %v}", c.patience())},
		command: func(args ...string) (int, string) { return c.command(r, args...) },
	}
	l.start(c.t, 30, func(client *http.Client) { client.Transport = &http.Transport{DisableKeepAlives: true} })
	l.green.Agent.Patience = 2 * c.patience()
	return l
}

// troubleRoute gets the route into one situation after the other.
func (c *troubledCluster) troubleRoute(calm time.Time, l *routeLane) {
	defer func() {
		l.stop()
		failures, requests := l.failures()
		for _, f := range failures[:min(len(failures), 10)] {
			c.t.Errorf("a request at %s has failed: %s", f.Began.Format(time.StampMilli), f.Text)
		}
		c.t.Logf("%d requests by the route, %d of them failed", requests, len(failures))
	}()
	for {
		for _, situation := range l.shuffled() {
			if failures, _ := l.failures(); time.Now().After(calm) || len(failures) > 0 || c.t.Failed() {
				return
			}
			if !situation.failsOwnCheck {
				c.note("route: %s", situation.name)
				situation.run(l, c.t)
			}
		}
	}
}

// note logs the beginning of a trouble.
func (c *troubledCluster) note(format string, args ...any) {
	c.t.Log(time.Now().Format(time.StampMilli), fmt.Sprintf(format, args...))
}

// pauseUpTo pauses for a random time, at most until the troubles end, and reports whether they continue.
func pauseUpTo(calm time.Time, r *rand.Rand, least, most time.Duration) bool {
	time.Sleep(min(least+time.Duration(r.Int64N(int64(most-least))), time.Until(calm)))
	return time.Now().Before(calm)
}

// visitAtRandom sends some 30 requests a second, one in ten of them slow.
func visitAtRandom(ctx context.Context, b *testsite.Balancer, calm time.Time, r *rand.Rand) {
	var visitors sync.WaitGroup
	defer visitors.Wait()
	for pauseUpTo(calm, r, 0, 60*time.Millisecond) {
		lasts := time.Duration(0)
		if r.IntN(10) == 0 {
			lasts = time.Duration(r.Int64N(int64(time.Second)))
		}
		visitors.Go(func() { post(ctx, b, lasts) })
	}
}

// troubleNetwork slows down what a node sends, or partitions it from the others.
func (c *troubledCluster) troubleNetwork(calm time.Time, r *rand.Rand) {
	for pauseUpTo(calm, r, time.Second, 3*time.Second) {
		order := r.Perm(3)
		n, others := c.nodes[order[0]], []*labNode{c.nodes[order[1]], c.nodes[order[2]]}
		if r.IntN(2) == 0 {
			c.ip("netns", "exec", n.ns, "nft", "table inet lab { chain in { type filter hook input priority 0; ip saddr { "+others[0].addr+", "+others[1].addr+
				" } numgen random mod 100 < "+strconv.Itoa(20+r.IntN(40))+" drop; }; }") // TCP sends again, ever later.
			pauseUpTo(calm, r, 2*time.Second, 6*time.Second)
			n.dropNothing()
			continue
		}
		c.cut([]*labNode{n}, others)
		pauseUpTo(calm, r, time.Second, 8*time.Second)
		for _, n := range c.nodes {
			n.dropNothing()
		}
	}
}

// killLbsyncs kills or freezes one after the other. The first stays away for longer than its reports last. A later one may start while all
// nodes are down.
func (c *troubledCluster) killLbsyncs(calm time.Time, r *rand.Rand) {
	for least := reports.TTL + 5*time.Second; pauseUpTo(calm, r, 6*time.Second, 12*time.Second); least = time.Duration(r.IntN(4)/3) * reports.TTL {
		b := c.site.balancers[r.IntN(len(c.site.balancers))]
		switch isKilled := r.IntN(2) == 0; {
		case least == 0 && r.IntN(2) == 0:
			c.restartWithoutNodes(calm, r, b)
		case isKilled:
			c.note("the lbsync of %s is killed for at least %v", b.Name, least)
			endService(c.t, b.Lbsync, syscall.SIGKILL)
			pauseUpTo(calm, r, least, least+4*time.Second)
			noError(c.t, b.Lbsync.Start())
		default:
			c.note("the lbsync of %s is frozen for at least %v", b.Name, least)
			_ = b.Lbsync.Signal(syscall.SIGSTOP) // One that has ended is found by the waits.
			pauseUpTo(calm, r, least, least+4*time.Second)
			_ = b.Lbsync.Signal(syscall.SIGCONT)
		}
	}
}

func (c *troubledCluster) restartWithoutNodes(calm time.Time, r *rand.Rand, b *testsite.Balancer) {
	c.note("the lbsync of %s restarts while all nodes are down", b.Name)
	for _, n := range c.site.Nodes {
		endService(c.t, n.Service, syscall.SIGKILL)
	}
	endService(c.t, b.Lbsync, syscall.SIGKILL)
	noError(c.t, b.Lbsync.Start())
	pauseUpTo(calm, r, 2*time.Second, 4*time.Second)
	for _, n := range c.site.Nodes {
		noError(c.t, n.Start())
	}
}

// deploy takes a host out and puts it back, again and again.
func (c *troubledCluster) deploy(calm time.Time, r *rand.Rand, h *host) {
	for time.Now().Before(calm) && !c.t.Failed() {
		out := [][]string{{"drain", h.Key, "--wait=4s"}}
		back := [][]string{{"undrain", h.Key, "--wait=4s"}}
		if r.IntN(3) == 0 {
			out = [][]string{{"rm", h.Key}, {"applied", h.Key, "--gone", "--timeout=4s"}}
			back = [][]string{{"set", h.Key, h.Addr()}, {"applied", h.Key, "--healthy", "--timeout=4s"}}
		}
		said := c.insist(r, out)
		open, before := h.Open.Load(), h.Visits.Load()
		c.stopped.Add(1)
		isRestarted := r.IntN(2) == 0 // Otherwise it is put back so soon that earlier reports are still on their way.
		if isRestarted {
			h.SetUnready(true)
			// HAProxy checks a drained host, and has it down at the latest before a third check.
			third := h.FailedChecks.Load() + 3
			for end := time.Now().Add(answersTimeout); len(out) == 1 && h.FailedChecks.Load() < third && time.Now().Before(end); {
				time.Sleep(10 * time.Millisecond)
			}
			time.AfterFunc(time.Duration(r.Int64N(int64(2*time.Second))), func() { h.SetUnready(false) })
		} else {
			pauseUpTo(calm, r, 0, 500*time.Millisecond)
		}
		if late := h.Visits.Load() - before; open+late > 0 {
			c.t.Errorf("%s had %d requests and got %d more after %s", h.Name, open, late, said)
		}
		said = c.insist(r, back)
		c.healthy.Add(1)
		for _, b := range c.site.balancers {
			if !reaches(c.t, b, h) {
				c.t.Errorf("%s gets no request from %s after %s", h.Name, b.Name, said)
			}
		}
	}
}

// insist runs commands, each at any node, until the last one succeeds, and returns what that has said.
func (c *troubledCluster) insist(r *rand.Rand, commands [][]string) (said string) {
	for deadline := time.Now().Add(*answersFor + 2*time.Minute); time.Now().Before(deadline); {
		code := 0
		for _, args := range commands {
			code, said = c.command(r, args...)
		}
		if code == 0 {
			return said
		}
		if code == 1 { // The node may be down.
			time.Sleep(100 * time.Millisecond)
		}
		if code == 7 && strings.Contains(said, "registry balancers --forget lb") {
			c.silent.Add(1)
		}
	}
	c.t.Errorf("without any trouble, no success of %s", said)
	return said
}
