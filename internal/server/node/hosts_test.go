package node_test

import (
	"io"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"rollcall/internal/server/node"
	"rollcall/internal/server/node/nodetest"
	"rollcall/lbsync/lbtest"
	"rollcall/registry/client"
)

const drainURL = "/v1/hosts/i-0abc/drain"

// withoutTimes makes answers and audit logs comparable.
var withoutTimes = regexp.MustCompile(`"[^"]*":"20[0-9T:.-]+Z",?|\\"[a-z]+\\":\\"20[0-9T:.-]+Z\\",?|,"ttl":[0-9.]+`)

// A machine that somebody wants out leaves all balancers, also if the node that begins with it stops in the middle.
func TestDrainOfMachine(t *testing.T) {
	t.Parallel()
	nodes := nodetest.RunCluster(t, "n1", "n2")
	first, stopFirst := nodetest.Run(t, nodetest.Joining("n3", nodes...))
	nodetest.WaitReady(t, first)
	second := nodes[0]
	first.SetPatience(time.Millisecond)
	c := nodetest.NewClient(t, second.URL())
	nodetest.Set(t, c, "/frontends/i-0abc", "10.0.0.1:80")
	balancer := lbtest.Follow(t, c, "lb1", "/frontends")
	balancer.AwaitServing(t, "i-0abc")
	balancer.Busy.Store(true)
	nodetest.Eventually(t, "10.0.0.1:80", func() string { return nodetest.Value(t, first, "/frontends/i-0abc") })
	lbtest.Eventually(t, time.Minute, "the report is replicated", func() bool {
		return nodetest.Value(t, first, "/_lbsync/frontends/lb1.0a1b2c3d") != "404"
	})

	resp := nodetest.Request(t, http.MethodPost, first.URL()+drainURL, "timeout=1m")
	if resp.StatusCode != http.StatusAccepted || resp.Header.Get("Location") != drainURL {
		t.Errorf("%s, %v", resp.Status, resp.Header)
	}
	for _, n := range []*node.Node{first, second} {
		nodetest.Eventually(t, `{"instance_id":"i-0abc","state":"draining",}`, func() string {
			return strings.TrimSpace(withoutTimes.ReplaceAllString(nodetest.Answer(t, http.MethodGet, n.URL()+drainURL, ""), ""))
		})
	}
	nodetest.WantSoon(t, stopFirst)
	if got := nodetest.Value(t, second, "/frontends/i-0abc"); got != "10.0.0.1:80" {
		t.Errorf("the entry is %s", got)
	}
	status := func() string { return nodetest.Request(t, http.MethodGet, second.URL()+drainURL, "").Status }
	if got := status(); got != "202 Accepted" {
		t.Errorf("while it drains: %s", got)
	}
	balancer.Busy.Store(false)
	nodetest.Eventually(t, "200 OK", status)
	if got := nodetest.Answer(t, http.MethodGet, second.URL()+drainURL, ""); !strings.Contains(got, `"state":"gone"`) {
		t.Error(got)
	}
	if got := nodetest.Value(t, second, "/frontends/i-0abc"); got != "404" {
		t.Errorf("the entry is %s", got)
	}
}

