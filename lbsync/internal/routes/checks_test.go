package routes_test

import (
	"net"
	"net/netip"
	"testing"
	"time"

	"rollcall/internal/model/pool"
	"rollcall/internal/model/route"
	"rollcall/lbsync/config"
	"rollcall/lbsync/configfile"
	"rollcall/lbsync/guard"
	"rollcall/lbsync/lbtest"
	"rollcall/lbsync/serving"
)

// A check is what HAProxy's driver says about a host.
type check struct {
	health  string
	role    serving.Role
	failure guard.Failure
}

var (
	passes      = check{health: "up"}
	hasNoCheck  = check{health: "unknown"}
	isUnchecked = check{health: "up", role: serving.Role{Unchecked: true}} // as after a reload
	startsDown  = check{health: "down", failure: guard.FailsSinceStart}    // a new server before its first check
	failsOnce   = check{health: "up", role: serving.Role{CheckFailed: true}}
	isDown      = check{health: "down", role: serving.Role{CheckFailed: true}}
	failsOpen   = check{health: "up", failure: guard.FailsNow}
	isBusy      = check{health: "up", failure: guard.FailsToAnswer}
)

func blue(c check) step { return inHAProxy(func(h *haproxy) { h.checks["blue"] = c }) }

func green(c check) step { return inHAProxy(func(h *haproxy) { h.checks["green"] = c }) }

func wantGreen(readiness route.Readiness) step {
	return func(s *site) { want(s, "the readiness of green", s.report().ReadinessOf("green"), readiness) }
}

// "registry route set" relies on this readiness.
func TestOnlyAPassedCheckIsHealthy(t *testing.T) {
	t.Parallel()
	stories{
		"it passes":                        {start, wantGreen(route.Passed)},
		"it is up before any check":        {green(isUnchecked), start, wantGreen(route.Unchecked)},
		"it is down before any check":      {green(startsDown), start, wantGreen(route.Unchecked)},
		"its first check fails":            {green(failsOnce), start, wantGreen(route.Unchecked), green(isDown), wantGreen(route.Unready)},
		"one failure changes nothing":      {start, green(failsOnce), wantGreen(route.Passed)},
		"a reload keeps a good result":     {start, green(isUnchecked), reconfigure, wantGreen(route.Passed)},
		"a reload keeps a bad result":      {green(isDown), start, green(isUnchecked), wantGreen(route.FailsOpen)},
		"a stale view proves nothing":      {green(isDown), start, socketFails, green(passes), wantGreen(route.Unready)},
		"a stopped HAProxy will not check": {haproxyStops, start, wantGreen(route.Passed)},
		"its agent says down":              {agentSays("green", "down"), start, wantGreen(route.FailsOpen)},
		"it has no host":                   {greenDeregisters, start, wantGreen(route.Unready)},
		"it has no check and no probe":     {green(hasNoCheck), start, wantGreen(route.Passed)},
	}.run(t, withHAProxy)
}

// Blue and green have half of the clients each.
func TestBetterSideGetsAllClients(t *testing.T) {
	t.Parallel()
	stories{
		"a side fails and recovers":       {green(isDown), wantTo(allBlue), green(passes), wantTo(half)},
		"even at a share of 0":            {set(allGreen), green(isDown), wantTo(allBlue)},
		"healthy beats shutting down":     {agentSays("green", "drain"), wantTo(allBlue)},
		"healthy beats deregistered":      {greenDeregisters, wantTo(allBlue)},
		"healthy beats failing open":      {green(failsOpen), wantTo(allBlue)},
		"deregistered beats failing open": {greenDeregisters, blue(failsOpen), wantTo(allGreen)},
		"failing open beats dead":         {green(failsOpen), blue(isDown), wantTo(allGreen)},
		"equal sides keep their shares":   {green(failsOpen), blue(failsOpen), wantTo(half)},
		"an overloaded main side stays":   {set("blue=90 green=10"), blue(isBusy), wantTo("blue=90 green=10")},
		"an overloaded canary does not":   {set("blue=90 green=10"), green(isBusy), wantTo(allBlue)},
	}.run(t, withHAProxy, set(half), start)
}

