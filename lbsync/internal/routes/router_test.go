package routes_test

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"rollcall/internal/model/reports"
	"rollcall/internal/model/route"
	"rollcall/lbsync/config"
)

func configureGreen(change func(*config.Service)) step {
	return func(s *site) {
		green := s.services["green"]
		change(&green)
		s.services["green"] = green
	}
}

func greenIsUnknown(s *site) { delete(s.services, "green") }

func greenIsTheOperators(s *site) { s.clashes = map[string]string{"green": "haproxy.cfg:9"} }

// HAProxy has loaded only blue so far.
func TestRouteWaitsForItsService(t *testing.T) {
	t.Parallel()
	loadsGreen := loads("blue", "green")
	wildcardHasGreen := func(s *site) { s.directories = []string{"green"} }
	wildcardIsUnlisted := func(s *site) { s.isUnlisted = true }
	balancerIsNew := func(s *site) { s.isNew = true }
	greenIsTCP := configureGreen(func(s *config.Service) { s.Mode = config.ModeTCP })
	stories{
		"a new route waits for the backend":   {start, set("green"), wantTo(noRoute), wantProblem(route.AwaitsHost), loadsGreen, wantTo("green")},
		"a changed route keeps its target":    {start, set("blue"), set("green"), wantTo("blue"), loadsGreen, wantTo("green")},
		"a new split uses the side it has":    {start, set(half), wantTo("blue"), loadsGreen, wantTo(half)},
		"it waits for a wildcard's directory": {greenIsUnknown, wildcardHasGreen, start, set("green"), wantTo(noRoute)},
		"it does not for another directory":   {greenIsUnknown, wildcardHasGreen, start, set("red"), wantTo(unavailable)},
		"any waits for a wildcard's listing":  {wildcardIsUnlisted, start, set("red"), wantTo(noRoute), wantProblem(route.AwaitsHost)},
		"a loaded service needs no listing":   {wildcardIsUnlisted, start, set("blue"), wantTo("blue")},
		"an unknown service gets 503":         {start, set("red"), wantTo(unavailable), wantProblem(route.UnknownService)},
		"a TCP service gets 503":              {greenIsTCP, loadsGreen, start, set("green"), wantTo(unavailable)},
		"the operator's backend gets 503":     {greenIsTheOperators, loadsGreen, start, set("green"), wantTo(unavailable)},
		"a stopped HAProxy will have all":     {haproxyStops, start, set("green"), wantInFile("green")},
		"a silent HAProxy may lack the backend": {
			start, set("blue"), stop, socketFails, set("green"), start, wantInFile("blue"), loadsGreen, socketRecovers, wantInFile("green"),
		},
		"a host's route waits for the first check": {
			green(isUnchecked), loadsGreen, start, setKey("from_hosts/a.test", "green"), wantTo(noRoute), green(passes), wantTo("green"),
		},
		"a new load balancer answers 503":      {balancerIsNew, start, set("green"), wantTo(unavailable), loadsGreen, wantTo("green")},
		"it stays new over a reload of lbsync": {balancerIsNew, start, reconfigure, set("green"), wantTo(unavailable)},
		"it is new only until it has had all":  {balancerIsNew, start, loadsGreen, loads("blue"), reconfigure, set("green"), wantTo(noRoute)},
	}.run(t, withHAProxy, loads("blue"))
}

// a.test leads to green, and HAProxy has loaded only blue so far.
func TestReportOfAStart(t *testing.T) {
	t.Parallel()
	loading := func(is bool) step { return func(s *site) { s.isLoading = is } }
	wildcardIsUnlisted := func(s *site) { s.isUnlisted = true }
	wantStarting := func(is bool) step { return func(s *site) { want(s, "starting", s.report().Starting, is) } }
	stories{
		"until the backend is loaded": {start, wantStarting(true), loads("blue", "green"), wantStarting(false)},
		"before a wildcard's listing": {greenIsUnknown, wildcardIsUnlisted, start, wantStarting(true)},
		"the service is not coming":   {greenIsUnknown, start, wantStarting(false)},
		"the backend never loads":     {start, after(20 * time.Second), reconfigure, after(10 * time.Second), wantStarting(false)},
		"lbsync has loaded before":    {loading(false), start, wantStarting(false)},
	}.run(t, withHAProxy, loads("blue"), set("green"), loading(true))
}

// An earlier run has routed a.test to green.
func TestRoutesOverARestart(t *testing.T) {
	t.Parallel()
	stories{
		"nothing changes":             {start, wantTo("green"), wantLogged(0, "route applied")},
		"the registry is down":        {routesAreUnreadable, start, after(time.Minute), wantTo("green"), wantError("no node"), wantProblem("")},
		"the registry has lost it":    {registryLosesRoutes, start, wantTo("green"), wantProblem(route.NotInRegistry)},
		"it was removed meanwhile":    {remove, setKey("a.test@removed", ""), start, wantTo(noRoute), wantLogged(1, "route removed")},
		"it was damaged meanwhile":    {set("?"), start, wantTo("green"), wantProblem(route.InvalidTarget)},
		"only HAProxy knows green":    {greenIsUnknown, start, wantTo("green"), ask, wantAnswer(route.NotChecked)},
		"nobody knows green":          {greenIsUnknown, loads("blue"), start, wantTo(unavailable)},
		"green is now the operator's": {greenIsUnknown, greenIsTheOperators, start, wantTo(unavailable)},
	}.run(t, withHAProxy, set("green"), start, stop)
}

