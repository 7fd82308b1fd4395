//go:build ignore

package main

// routeMutants break the limits of routes, their way to the load balancers, and the evidence of waits.
var routeMutants = []mutant{
	{"routes: a general rule gives a host a reserved name", "internal/fleet/route/limits.go", "best, hostMay = rank, false", "best = rank"},
	{"routes: a host gets a path of any site", "internal/fleet/route/limits.go", " && isClaimable(domain, r.Name)", ""},
	{"routes: an empty registry removes them", "internal/fleet/route/resolve.go", "if from.Removed[r.Name] ||", "if true ||"},
	{"routes: a host replaces a lost route", "internal/fleet/route/resolve.go", `case e.FromHost && before.Name != "":`, "case false:"},
	{"routes: sides keep the operator's order", "internal/fleet/route/target.go", "case first.Service > second.Service:", "case false:"},
	{"routes: a missed deletion is a loss", "lbsync/follow/routes.go", "len(missing) > 0 {", "len(missing) < 0 {"},
	{"routes: a side that fails open keeps its share", "lbsync/internal/router/checks.go", "failure != 0 && (", "false && ("},
	{"routes: a terminating side keeps its share", "lbsync/guard/readiness.go", "return route.Terminating", "return route.Passed"},
	{"routes: a side whose agents say down keeps its share", "lbsync/guard/readiness.go", "case h.saidDown:", "case false:"},
	{"routes: unchecked is healthy", "lbsync/guard/readiness.go", "return route.Unchecked", "return route.Passed"},
	{"routes: a restart moves clients", "internal/fleet/route/resolve.go", "r == Unchecked && had.Target == t", "false && had.Target == t"},
	{"routes: a host's route comes before its backend", "internal/fleet/route/resolve.go", "case e.FromHost && had != e.Route &&", "case false &&"},
	{"routes: a route moves before its backend is seen", "lbsync/internal/router/mapoutlet.go", "return o.assumed", "return nil"},
	{"routes: the map file is not written", "lbsync/internal/router/mapoutlet.go", "writeErr := o.write(o.text)", "var writeErr error"},
	{"routes: old workers keep theirs", "lbsync/haproxy/routesync.go", "isBehind = m.syncOld(ctx, table)", ""},
	{"routes: an old worker gets a backend that it lacks", "lbsync/haproxy/routesync.go", "canServe != nil && !canServe(c.to)", "false"},
	{"routes: an old worker answers 503 after a download", "lbsync/haproxy/routesync.go", "if m.rules().HasRetry(Unavailable) ||", "if true ||"},
	{"routes: a final dot passes an access rule", "internal/fleet/route/haproxyrules/lines.go", "[^a-z0-9._-]|[.]$", "[^a-z0-9._-]"},
	{"routes: a redirect to HTTPS takes a route", "lbsync/internal/haproxyroutes/shadow.go", "f.taker != nil && !f.toHTTPS", "f.taker != nil"},
	{"routes: a feed confirms them to Envoy", "lbsync/syncer.go", "s.feeds.outlet.NoteReader()", ""},
	{"routes: two splits of a host name share a cookie", "lbsync/feed/routers.go", "splits.cookieSuffix(r)", "splits.cookieSuffix(r)[:0]"},
	{"routes: a placeholder claims the hosts of other backends", "lbsync/follow/claims.go", " || by.isPlaceholder", ""},
	{"routes: a new one does not wait for a listing", "lbsync/internal/router/router.go", "return found || p.unlisted", "return found"},
	{"routes: a new one does not wait for its backend", "lbsync/internal/router/router.go", "plan.expected = append(plan.expected, s.Name)", ""},
	{"routes: a new load balancer lets them wait", "lbsync/syncer.go", "t.noteSaved(saved)", ""},
	{"routes: a restart returns clients to a stopping side", "lbsync/internal/router/router.go", "r.bypassed = bypassedSides(previous)", ""},
	{"routes: a failed side is revived with its share", "lbsync/haproxy/sides.go", "w.up > w.open", "false"},
	{"routes: shares move only with a registry", "lbsync/internal/router/router.go", "plan.from.Err != nil && !isOnly", "false"},
	{"routes: their rules end failing open", "lbsync/haproxy/traits.go", "if haproxyroutes.FollowsRoutes(l.Words) {", "if false {"},
	{"routes: the report omits the operator's targets", "lbsync/internal/router/report.go", "return !r.direct[name]", "return true"},
	{"routes: a computed backend counts as a name", "lbsync/internal/haproxyroutes/targets.go", `1), "%$")`, `1), "")`},
	{"routes: an unreadable file of nginx has no targets", "lbsync/internal/nginxroutes/targets.go", "c.Unread || ", ""},
	{"routes: their rules count only in nginx's main file", "lbsync/nginx/operator.go", "!paths.IsAmong(path, files)", "path == main && !paths.IsAmong(path, files)"},
	{"routes: /api matches /apix in nginx", "lbsync/nginx/routes.go", `(?:[/?].*)?(?:$|`, `.*(?:$|`},
	{"routes: a small hash bucket fails nginx", "lbsync/nginx/routes.go", "[]int{46, 14, 0}", "[]int{46}"},
	{"routes: dots pass a location of nginx", "lbsync/nginx/routes.go", `|/\.\.?(?:[/?]|$)|`, "|"},
	{"routes: one that nginx refuses holds up the hosts", "lbsync/internal/router/fileoutlet.go", "return ctx.Err() == nil && len(s.held) > 0", "clear(o.refused.held); return false"},
}

var routeTests = [][]string{
	{"./internal/fleet/route", "./lbsync/internal/haproxyroutes", "./lbsync/internal/nginxroutes"},
	{"./lbsync/haproxy", "-run", "Rules|Review|TestSide"},
	{"./lbsync/follow", "./lbsync", "-failfast", "-run", "Route|Direct|Side|OldWorker|TestShares|TestUnchecked"},
	{"./lbsync/feed"},
	{"./lbsync/setup", "-failfast", "-run", "TestRoutesChangeNothingElse"},
}
