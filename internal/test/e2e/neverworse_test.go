package e2e

import (
	"flag"
	"math/rand/v2"
	"slices"
	"sync"
	"syscall"
	"testing"
	"time"

	"rollcall/internal/test/testenv"
	"rollcall/internal/test/testsite"
)

var (
	neverWorseFor = flag.Duration("neverworse.for", 30*time.Second, "how long TestNeverWorse starts new situations")
	neverWorseAll = flag.Bool("neverworse.all", false, "run TestNeverWorse on all layouts; otherwise the seed picks two")
)

const (
	sharedHosts = 4
	sorryPage   = "sorry"
)

// A poolLayout is what the operator has set up around the hosts.
type poolLayout struct {
	name               string
	reserves           int    // The last hosts are backups on the static side.
	preferred, reserve string // more fields of the hosts' entries
	balancer           string // more keys of the balancer in lbsync.yaml
	rule               string // in the frontend; it answers with sorryPage
	routed             bool   // Half of the hosts are in nextService, and the route changes.
	byHand             bool   // in place of init and join
}

func (l poolLayout) isReserve(host int) bool { return host >= sharedHosts-l.reserves }

func (l poolLayout) service(host int) string {
	if l.routed && host >= sharedHosts/2 {
		return nextService
	}
	return defaultService
}

var poolLayouts = []poolLayout{
	{name: "plain"},
	{name: "backups", reserves: 1, reserve: `,"backup":true`},
	{name: "zones", reserves: 2, preferred: `,"zone":"a"`, reserve: `,"zone":"b"`, balancer: "zone: a"},
	{name: "nbsrv", rule: "http-request return status 200 content-type text/plain string " + sorryPage + " if { nbsrv(web) eq 0 }"},
	{name: "routes", routed: true},
}

var hostFaults = []testsite.Condition{testsite.FailsCheck, testsite.Broken, testsite.Standby, testsite.Hanging, testsite.Dead}

type hostConditions [sharedHosts]testsite.Condition

func allHostsAre(c testsite.Condition) hostConditions { return hostConditions{c, c, c, c} }

type situation struct {
	hosts      hostConditions
	route      splitRoute
	lbsyncDead bool
	restart    lbsyncRestart
}

func (s situation) isOverload() bool { return s.hosts == allHostsAre(testsite.Overloaded) }

// settledAfter returns from when on checks must be obeyed: one check interval after they have noticed the situation.
func (s situation) settledAfter(d detectionTimes) time.Duration {
	if slices.Contains(s.hosts[:], testsite.Hanging) || s.isOverload() {
		return d.hanging + checkInterval
	}
	return d.answering + checkInterval
}

// length leaves one check interval to judge the slowest side.
func (s situation) length() time.Duration { return s.settledAfter(agentDetection) + checkInterval }