// The only round of "registry lbsync --once" cannot wait for a check.
func TestOnlyRoundTrustsUncheckedHosts(t *testing.T) {
	t.Parallel()
	once := func(s *site) {
		s.newRouter()
		release, err := s.router.Start()
		s.must(err)
		defer release()
		s.must(errors.Join(s.follower.List(s.Context())...))
		s.must(s.router.Round(s.Context(), true))
	}
	stories{
		"unchecked": {green(isUnchecked), once, wantTo(half)},
		"failed":    {green(isDown), once, wantTo(allBlue)},
	}.run(t, withHAProxy, set(half))
}

func finds(reason route.Reason) step {
	return inHAProxy(func(h *haproxy) {
		h.findings = route.Findings{"a.test": {Reason: reason}}
		h.isNew = true
	})
}

// a.test leads to green.
func TestAnswersToAWait(t *testing.T) {
	t.Parallel()
	oldWorker := func(runs bool) step { return inHAProxy(func(h *haproxy) { h.hasOldWorker = runs }) }
	stories{
		"it is served":                 {ask, wantAnswer(confirmed)},
		"it is removed":                {remove, ask, wantAnswer(confirmed)},
		"the previous route stays":     {set("red"), ask, wantAnswer(route.UnknownService)},
		"the service is dead":          {green(isDown), ask, wantAnswer(route.NoHealthyHost)},
		"a spare side is dead":         {green(isDown), set(allBlue), ask, wantAnswer(confirmed)},
		"an old worker is behind":      {oldWorker(true), ask, wantAnswer(route.OldWorkers), oldWorker(false), wantAnswer(confirmed)},
		"an own rule wins":             {finds(route.Shadowed), ask, wantAnswer(route.Shadowed), wantProblem(route.Shadowed)},
		"an own rule is unsafe":        {finds(route.UnsafeRule), ask, wantAnswer(confirmed), wantProblem(route.UnsafeRule)},
		"no answer outlasts its proof": {ask, socketFails, wantAnswer(none)},
	}.run(t, withHAProxy, set("green"), start)
}

// a.test leads to green.
func TestReportAndLog(t *testing.T) {
	t.Parallel()
	wantProblems := func(listed, more int) step {
		return func(s *site) {
			want(s, "problems", [2]int{len(s.report().Problems), s.report().MoreProblems}, [2]int{listed, more})
		}
	}
	wantReport := func(exists bool) step {
		return func(s *site) { want(s, "a report exists", s.report().Name != "", exists) }
	}
	wantRenewals := func(s *site) {
		before := s.registry.Puts()
		after(reports.TTL)(s)
		n := s.registry.Puts() - before
		want(s, fmt.Sprint(n, " writes within a TTL are two or three"), n == 2 || n == 3, true)
	}
	stories{
		"a short failure is no error": {socketFails, set("blue"), wantError(""), socketRecovers, wantLogged(0, "failed to apply")},
		"a lasting one is logged once": {
			socketFails, after(time.Minute), wantError("connection refused"), wantLogged(1, "failed to apply"), socketRecovers, wantError(""),
		},
		"a problem is logged once":     {set("red"), set("red"), wantLogged(1, "route not applied"), reconfigure, wantLogged(0, "route")},
		"another domain is no problem": {setKey("a.example", "blue"), wantProblems(0, 0)},
		"kept routes are listed first": {
			registryLosesRoutes, setMany(route.MaxProblems, "?"), wantProblems(route.MaxProblems, 1), wantProblem(route.NotInRegistry),
		},
		"many changes take few lines": {stop, setMany(50, "blue"), start, wantLogged(20, "route applied"), wantLogged(1, "more routes")},
		"the report is renewed":       {wantRenewals},
		"it ends with lbsync":         {wantReport(true), stop, wantReport(false)},
	}.run(t, withHAProxy, set("green"), start)
}

func TestReportOfRequestsWithoutARoute(t *testing.T) {
	t.Parallel()
	ownRulesLeadTo := func(names ...string) step { return inHAProxy(func(h *haproxy) { h.direct = setOf(names) }) }
	wantDirect := func(text string) step {
		return func(s *site) {
			got := fmt.Sprint(s.report().Direct)
			if s.report().RoutesOnly {
				got += " only"
			}
			if s.report().DeadEnd {
				got += ", dead end"
			}
			want(s, "direct services", got, text)
		}
	}
	stories{
		"unknown rules":          {start, wantDirect("[]")},
		"a service":              {ownRulesLeadTo("blue"), start, wantDirect("[blue] only")},
		"an own backend":         {ownRulesLeadTo("own"), start, wantDirect("[] only")},
		"a computed backend":     {ownRulesLeadTo("blue", route.AnyService), start, wantDirect("[* blue]")},
		"only our error page":    {ownRulesLeadTo("rollcall.unavailable"), start, wantDirect("[] only, dead end")},
		"routes may be outdated": {ownRulesLeadTo("blue"), start, socketFails, after(time.Minute), wantDirect("[blue]")},
	}.run(t, withHAProxy)
}