// Blue and green have half of the clients each.
func TestSidesOverARestart(t *testing.T) {
	t.Parallel()
	greenIsOnlySaved := func(s *site) {
		s.registry.Forget("/green")
		host := pool.Member{Key: "one", Server: pool.Server{Addr: s.hosts["green"], Weight: 1, State: pool.Up}}
		s.saved = map[string]configfile.SavedPool{"green": {Hosts: []pool.Member{host}}}
	}
	stories{
		"a side keeps its clients until its check": {stop, green(isUnchecked), start, wantTo(half), wantLogged(0, "route applied")},
		"a failed side gets none until its check":  {green(isDown), stop, green(isUnchecked), start, wantTo(allBlue)},
		"a side without entries keeps its clients until HAProxy's hosts are seen": {
			stop, greenDeregisters, inHAProxy(func(h *haproxy) { clear(h.checks) }), start, wantTo(half), blue(passes), wantTo(allBlue),
		},
		"shares move without a registry": {
			stop, routesAreUnreadable, green(failsOpen), start, wantTo(allBlue), green(passes), wantTo(half),
		},
		"a deregistered side gets none until it registers": {
			greenDeregisters, stop, greenIsOnlySaved, start, wantTo(allBlue), reconfigure, wantTo(allBlue),
			agentSays("green", "up"), wantTo(half),
		},
		"it still stands in for a worse side": {greenDeregisters, stop, greenIsOnlySaved, start, blue(failsOpen), wantTo(allGreen)},
		"a side that served is judged by its checks, even without its entry": {
			stop, greenIsOnlySaved, start, wantTo(half), green(isDown), wantTo(allBlue), green(passes), wantTo(half),
		},
	}.run(t, withHAProxy, set(half), start)
}

// The agent of green's last host waits while the load balancer splits a route as if that host stayed.
func TestLastHostWaitsForTheOtherSide(t *testing.T) {
	t.Parallel()
	leaves := agentSays("green", "drain")
	wantWait := func(waits bool) step {
		return func(s *site) { want(s, "green is overrated", s.router.IsOverrated(s.follower.Service("green")), waits) }
	}
	wantWoken := func(is bool) step {
		return func(s *site) { want(s, "the hosts' reports are woken", takeSignal(s.tookEffect), is) }
	}
	stories{
		"it learns that immediately":    {set(half), wantWoken(true), socketFails, leaves, wantWoken(false), socketRecovers, wantWoken(true)},
		"until blue has the clients":    {set(half), socketFails, leaves, wantWait(true), socketRecovers, wantWait(false)},
		"until a new run has seen that": {set(half), stop, socketFails, leaves, start, wantWait(true)},
		"not if blue is no better":      {set(half), blue(isDown), leaves, wantWait(false)},
		"not without a split":           {set("green"), socketFails, leaves, wantWait(false)},
	}.run(t, withHAProxy, start)
}

// Green's host has a real port here, which is closed at first.
func TestHostsWithoutACheckAreProbed(t *testing.T) {
	t.Parallel()
	getsPort := func(s *site) {
		s.hosts["green"] = netip.MustParseAddrPort("127.0.0.1:" + lbtest.FreePort(s.T))
		agentSays("green", "up")(s)
	}
	listens := func(s *site) {
		listener, err := net.ListenTCP("tcp", net.TCPAddrFromAddrPort(s.hosts["green"]))
		s.must(err)
		s.listener = listener
		s.Cleanup(func() { listener.Close() })
	}
	crashes := func(s *site) { s.must(s.listener.Close()) }
	probes := after(3 * time.Second)
	// nginx and Traefik answer 503 for a pool without servers, but 502 for one with a dead server.
	want503ForAMinute := func(s *site) {
		for range 240 {
			if len(s.follower.Service("green").Snapshot().PoolIn("").Servers) > 0 {
				wantTo(unavailable)(s)
			}
			after(time.Second / 4)(s)
		}
	}
	stories{
		"for a feed": {withFeed, start, probes, wantTo(allBlue), listens, after(time.Second), wantTo(half)},
		"for HAProxy": {
			withHAProxy, green(hasNoCheck), start, probes, wantTo(allBlue), listens, after(time.Second), wantTo(half),
		},
		"a side is probed more often":      {withFeed, listens, start, crashes, after(time.Second), wantTo(allBlue)},
		"a result is only for its address": {withFeed, listens, start, getsPort, wantGreen(route.Unchecked)},
		"a check wins":                     {withHAProxy, start, probes, wantTo(half)},
		"also without a route": {
			remove, withFeed, start, wantGreen(route.Unchecked), probes, wantGreen(route.Unready), listens, probes, wantGreen(route.Passed),
		},
		"a reload of lbsync keeps the result": {withFeed, start, probes, reconfigure, wantGreen(route.Unready)},
		"dead and deregistered is 503": {
			withFeed, set("green"), start, probes, wantTo("green"), greenDeregisters, want503ForAMinute,
		},
	}.run(t, getsPort, configureGreen(func(s *config.Service) { s.Probe = "tcp" }), set(half))
}