// Behind Rollcall as init and join set it up, clients get no more wrong answers than behind a static haproxy.cfg, beyond one check interval.
//
// One side has HAProxy's checks and one has only agents' checks. The latter is weaker in two ways. Agents check a flapping host at the ordinary
// interval, so it gets their longer detection time. And it is not judged while lbsync is dead, as nothing can apply a verdict then.
//
// It runs alone, because its limits include a restart of lbsync. On a saturated machine, starting the process takes seconds.
func TestNeverWorse(t *testing.T) {
	testenv.Long(t)
	seed := runSeed(t)
	t.Logf("repeat with -seed=%d -neverworse.for=%v -neverworse.all=%t", seed, *neverWorseFor, *neverWorseAll)
	var sites sync.WaitGroup // They mostly wait, so all run together.
	run := func(name string, layout poolLayout, plan []situation) {
		sites.Go(func() { t.Run(name, func(t *testing.T) { newComparedSite(t, layout).play(t, plan) }) })
	}
	run("fixed", poolLayout{}, []situation{
		{hosts: allHostsAre(testsite.FailsCheck)},
		{hosts: hostConditions{testsite.Healthy, testsite.Healthy, testsite.Broken, testsite.Broken}, lbsyncDead: true},
		{hosts: hostConditions{testsite.Standby, testsite.Healthy, testsite.Standby, testsite.Standby}},
		{hosts: hostConditions{testsite.Standby, testsite.Standby, testsite.Healthy, testsite.Standby}},
	})
	run("fixed routes", poolLayout{routed: true}, []situation{
		{route: split(50), hosts: allHostsAre(testsite.FailsCheck)},
		{route: split(50), hosts: hostConditions{testsite.Healthy, testsite.Healthy, testsite.FailsCheck, testsite.FailsCheck}},
		{route: split(50), hosts: allHostsAre(testsite.Healthy), restart: lbsyncRestart{signal: syscall.SIGTERM}},
		{route: split(50), hosts: hostConditions{testsite.Broken, testsite.Dead, testsite.Healthy, testsite.Healthy}, lbsyncDead: true},
	})
	run("fixed overload", poolLayout{routed: true}, []situation{
		{route: split(0), hosts: allHostsAre(testsite.Overloaded)},
		{route: split(0), hosts: allHostsAre(testsite.Healthy)},
	})
	sites.Go(func() { t.Run("rush", testRush) })
	byHand := poolLayouts[seed%uint64(len(poolLayouts)-1)] // It has no routes.
	byHand.name, byHand.byHand = byHand.name+" by hand", true
	layouts := append(slices.Clone(poolLayouts), byHand)
	picked := rand.New(rand.NewPCG(0, seed)).Perm(len(layouts))
	if !*neverWorseAll {
		picked = picked[:2]
	}
	for _, i := range picked {
		run(layouts[i].name, layouts[i], randomSituations(rand.New(rand.NewPCG(seed, uint64(i))), layouts[i], *neverWorseFor))
	}
	sites.Wait()
}

// randomSituations plans a run. lbsync is dead for a third of the time: a minute in a row, or half of a short run. Otherwise it restarts in
// every third situation, while the checks notice that.
func randomSituations(r *rand.Rand, layout poolLayout, length time.Duration) (plan []situation) {
	outage := min(time.Minute, length/2)
	death := time.Duration(r.Float64() * float64(2*outage))
	var previous situation
	for at := time.Duration(0); at < length; at += previous.length() {
		if previous.lbsyncDead && at >= death+outage {
			death = at + 2*outage
		}
		next := situation{hosts: randomConditions(r, layout), route: previous.route, lbsyncDead: at >= death}
		if next.lbsyncDead && !previous.lbsyncDead {
			death = at
		}
		if layout.routed && !next.lbsyncDead {
			next.route = splitRoutes[r.IntN(len(splitRoutes))]
		}
		if !next.lbsyncDead && r.IntN(3) == 0 {
			signals := []syscall.Signal{syscall.SIGTERM, syscall.SIGKILL}
			next.restart = lbsyncRestart{signals[r.IntN(len(signals))], time.Duration(r.Int64N(int64(haproxyDetection.answering)))}
		}
		if previous.hosts == allHostsAre(testsite.Healthy) && r.IntN(2) == 0 {
			next.hosts = allHostsAre([]testsite.Condition{testsite.FailsCheck, testsite.Overloaded}[r.IntN(2)])
		}
		plan, previous = append(plan, next), next
	}
	return plan
}

// randomConditions can return any combination, and favors those that a shared cause produces.
func randomConditions(r *rand.Rand, layout poolLayout) hostConditions {
	fault := func() testsite.Condition { return hostFaults[r.IntN(len(hostFaults))] }
	hosts := allHostsAre(testsite.Healthy)
	switch r.IntN(9) {
	case 0, 1: // One has the active role.
		hosts = allHostsAre(testsite.Standby)
		hosts[r.IntN(sharedHosts)] = testsite.Healthy
	case 2, 3: // All but the reserves have the same fault, in one service or in all.
		c, spared := fault(), []string{"", defaultService, nextService}[r.IntN(3)]
		for i := range hosts {
			if !layout.isReserve(i) && (!layout.routed || layout.service(i) != spared) {
				hosts[i] = c
			}
		}
	case 4, 5, 6:
		for _, i := range r.Perm(sharedHosts)[:1+r.IntN(sharedHosts)] {
			hosts[i] = fault()
		}
	case 7:
		hosts = allHostsAre(testsite.Overloaded)
	}
	return hosts
}