// Only administrators may do it, and no web page. Who has done it is in the audit log.
func TestDrainNeedsAdministrator(t *testing.T) {
	t.Parallel()
	audit := filepath.Join(t.TempDir(), "audit.log")
	n, stop := nodetest.Run(t, node.Config{Name: "dot", Access: rulesFile(t, ""), AuditLog: audit})
	for _, c := range []struct {
		token, method, path string
		status              int
		has                 string
	}{
		{"", "POST", drainURL, 401, `"errorCode":110`},
		{"fe1", "POST", drainURL, 401, `"errorCode":110`},
		{"prom", "POST", drainURL, 401, `"errorCode":110`},
		{"prom", "GET", drainURL, 404, "no recent drain request"},
		{"ops", "DELETE", drainURL, 405, ""},
		{"ops", "POST", drainURL + "?timeout=5", 400, "timeout must be"},
		{"ops", "POST", drainURL + "?timeout=49h", 400, "timeout must be"},
		{"ops", "POST", "/v1/hosts/_x/drain", 400, "invalid instance ID"},
		{"ops", "POST", "/v1/hosts/a%20b/drain", 400, "invalid instance ID"},
		{"ops", "POST", drainURL, 200, `"state":"gone"`},
		{"prom", "GET", drainURL, 200, `"state":"gone"`},
	} {
		if status, body := askAs(t, c.token, c.method, n.URL()+c.path, ""); status != c.status || !strings.Contains(body, c.has) {
			t.Errorf("%s: %s %s: %d %s", c.token, c.method, c.path, status, body)
		}
	}
	r, err := http.NewRequestWithContext(t.Context(), http.MethodPost, n.URL()+drainURL, http.NoBody)
	if err != nil {
		t.Fatal(err)
	}
	r.SetBasicAuth("any", "ops")
	r.Header.Set("Origin", "https://evil.example")
	resp, err := http.DefaultClient.Do(r)
	if err != nil {
		t.Fatal(err)
	}
	if text, _ := io.ReadAll(resp.Body); resp.StatusCode != http.StatusForbidden {
		t.Errorf("a web page: %s %s", resp.Status, text)
	}
	resp.Body.Close()
	nodetest.WantSoon(t, stop)
	text, err := os.ReadFile(audit)
	if err != nil {
		t.Fatal(err)
	}
	got, _, _ := strings.Cut(withoutTimes.ReplaceAllString(string(text), ""), "\n{\"caller\":\"this node\",\"from\":\"\",\"action\":\"set\",\"key\":\"/_drain/i-0abc\"")
	if want := `{"caller":"token \"ops\"","from":"127.0.0.1","action":"drain","key":"i-0abc"}`; got != want {
		t.Errorf("the audit log has\n%s", text)
	}
}

// A departure removes the hosts of a machine, and nothing else that has its name.
func TestDrainRemovesOnlyHosts(t *testing.T) {
	t.Parallel()
	n, _ := nodetest.Run(t, node.Config{Name: "dot", SecretPrefix: []string{"/creds", "/private"}})
	c := nodetest.NewClient(t, n.URL())
	lbtest.Follow(t, c, "lb1", "/frontends")
	for _, report := range []string{"/_lbsync/api:v2/lb1", "/_lbsync/private/lb1"} { // Their lbsync is down.
		nodetest.Set(t, c, report, "{}")
		nodetest.Remove(t, c, report)
	}
	keys := []struct {
		key, value string
		ttl        time.Duration
		stays      bool
	}{
		{"/config/fe3", "debug=1", 0, true},
		{"/database/fe3", "10.0.0.9:5432", 0, true},
		{"/locks/fe3", "held", time.Minute, true},
		{"/tokens/fe3", "hvs.CAESIJ", time.Minute, true},
		{"/creds/fe3", "10.0.0.9:5432", time.Minute, true},
		{"/fe3", "10.0.0.3:80", time.Minute, true},
		{"/api/fe3", "10.0.0.3:80", 0, true},
		{"/api/v2/notes/fe3", "new disk", 0, true},
		{"/api/v2/files/fe3", "nginx.conf", 0, true},
		{"/api/v2/locks/fe3", "deploy by anna", time.Minute, true},
		{"/private/tokens/fe3", "eyJhbGci.eyJzdWIi.c2lnbmF0", time.Minute, true},
		{"/gateways/fe3", "10.0.0.5", time.Hour, true},
		{"/frontends/fe3", "10.0.0.3:80", 0, false},
		{"/api/v2/eu/fe3", "fe3.example", time.Minute, false},
		{"/api/v2/us/fe3", "fe3.example:80", 0, false},
		{"/private/fe3", "10.0.0.3:81", 0, false},
		{"/mail/fe3", "10.0.0.3", time.Minute, false},
		{"/news/fe3", "fe3.example:119", time.Minute, false},
		{"/cache/a", `{"addr":"10.0.0.3:82","instance_id":"fe3"}`, 0, false},
	}
	for _, k := range keys {
		if _, err := c.Set(t.Context(), k.key, k.value, client.SetOptions{TTL: k.ttl}); err != nil {
			t.Fatal(err)
		}
	}
	if status, body := askAs(t, "", "POST", n.URL()+"/v1/hosts/fe3/drain", "timeout=1s"); status != http.StatusOK {
		t.Fatal(status, body)
	}
	for _, k := range keys {
		if got := nodetest.Value(t, n, k.key); (got == k.value) != k.stays {
			t.Errorf("%s is %s, want it to stay: %v", k.key, got, k.stays)
		}
	}
}
