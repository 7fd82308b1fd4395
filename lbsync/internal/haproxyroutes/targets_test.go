package haproxyroutes_test

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"rollcall/internal/model/route"
	"rollcall/lbsync/haproxy"
	"rollcall/lbsync/internal/haproxyconf"
	"rollcall/lbsync/internal/haproxyroutes"
)

func TestTargetsBesideRoutes(t *testing.T) {
	t.Parallel()
	const unknown = route.AnyService
	lookups, choices := haproxy.RouteRules("/routes.map")
	routed := &haproxyconf.File{Text: "frontend routed\n" + strings.Join(append(lookups, choices...), "\n")}
	for text, want := range map[string]string{
		"# default_backend blue":                                      "",
		"defaults\n default_backend 'web'\nlisten l":                  "l web",
		"frontend f\n.if 0\n use_backend a if { path /a }\n.endif":    "a",
		"frontend f\n default_backend ${ROLLCALL_TEST_NONE-web}":      unknown,
		"frontend f\n use_backend %[var(txn.rc_route)]_admin":         unknown,
		"frontend f\n http-request set-var(txn.rc_route) str(blue)":   unknown,
		"frontend f\n" + strings.Replace(lookups[1], "/r", "/own", 1): unknown,

		"frontend f\n use_backend %[path]\n default_backend web":      unknown + " web",
		"frontend f\n" + lookups[1] + ",regsub(blue,green)":           unknown,
		"frontend f\n acl a str(blue),set-var(txn.rc_route) -m found": unknown,
		"global\n lua-load /a.lua":                                    unknown,
	} {
		targets := haproxyroutes.Targets(haproxyconf.Parse(&haproxyconf.File{Text: text}, routed), "/routes.map")
		delete(targets, haproxy.Unavailable)
		if got := strings.Join(slices.Sorted(maps.Keys(targets)), " "); got != want {
			t.Errorf("%q: got %q, want %q", text, got, want)
		}
	}
}
