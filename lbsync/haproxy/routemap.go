package haproxy

import (
	"context"
	"os/exec"
	"strconv"
	"strings"

	"rollcall/internal/model/route"
	"rollcall/internal/model/route/haproxyrules"
)

// The map has a line for each route. Its key ends in a slash, so that /api does not match /apix. Its value is a backend, or two with the
// share of the first between them:
//
//	shop.example.com/ blue:90:green
//	shop.example.com/api/ api

const (
	// MapHeader begins the map file. Alone it is the file without routes; HAProxy does not start without one.
	MapHeader = "# Written by registry lbsync. It replaces the whole file at every change: do not edit.\n"
	// Unavailable is the backend without servers that [RouteRules] need, in mode http. It answers 503. No service has a dot in its name.
	Unavailable = "rollcall.unavailable"
)

// routeRules choose a side for each request, so they need no lbsync when all hosts of one fail. Shares decide also if neither side has
// a server, since an old worker of HAProxy 2.6 counts none. The rules never name a backend that HAProxy lacks: then it would use the
// default backend, which is another application.
const routeRules = `http-request set-var-fmt(txn.rc_key) %[req.fhdr(host),lower,field(1,:/),rtrim(.)]%[path]/
http-request set-var(txn.rc_route) var(txn.rc_key),map_beg(MAP)
http-request set-var(txn.rc_route,ifnotset) var(txn.rc_key),regsub(^[^./]+,*),map_beg(MAP)
http-request set-var(txn.rc_client) src,crc32(1),mod(100)
use_backend %[var(txn.rc_route),field(1,:)] if { var(txn.rc_route),field(1,:),nbsrv gt 0 } !{ var(txn.rc_route),field(3,:),nbsrv gt 0 }
use_backend %[var(txn.rc_route),field(3,:)] if { var(txn.rc_route),field(3,:),nbsrv gt 0 } !{ var(txn.rc_route),field(1,:),nbsrv gt 0 }
use_backend %[var(txn.rc_route),field(3,:)] if { var(txn.rc_route),field(3,:),nbsrv -m found } { var(txn.rc_route),field(2,:),sub(txn.rc_client) le 0 }
use_backend %[var(txn.rc_route),field(1,:)] if { var(txn.rc_route),field(1,:),nbsrv -m found }
use_backend ` + Unavailable + ` if { var(txn.rc_route) -m found }`

// RouteRules returns the lines with which a frontend follows the routes in a map file. HAProxy warns of an http-request line after a
// use_backend line. So lookups go before the frontend's own use_backend lines, and choices after them: the operator's rules win.
func RouteRules(routesMap string) (lookups, choices []string) {
	for line := range strings.SplitSeq(strings.ReplaceAll(routeRules, "MAP", routesMap), "\n") {
		if strings.HasPrefix(line, "use_backend") {
			choices = append(choices, line)
		} else {
			lookups = append(lookups, line)
		}
	}
	return lookups, choices
}

// SupportsRoutes reports whether a program is an HAProxy that accepts [RouteRules]: version 2.6 or later.
func SupportsRoutes(ctx context.Context, program string) bool {
	return exec.CommandContext(ctx, program, "-cc", "version_atleast(2.6)").Run() == nil // Before 2.5, the option itself is an error.
}

// withRoutes extends the frontend of the built-in template, which has no rules of the operator's.
func withRoutes(template, routesMap string) string {
	lookups, choices := RouteRules(routesMap)
	const bind, fallback = "    bind {{.Bind}}\n", "    default_backend {{(index .Pools 0).Name}}\n"
	rules := "    " + strings.Join(append(lookups, choices...), "\n    ") + "\n"
	return strings.NewReplacer(bind, bind+rules, fallback, fallback+"\nbackend "+Unavailable+"\n    "+haproxyrules.Retry+"\n").Replace(template)
}

func mapKey(name route.Name) string { return string(name) + "/" }

func mapValue(to route.Target) string {
	switch {
	case to.IsSplit() && to.Share == 0: // A client without an address, as on a Unix socket, gets the first side.
		return to.Second + ":100:" + to.First
	case to.IsSplit():
		return to.First + ":" + strconv.Itoa(to.Share) + ":" + to.Second
	case to.First == "":
		return Unavailable
	}
	return to.First
}

// Render implements [lbsync.RouteMap].
func (m *routeMap) Render(table route.Table) []byte {
	text := append(make([]byte, 0, len(MapHeader)+96*len(table)), MapHeader...)
	for _, r := range table {
		text = append(append(text, r.Name...), "/ "...)
		text = append(append(text, mapValue(r.To)...), '\n')
	}
	return table.AppendComments(text)
}
