package balancers

import (
	"fmt"
	"log/slog"
	"strings"
	"testing"

	"rollcall/lbsync/config"
)

// withAPI returns a file in which an HAProxy and an nginx list a wildcard, and a second HAProxy lists one service.
func withAPI(t *testing.T, top, api, listed string) *config.Config {
	t.Helper()
	cfg, err := Parse("f.yaml", fmt.Appendf(nil, `%s
endpoints: [http://127.0.0.1:1]
services:
  all: {prefix: /services/*, port: 81, host_names: true, extra: {haproxy: timeout tunnel 1h, nginx: keepalive 8;}}
  api: {prefix: /services/%s}
haproxy:
  - {config: /a, services: [all], master_socket: /m, check: [x, "{file}"]}
  - {config: /b, services: [%s], reload: [x], check: [x, "{file}"]}
nginx: [{config: /n, services: [all], reload: [x], check: [nginx]}]
`, top, api, listed))
	if err != nil {
		t.Fatal(err)
	}
	cfg.Expand(func(string) []string { return []string{"api"} })
	return cfg
}

func TestNamedServiceStaysInItsWildcard(t *testing.T) {
	t.Parallel()
	const everywhere, nowhere = "[api][api][api]", "[][][]"
	for name, c := range map[string]struct{ top, api, listed, want, warning string }{
		"a setting":          {"", "api, balance: leastconn", "all", everywhere, ""},
		"a final slash":      {"", "api/, min_servers: 2", "all", everywhere, ""},
		"another target":     {"", "api, balance: leastconn", "api", "[][api][]", ""},
		"refused by nginx":   {"", "api, cookie: SRV", "all", "[api][api][]", "/n cannot take it: cookie"},
		"only a prefix":      {"", "api", "all", nowhere, "only a prefix"},
		"tcp":                {"", "api, mode: tcp", "all", nowhere, "its mode"},
		"verbatim":           {"", "api, verbatim: true", "all", nowhere, "verbatim"},
		"the registry":       {"", "api, registry_nodes: true", "all", nowhere, "registry_nodes"},
		"another directory":  {"", "v2, port: 80", "all", nowhere, "no load balancer lists it"},
		"a placeholder":      {"", "api, fail_open: false}\n  be: {prefix: /services/api", "be", "[][be][]", ""},
		"for the feeds":      {"listen: :9", "api, port: 80", "all", nowhere, "feeds"},
		"only in the feeds":  {"listen: :9", "v2, port: 80", "all", nowhere, ""},
		"the chart's feeds":  {"# Created by Rollcall's chart\nlisten: :9", "api, port: 80", "all", nowhere, "feeds"},
		"an import":          {importHeader + "\nlisten: :9", "api, port: 80", "all", everywhere, ""},
		"joined with a port": {"# Created by Rollcall\nlisten: :9", "api, port: 80", "all", everywhere, ""},
	} {
		cfg := withAPI(t, c.top, c.api, c.listed)
		var got, log strings.Builder
		for _, target := range cfg.Targets {
			fmt.Fprint(&got, *target.ServiceNames())
		}
		cfg.Warn(slog.New(slog.NewTextHandler(&log, nil)))
		if got.String() != c.want || !strings.Contains(log.String(), c.warning) || c.warning == "" && log.Len() > 0 {
			t.Errorf("%s: the targets have %s, want %s; log: %s", name, &got, c.want, &log)
		}
	}
}

func TestNamedServiceKeepsTheWildcardsKeys(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ keys, listed, want string }{
		{"port: 82, host_names: false", "all", "82 false [timeout tunnel 1h] [keepalive 8;]"},
		{"extra: {haproxy: timeout server 2m}", "all", "81 true [timeout tunnel 1h timeout server 2m] [keepalive 8;]"},
		{"extra: {haproxy: timeout tunnel 1h}", "all", "81 true [timeout tunnel 1h] [keepalive 8;]"},
		{"balance: source", "all, api", "0 false [] []"}, // A change of its backend would be a reload.
	} {
		s := withAPI(t, "", "api, "+c.keys, c.listed).Services["api"]
		if got := fmt.Sprint(s.Port, s.HostNames, s.ExtraLines("haproxy"), s.ExtraLines("nginx")); got != c.want {
			t.Errorf("%s: got %s, want %s", c.keys, got, c.want)
		}
	}
}

const importHeader = `# Created by "registry lbsync init" from haproxy.cfg.`

// An import writes no retries and no idle timeout, so those in its file are the operator's.
func TestOnlyJoinAndTheChartGenerateDefaults(t *testing.T) {
	t.Parallel()
	for header, want := range map[string]bool{
		"": false, importHeader: false, "# Created by Rollcall for a new HAProxy.": true, "# Created by Rollcall's chart": true,
	} {
		if got := withAPI(t, header, "api", "api").Services["api"].Generated; got != want {
			t.Errorf("%q: Generated is %v", header, got)
		}
	}
}
