package haproxyroutes_test

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"rollcall/lbsync/haproxy"
	"rollcall/lbsync/internal/haproxyconf"
	"rollcall/lbsync/internal/haproxyroutes"
)

func TestTargetsBesideRoutes(t *testing.T) {
	t.Parallel()
	const unknown = "any"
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
	} {
		got := unknown
		if targets := haproxyroutes.Targets(haproxyconf.Parse(&haproxyconf.File{Text: text}, routed), "/routes.map"); targets != nil {
			delete(targets, haproxy.Unavailable)
			got = strings.Join(slices.Sorted(maps.Keys(targets)), " ")
		}
		if got != want {
			t.Errorf("%q: got %q, want %q", text, got, want)
		}
	}
}
