package node_test

import (
	"net/http"
	"strings"
	"testing"

	"rollcall/internal/server/node"
	"rollcall/internal/server/node/nodetest"
)

// The node's own endpoints are all there.
func TestNodeEndpoints(t *testing.T) {
	n, _ := nodetest.Run(t, node.Config{Name: "dot"})
	for path, want := range map[string]string{
		"/livez":          "ok\n",
		"/readyz?verbose": "[+]store ok\nok\n",
		"/metrics":        "rollcall_entries 0\n",
		"/version":        `"rollcall":"test"`,
		"/v2/machines":    n.URL(),
		"/v2/members":     `"name":"dot"`,
	} {
		if got := nodetest.Answer(t, "GET", n.URL()+path, ""); !strings.Contains(got, want) {
			t.Errorf("%s: %.200s, want %q", path, got, want)
		}
	}
}

// A node alone has the gauge of the clocks, too: alerts and dashboards name it for all nodes.
func TestLoneNodeHasTheClockGauge(t *testing.T) {
	n, _ := nodetest.Run(t, node.Config{Name: "dot"})
	nodetest.WantMetrics(t, n.URL(), "rollcall_clock_ahead_seconds 0")
}

// A node that listens on loopback answers to local and advertised names alone, and web pages need --cors.
func TestNodeIsClosedToPages(t *testing.T) {
	n, _ := nodetest.Run(t, node.Config{Advertise: []string{"http://registry.example:80"}, CORS: []string{"https://ui.example"}})
	for _, tt := range []struct {
		host, origin string
		want         int
	}{
		{"localhost", "", http.StatusCreated},
		{"registry.example", "", http.StatusOK},
		{"evil.example", "", http.StatusMisdirectedRequest},
		{"localhost", "https://ui.example", http.StatusOK},
		{"localhost", "https://evil.example", http.StatusForbidden},
	} {
		r, err := http.NewRequestWithContext(t.Context(), http.MethodPut, n.URL()+"/v2/keys/frontends/fe1?value=10.0.0.1", http.NoBody)
		if err != nil {
			t.Fatal(err)
		}
		r.Host = tt.host
		r.Header.Set("Accept-Encoding", "gzip, deflate") // as browsers do
		if tt.origin != "" {
			r.Header.Set("Origin", tt.origin)
		}
		resp, err := http.DefaultClient.Do(r)
		if err != nil {
			t.Fatal(err)
		}
		if resp.Body.Close(); resp.StatusCode != tt.want {
			t.Errorf("Host %s, Origin %q: %d, want %d", tt.host, tt.origin, resp.StatusCode, tt.want)
		}
	}
	bad := node.Config{MaxBody: 1 << 20, CORS: []string{"ui.example"}}
	if err := bad.Validate(); err == nil || !strings.Contains(err.Error(), "--cors") {
		t.Errorf("an origin without a scheme: %v", err)
	}
}
