package balancers

import (
	"os"
	"strings"
	"testing"

	"rollcall/lbsync/haproxy"
	"rollcall/lbsync/nginx"
)

// routed is full with routes.
var routed = strings.NewReplacer("    bind:", "    routes_map: /etc/haproxy/routes.map\n    bind:", "    verify: 127", "    routes: true\n    verify: 127").Replace(full) +
	`routes: [{domains: ["*.a.example/api"], services: ["web-*"], from_hosts: true}]` + "\n"

var routeFaults = []configFault{
	{routed, "", `"*.a.example/api"`, "https://a.example", `f.yaml:55:21: invalid domain "https://a.example": write the name without a scheme`},
	{routed, "", `"*.a.example/api"`, "A.example", `f.yaml:55:21: invalid domain "A.example": write the domain name in lower case`},
	{routed, "", `["*.a.example/api"]`, "[]", "f.yaml:55:20: domains needs at least one name"},
	{routed, "", `["web-*"]`, "[]", "f.yaml:55:51: services needs at least one name"},
	{routed, "", `"web-*"`, "/web", `f.yaml:55:52: invalid service "/web"`},
	{routed, "", "routes: [{", "# [{", "f.yaml:29:17: routes_map needs routes at the top level"},
	{routed, "", "/etc/haproxy/routes.map", "routes.map", "f.yaml:29:17: routes_map must be an absolute path"},
	{routed, "", "/etc/haproxy/routes.map", "/etc/haproxy/haproxy.cfg", "f.yaml:29:17: /etc/haproxy/haproxy.cfg is used twice"},
	{routed, "", "    runtime_socket: /run/haproxy/admin.sock\n", "", "f.yaml:29:17: routes_map needs runtime_socket"},
}

func TestFaultsOfRoutes(t *testing.T) {
	for _, f := range routeFaults {
		t.Run(f.new, f.check)
	}
}

func TestManualHasTheRouteRules(t *testing.T) {
	manual, err := os.ReadFile("../../docs/reference/route-rules.md")
	if err != nil {
		t.Fatal(err)
	}
	lookups, choices := haproxy.RouteRules("/etc/haproxy/routes.map")
	for _, lines := range []string{strings.Join(lookups, "\n    "), strings.Join(choices, "\n    "), strings.Join(nginx.RouteRules, "\n        ")} {
		if !strings.Contains(string(manual), lines) {
			t.Errorf("docs/reference/route-rules.md lacks\n%s", lines)
		}
	}
}
