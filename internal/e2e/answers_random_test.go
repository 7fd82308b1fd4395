//go:build linux

package e2e

import (
	"context"
	"flag"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"rollcall/lbsync/lbtest"
	"rollcall/lbsync/reports"
)

var (
	answersFor  = flag.Duration("answers.for", 50*time.Second, "how long TestAnswersAtRandom starts new troubles")
	answersSeed = flag.Uint64("answers.seed", 0, "seed of TestAnswersAtRandom; 0 picks one")
)

// A troubledCluster has three nodes, a HAProxy and an nginx.
type troubledCluster struct {
	*lab
	balancers []*keptBalancer
	// How many waits have ended with "safe to stop", with "healthy", and with a silent balancer.
	stopped, healthy, silent atomic.Int64
}

// Nodes lag and are partitioned, and lbsyncs die for longer than any TTL, while hosts are taken out and put back through any node. After
// "safe to stop" no request arrives, and after "healthy" they do.
func TestAnswersAtRandom(t *testing.T) {
	runsLong(t)
	seed := *answersSeed
	if seed == 0 {
		seed = rand.Uint64()
	}
	t.Logf("-answers.seed=%d", seed)
	c, hosts := newTroubledCluster(t)
	calm := time.Now().Add(*answersFor)
	var group sync.WaitGroup
	random := func(stream int) *rand.Rand { return rand.New(rand.NewPCG(seed, uint64(stream))) }
	for i, b := range c.balancers {
		group.Go(func() { b.visitAtRandom(t.Context(), calm, random(i)) })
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

func newTroubledCluster(t *testing.T) (c *troubledCluster, hosts []*countingHost) {
	t.Helper()
	l, n1, n2, n3 := newTrio(t)
	for _, n := range l.nodes {
		n.launch()
	}
	for _, n := range l.nodes {
		n.waitUp(1)
		n.waitReady()
		n.waitMembers(20*time.Second, "n1", "n2", "n3")
	}
	log, _ := lbtest.NewLog(t)
	c = &troubledCluster{lab: l, balancers: []*keptBalancer{newKeptBalancer(t, log, "lb1", "/healthz", n1.url, n3.url), newKeptBalancer(t, log, "lb2", "", n2.url, n3.url)}}
	for i := range 5 {
		hosts = append(hosts, newCountingHost(t, i))
		if code, out := ask(t.Context(), "set", hosts[i].key, hosts[i].addr, "--endpoints", n1.url); code != 0 {
			t.Fatal(out)
		}
	}
	for _, n := range l.nodes { // All of them know both balancers.
		if code, out := ask(t.Context(), "applied", hosts[0].key, "--healthy", "--min=2", "--endpoints", n.url); code != 0 {
			t.Fatal(out)
		}
	}
	return c, hosts
}

// pauseUpTo pauses for a random time, at most until the troubles end, and reports whether they continue.
func pauseUpTo(calm time.Time, r *rand.Rand, least, most time.Duration) bool {
	time.Sleep(min(least+time.Duration(r.Int64N(int64(most-least))), time.Until(calm)))
	return time.Now().Before(calm)
}

// visitAtRandom sends some 30 requests a second, one in ten of them slow.
func (b *keptBalancer) visitAtRandom(ctx context.Context, calm time.Time, r *rand.Rand) {
	var visitors sync.WaitGroup
	defer visitors.Wait()
	for pauseUpTo(calm, r, 0, 60*time.Millisecond) {
		lasts := time.Duration(0)
		if r.IntN(10) == 0 {
			lasts = time.Duration(r.Int64N(int64(time.Second)))
		}
		visitors.Go(func() { b.visit(ctx, lasts) })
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

// killLbsyncs kills or freezes one after the other. The first stays away for longer than its reports last.
func (c *troubledCluster) killLbsyncs(calm time.Time, r *rand.Rand) {
	for least := reports.TTL + 5*time.Second; pauseUpTo(calm, r, 6*time.Second, 12*time.Second); least = time.Duration(r.IntN(4)/3) * reports.TTL {
		p := c.balancers[r.IntN(len(c.balancers))].lbsync
		if r.IntN(2) == 0 {
			p.Stop(c.t, syscall.SIGKILL)
			pauseUpTo(calm, r, least, least+4*time.Second)
			p.Run(c.t)
			continue
		}
		_ = p.Signal(syscall.SIGSTOP) // One that has ended is found by the waits.
		pauseUpTo(calm, r, least, least+4*time.Second)
		_ = p.Signal(syscall.SIGCONT)
	}
}

// deploy takes a host out and puts it back, again and again.
func (c *troubledCluster) deploy(calm time.Time, r *rand.Rand, h *countingHost) {
	for time.Now().Before(calm) && !c.t.Failed() {
		out := [][]string{{"drain", h.key, "--wait=4s"}}
		back := [][]string{{"undrain", h.key, "--wait=4s"}}
		if r.IntN(3) == 0 {
			out = [][]string{{"rm", h.key}, {"applied", h.key, "--gone", "--timeout=4s"}}
			back = [][]string{{"set", h.key, h.addr}, {"applied", h.key, "--healthy", "--timeout=4s"}}
		}
		said := c.insist(r, out)
		open, before := h.open.Load(), h.visits.Load()
		c.stopped.Add(1)
		isRestarted := r.IntN(2) == 0 // Otherwise it is put back so soon that earlier reports are still on their way.
		if isRestarted {
			h.failsCheck.Store(true)
			// HAProxy checks a drained host, and has it down at the latest before a third check.
			for n, end := h.failedChecks.Load()+3, time.Now().Add(answersTimeout); len(out) == 1 && h.failedChecks.Load() < n && time.Now().Before(end); {
				time.Sleep(10 * time.Millisecond)
			}
			time.AfterFunc(time.Duration(r.Int64N(int64(2*time.Second))), func() { h.failsCheck.Store(false) })
		} else {
			pauseUpTo(calm, r, 0, 500*time.Millisecond)
		}
		if late := h.visits.Load() - before; open+late > 0 {
			c.t.Errorf("%s had %d requests and got %d more after %s", h.name, open, late, said)
		}
		said = c.insist(r, back)
		c.healthy.Add(1)
		for _, b := range c.balancers {
			if !b.reaches(c.t.Context(), h) {
				c.t.Errorf("%s gets no request from %s after %s", h.name, b.name, said)
			}
		}
	}
}

// insist runs commands, each at any node, until the last one succeeds, and returns what that has said.
func (c *troubledCluster) insist(r *rand.Rand, commands [][]string) (said string) {
	for deadline := time.Now().Add(*answersFor + 2*time.Minute); time.Now().Before(deadline); {
		code := 0
		for _, args := range commands {
			n := c.nodes[r.IntN(len(c.nodes))]
			code, said = ask(c.t.Context(), append(slices.Clip(args), "--endpoints", n.url)...)
			said = strings.Join(args, " ") + " at " + n.name + ":\n" + said
		}
		if code == 0 {
			return said
		}
		if code == 7 && strings.Contains(said, "registry balancers --forget lb") {
			c.silent.Add(1)
		}
	}
	c.t.Errorf("without any trouble, no success of %s", said)
	return said
}
