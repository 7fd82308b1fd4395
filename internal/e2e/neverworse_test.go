package e2e

import (
	"cmp"
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"syscall"
	"testing"
	"time"

	"rollcall/internal/node/nodetest"
	"rollcall/lbsync/lbtest"
)

var (
	neverWorseFor  = flag.Duration("neverworse.for", 32*time.Second, "how long TestNeverWorse starts new situations")
	neverWorseSeed = flag.Uint64("neverworse.seed", 0, "seed of the situations of TestNeverWorse; 0 picks one")
)

const (
	sharedHosts = 4
	pageGap     = 100 * time.Millisecond // between two requests to a side
	// schedulingSlack is for a busy machine. Two identical HAProxys already differ by a check interval, as their checks are out of phase.
	schedulingSlack = time.Second
	sorryPage       = "sorry"
)

// A poolLayout is what the operator has set up around the hosts.
type poolLayout struct {
	name               string
	reserves           int    // The last hosts are backups on the static side.
	preferred, reserve string // more fields of the hosts' entries
	balancer           string // more keys of the balancer in lbsync.yaml
	rule               string // in the frontend; it answers with sorryPage
}

var poolLayouts = []poolLayout{
	{name: "plain"},
	{name: "backups", reserves: 1, reserve: `,"backup":true`},
	{name: "zones", reserves: 2, preferred: `,"zone":"a"`, reserve: `,"zone":"b"`, balancer: "zone: a"},
	{name: "nbsrv", rule: "http-request return status 200 content-type text/plain string " + sorryPage + " if { nbsrv(pool) eq 0 }"},
}

type hostConditions [sharedHosts]hostCondition

func allHostsAre(c hostCondition) hostConditions { return hostConditions{c, c, c, c} }

type situation struct {
	hosts      hostConditions
	lbsyncDead bool
}

// settledAfter returns from when on checks must be obeyed: one check interval after they have noticed the situation.
func (s situation) settledAfter(d detectionTimes) time.Duration {
	if slices.Contains(s.hosts[:], hostHanging) {
		return d.hanging + checkInterval
	}
	return d.answering + checkInterval
}

// length leaves one check interval to judge the slowest side.
func (s situation) length() time.Duration { return s.settledAfter(agentDetection) + checkInterval }

// Behind Rollcall with default settings, clients get no more wrong answers than behind a static haproxy.cfg, beyond one check interval.
//
// One side has HAProxy's checks and one has only agents' checks. The latter is weaker in two ways. Agents by default need three failed
// checks, so it gets their longer detection time. And it is not judged while lbsync is dead, as nothing can apply a verdict then.
func TestNeverWorse(t *testing.T) {
	runsLong(t)
	seed := cmp.Or(*neverWorseSeed, rand.Uint64())
	t.Logf("repeat with -neverworse.seed=%d -neverworse.for=%v", seed, *neverWorseFor)
	var sites sync.WaitGroup // They mostly wait, so all run together.
	run := func(name string, layout poolLayout, plan []situation) {
		sites.Go(func() { t.Run(name, func(t *testing.T) { newComparedSite(t, layout).play(t, plan) }) })
	}
	run("fixed", poolLayout{}, []situation{
		{hosts: allHostsAre(hostFailsCheck)},
		{hosts: hostConditions{hostHealthy, hostHealthy, hostBroken, hostBroken}, lbsyncDead: true},
		{hosts: hostConditions{hostStandby, hostHealthy, hostStandby, hostStandby}},
		{hosts: hostConditions{hostStandby, hostStandby, hostHealthy, hostStandby}},
	})
	for i, layout := range poolLayouts {
		run(layout.name, layout, randomSituations(rand.New(rand.NewPCG(seed, uint64(i))), layout, *neverWorseFor))
	}
	sites.Wait()
}

// randomSituations plans a run. lbsync is dead for a third of the time: a minute in a row, or half of a short run.
func randomSituations(r *rand.Rand, layout poolLayout, length time.Duration) (plan []situation) {
	outage := min(time.Minute, length/2)
	death := time.Duration(r.Float64() * float64(2*outage))
	var previous situation
	for at := time.Duration(0); at < length; at += previous.length() {
		if previous.lbsyncDead && at >= death+outage {
			death = at + 2*outage
		}
		next := situation{hosts: randomConditions(r, layout), lbsyncDead: at >= death}
		if next.lbsyncDead && !previous.lbsyncDead {
			death = at
		}
		if previous.hosts == allHostsAre(hostHealthy) && r.IntN(2) == 0 {
			next.hosts = allHostsAre(hostFailsCheck)
		}
		plan, previous = append(plan, next), next
	}
	return plan
}

// randomConditions can return any combination, and favors those that a shared cause produces.
func randomConditions(r *rand.Rand, layout poolLayout) hostConditions {
	fault := func() hostCondition { return hostFaults[r.IntN(len(hostFaults))] }
	hosts := allHostsAre(hostHealthy)
	switch r.IntN(8) {
	case 0, 1: // One has the active role.
		hosts = allHostsAre(hostStandby)
		hosts[r.IntN(sharedHosts)] = hostHealthy
	case 2, 3: // All but the reserves have the same fault.
		hosts = allHostsAre(fault())
		for i := sharedHosts - layout.reserves; i < sharedHosts; i++ {
			hosts[i] = hostHealthy
		}
	case 4, 5, 6:
		for _, i := range r.Perm(sharedHosts)[:1+r.IntN(sharedHosts)] {
			hosts[i] = fault()
		}
	}
	return hosts
}

// A comparedSite is the same hosts behind three sides.
type comparedSite struct {
	layout                      poolLayout
	hosts                       []*sharedHost
	static, byHAProxy, byAgents *side
	previous, current           situation
}

func newComparedSite(t *testing.T, layout poolLayout) *comparedSite {
	t.Helper()
	s := &comparedSite{layout: layout, current: situation{hosts: allHostsAre(hostHealthy)}}
	// Each side has its own registry: in a shared one, two services would claim the same addresses.
	node, agentsNode := nodetest.StartProcess(t, nil, nodetest.AnyPort), nodetest.StartProcess(t, nil, nodetest.AnyPort)
	registry := nodetest.NewClient(t, node.Base)
	log, _ := lbtest.NewLog(t)
	var servers []string
	for i := range sharedHosts {
		h := newSharedHost(t, i)
		server, fields := h.addr, layout.preferred
		if i >= sharedHosts-layout.reserves {
			server, fields = h.addr+" backup", layout.reserve
		}
		s.hosts, servers = append(s.hosts, h), append(servers, server)
		value := fmt.Sprintf(`{"addr":%q%s}`, h.addr, fields)
		nodetest.Set(t, registry, "/web/"+h.name, value)
		newProgram(t, log, "register", "--endpoints", agentsNode.Base, "--key", "/web/"+h.name, "--value", value, "--check", "http://"+h.addr+"/healthz").Run(t)
	}
	start := func(node *nodetest.Process, service string) *side {
		return startRollcallSide(t, node, rollcallOptions{mode: "http", rule: layout.rule, service: service, balancer: layout.balancer})
	}
	s.static = startStaticSide(t, "http", layout.rule, "option httpchk GET /healthz", servers)
	s.byHAProxy, s.byAgents = start(node, "prefix: /web, http_check: {path: /healthz}"), start(agentsNode, "prefix: /web")
	for _, one := range []*side{s.static, s.byHAProxy, s.byAgents} {
		pollSlowly(t, time.Minute, "the preferred hosts answer at port "+one.port, func() bool {
			return lbtest.Only(t.Context(), one.port, s.rightAnswers()...)
		})
	}
	for _, h := range s.hosts {
		s.byAgents.dir.Has(t, "pools.cfg", h.addr) // Clients do not see the reserves.
	}
	time.Sleep(checkInterval) // Until its first check, HAProxy takes a server out after a single failure.
	return s
}

// rightAnswers returns the pages that a client may get now.
func (s *comparedSite) rightAnswers() []string {
	those := func(c hostCondition, among int) (names []string) {
		for i, h := range s.hosts[:among] {
			if s.current.hosts[i] == c {
				names = append(names, h.name)
			}
		}
		return names
	}
	for _, among := range []int{sharedHosts - s.layout.reserves, sharedHosts} {
		if names := those(hostHealthy, among); len(names) > 0 {
			return names
		}
	}
	if s.layout.rule != "" {
		return []string{sorryPage}
	}
	return those(hostFailsCheck, sharedHosts)
}

func (s *comparedSite) play(t *testing.T, plan []situation) {
	t.Helper()
	for _, next := range plan {
		s.enter(t, next)
		got := askSides(next.length(), pageGap, askForPage, s.static, s.byHAProxy, s.byAgents)
		right := s.rightAnswers()
		t.Logf("wrong answers of %d: static %d, HAProxy's checks %d, agents' checks %d", len(got[s.static]),
			len(got[s.static].wrong(0, right...)), len(got[s.byHAProxy].wrong(0, right...)), len(got[s.byAgents].wrong(0, right...)))
		if err := s.judge(got[s.byHAProxy], got[s.static], haproxyDetection); err != nil {
			t.Errorf("WORSE with HAProxy's checks: %v", err)
		}
		if err := s.judge(got[s.byAgents], got[s.static], agentDetection); err != nil && !next.lbsyncDead {
			t.Errorf("WORSE with agents' checks: %v", err)
		}
	}
}

func (s *comparedSite) enter(t *testing.T, next situation) {
	t.Helper()
	t.Logf("%s %+v", time.Now().Format(time.StampMilli), next)
	s.previous, s.current = s.current, next
	for _, lbsync := range []*nodetest.Process{s.byHAProxy.lbsync, s.byAgents.lbsync} {
		if next.lbsyncDead {
			lbsync.Stop(t, syscall.SIGKILL)
		} else if s.previous.lbsyncDead {
			lbsync.Run(t)
		}
	}
	for i, h := range s.hosts {
		h.set(t, next.hosts[i])
	}
}

// judge compares the answers of one of Rollcall's sides with those of the static side.
func (s *comparedSite) judge(rollcall, static sideAnswers, d detectionTimes) error {
	right, settled := s.rightAnswers(), s.current.settledAfter(d)
	if got, want := rollcall.wrong(settled, right...), static.wrong(settled, right...); len(got) > len(want) {
		return fmt.Errorf("wrong answers after %v: %v, static %v", settled, got, want)
	}
	tolerance := int((settled - s.current.settledAfter(haproxyDetection) + checkInterval + schedulingSlack) / pageGap)
	if got, want := rollcall.wrong(0, right...), static.wrong(0, right...); len(got) > len(want)+tolerance {
		return fmt.Errorf("wrong answers in all: %v, static %v, tolerance %d", got, want, tolerance)
	}
	if s.current != (situation{hosts: allHostsAre(hostFailsCheck)}) || s.layout.rule != "" {
		return nil
	}
	if s.previous == (situation{hosts: allHostsAre(hostHealthy)}) {
		settled = 0 // No page has failed at any time.
	}
	if lost := rollcall.wrong(settled, right...); len(lost) > 0 {
		return fmt.Errorf("all checks fail and the pages work, but requests failed: %v", lost)
	}
	return nil
}
