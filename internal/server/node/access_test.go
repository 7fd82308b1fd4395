package node_test

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"

	"rollcall/internal/security/tlsfiles/tlstest"
	"rollcall/internal/server/node"
	"rollcall/internal/server/node/nodetest"
	"rollcall/internal/test/testenv"
)

func hashOf(token string) string {
	sum := sha256.Sum256([]byte(token))
	return hex.EncodeToString(sum[:])
}

// rulesFile writes rules for tokens whose names are their texts: host fe*, reader prom, admin ops.
func rulesFile(t *testing.T, more string) string {
	t.Helper()
	text := fmt.Sprintf("tokens: {fe1: %q, fe2: %q, prom: %q, ops: %q}\n", hashOf("fe1"), hashOf("fe2"), hashOf("prom"), hashOf("ops")) + `
rules:
  - {role: host, token: fe*, keys: ["/frontends/{instance}"]}
  - {role: reader, token: prom}
  - {role: admin, token: ops}
` + more
	path := filepath.Join(t.TempDir(), "access.yaml")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// askAs sends a request with a token as the password of Basic, as old clients do.
func askAs(t *testing.T, token, method, url, form string) (status int, body string) {
	t.Helper()
	r, err := http.NewRequestWithContext(t.Context(), method, url, strings.NewReader(form))
	if err != nil {
		t.Fatal(err)
	}
	r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	if token != "" {
		r.SetBasicAuth("any", token)
	}
	resp, err := http.DefaultClient.Do(r)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	return resp.StatusCode, string(text)
}

// A node with rules shows names of keys on /metrics, and hosts to Prometheus, only to those who may read. It writes down who changes
// what, without secrets.
func TestAccess(t *testing.T) {
	t.Parallel()
	audit := filepath.Join(t.TempDir(), "audit.log")
	n, stop := nodetest.Run(t, node.Config{Name: "dot", Access: rulesFile(t, ""), AuditLog: audit, SecretPrefix: []string{"/creds", "/password", "/app/key"}})
	for _, c := range []struct {
		token, method, path, form string
		status                    int
		has, hasNot               string
	}{
		{"fe1", "PUT", "/v2/keys/frontends/fe1", "value=10.0.0.1:80&ttl=60", 201, "", ""},
		{"fe1", "PUT", "/v2/keys/frontends/fe2", "value=10.0.0.1:80&ttl=60", 401, `"errorCode":110`, ""},
		{"ops", "PUT", "/v2/keys/creds/db", "value=10.9.9.9:80", 201, "", ""},
		{"prom", "GET", "/v2/keys/", "", 200, "/creds", "10.9.9.9"},
		{"ops", "PUT", "/v2/keys/password", "value=10.9.9.8:80", 201, "", ""},
		{"prom", "GET", "/v2/keys/", "", 200, "/frontends", "10.9.9.8"},
		{"ops", "GET", "/v2/keys/", "", 200, "10.9.9.8", ""},
		{"ops", "PUT", "/v2/keys/app/key", "value=10.9.9.7:80", 201, "", ""},
		{"prom", "GET", "/v2/keys/app", "", 401, "secrets: true", "10.9.9.7"},
		{"prom", "GET", "/v2/keys/?recursive=true", "", 200, "/app", "10.9.9."},
		{"", "GET", "/metrics", "", 200, "rollcall_access_refused_requests_total", "/frontends"},
		{"wrong", "GET", "/metrics", "", 200, "rollcall_access_refused_requests_total", "/frontends"},
		{"prom", "GET", "/metrics", "", 200, `prefix="/frontends"`, "10.9.9.9"},
		{"", "GET", "/v1/sd/prometheus?prefix=/frontends", "", 401, "", ""},
		{"prom", "GET", "/v1/sd/prometheus?prefix=/frontends", "", 200, "10.0.0.1:80", ""},
		{"prom", "GET", "/v1/sd/prometheus?prefix=/creds", "", 401, "", "10.9.9.9"},
		{"prom", "GET", "/v1/sd/prometheus?prefix=/", "", 200, "10.0.0.1:80", "10.9.9."},
		{"", "GET", "/readyz?verbose", "", 200, "ok", ""},
	} {
		status, body := askAs(t, c.token, c.method, n.URL()+c.path, c.form)
		if status != c.status || !strings.Contains(body, c.has) || c.hasNot != "" && strings.Contains(body, c.hasNot) {
			t.Errorf("%s: %s %s: %d %.300s", c.token, c.method, c.path, status, body)
		}
	}
	nodetest.WantSoon(t, stop)
	text, err := os.ReadFile(audit)
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for line := range strings.Lines(string(text)) {
		var l struct{ Caller, From, Action, Key, Value string }
		if err := json.Unmarshal([]byte(line), &l); err != nil {
			t.Fatal(err)
		}
		got = append(got, fmt.Sprint(l))
	}
	want := `{token "fe1" 127.0.0.1 set /frontends/fe1 10.0.0.1:80},{token "ops" 127.0.0.1 set /creds/db },{token "ops" 127.0.0.1 set /password }` +
		`,{token "ops" 127.0.0.1 set /app/key }`
	if strings.Join(got, ",") != want {
		t.Errorf("the audit log has\n%s", text)
	}
}

// With rules a client certificate is one credential of several: without it a token will do.
func TestAccessByCertificate(t *testing.T) {
	t.Parallel()
	ca := tlstest.NewCA(t, "a")
	d := tlstest.NewDir(t)
	cfg := node.Config{Name: "dot", TLS: nodetest.TLS(t, d, ca.Issue(t, tlstest.Cert{}))}
	cfg.TLS.ClientCA = d.Write(t, "clients.pem", ca.PEM)
	cfg.Access = rulesFile(t, `  - {role: host, certificate: "{instance}.example", keys: ["/frontends/{instance}"]}`+"\n")
	n, _ := nodetest.Run(t, cfg)
	fe1 := tlstest.NewClient(t, ca, ca.Issue(t, tlstest.Cert{Client: true, Name: "fe1.example"}))
	nobody := tlstest.NewClient(t, ca)
	stranger := tlstest.NewClient(t, ca, tlstest.NewCA(t, "b").Issue(t, tlstest.Cert{Client: true, Name: "fe1.example"}))
	for _, c := range []struct {
		client *tlstest.Client
		key    string
		status int
		text   string
	}{
		{fe1, "fe1", 201, ""},
		{fe1, "fe2", 401, `certificate \"fe1.example\" has the role host`},
		{nobody, "fe1", 401, "authentication required"},
		{stranger, "fe1", 401, "unknown authority"},
	} {
		status, body, err := c.client.Ask(t, "PUT", n.URL()+"/v2/keys/frontends/"+c.key, "value=1")
		if err != nil || status != c.status || !strings.Contains(body, c.text) {
			t.Errorf("%s: %d %s, %v, want %d %s", c.key, status, body, err, c.status, c.text)
		}
	}
}

// The rules are those of the node that is asked: what it took the others have, whatever their own rules say.
func TestNodesWithDifferentRules(t *testing.T) {
	t.Parallel()
	strict := nodetest.Joining("dot")
	strict.Access = rulesFile(t, "")
	first, _ := nodetest.Run(t, strict)
	second, _ := nodetest.Run(t, nodetest.Joining("dash", first))
	lax := nodetest.Joining("dish", first)
	lax.Access = rulesFile(t, `  - {role: host, token: fe1, keys: ["/frontends/*"]}`+"\n")
	third, _ := nodetest.Run(t, lax)
	for _, n := range []*node.Node{first, second, third} {
		nodetest.WaitReady(t, n)
	}
	for i, n := range []*node.Node{first, second, third} {
		key := fmt.Sprintf("/frontends/x%d", i)
		status, body := askAs(t, "fe1", "PUT", n.URL()+"/v2/keys"+key, "value=1&ttl=60")
		if want := []int{401, 201, 201}[i]; status != want {
			t.Errorf("%s: %d %s, want %d", n.Name(), status, body, want)
		}
		if status == 201 {
			nodetest.Eventually(t, "true", func() string {
				_, body := askAs(t, "prom", "GET", first.URL()+"/v2/keys"+key, "")
				return strconv.FormatBool(strings.Contains(body, `"value":"1"`))
			})
		}
	}
}

// A thousand bad logins beside them do not keep hosts from their heartbeats.
func TestBadLogins(t *testing.T) {
	t.Parallel()
	testenv.Long(t)
	n, _ := nodetest.Run(t, node.Config{Name: "dot", Access: rulesFile(t, "")})
	var group sync.WaitGroup
	for worker := range 10 {
		group.Go(func() {
			for i := range 100 {
				if status, body := askAs(t, fmt.Sprintf("guess-%d-%d", worker, i), "PUT", n.URL()+"/v2/keys/frontends/fe1", "value=2"); status != 401 {
					t.Errorf("a bad login: %d %s", status, body)
				}
			}
		})
	}
	for range 100 {
		if status, body := askAs(t, "fe1", "PUT", n.URL()+"/v2/keys/frontends/fe1", "value=1&ttl=5"); status >= 300 {
			t.Errorf("a heartbeat: %d %s", status, body)
		}
	}
	group.Wait()
}

// A node that others can reach and that protects nothing says so once.
func TestWarningOfAnOpenPort(t *testing.T) {
	t.Parallel()
	const warning = "anyone who can reach this port has full write access"
	for listen, c := range map[string]struct {
		access string
		want   int
	}{
		"0.0.0.0:0":   {"", 1},
		"127.0.0.1:0": {"", 0},
		"[::]:0":      {rulesFile(t, ""), 0},
	} {
		log := new(strings.Builder)
		cfg := node.DefaultConfig()
		cfg.Name, cfg.Listen, cfg.Access = "dot", listen, c.access
		if _, err := node.New(t.Context(), cfg, "test", slog.New(slog.NewTextHandler(log, nil))); err != nil {
			t.Fatal(err)
		}
		if got := strings.Count(log.String(), warning); got != c.want {
			t.Errorf("%s: %d warnings\n%s", listen, got, log)
		}
	}
}

// A pattern that matches a secret gives no access to it without secrets: true.
func TestWritingSecrets(t *testing.T) {
	t.Parallel()
	const secret = "/v2/keys/app/creds/db"
	rules := rulesFile(t, `  - {role: host, token: fe*, keys: ["/*", "/*/*", "/*/*/*"]}
  - {role: reader, token: fe2, secrets: true}
`)
	for _, noFastPath := range []bool{false, true} {
		n, _ := nodetest.Run(t, node.Config{Name: "dot", Access: rules, SecretPrefix: []string{"/app/creds", "/later/creds", "/password"}, NoFastPath: noFastPath})
		want := func(status int, token, method, path, form string) {
			t.Helper()
			got, body := askAs(t, token, method, n.URL()+path, form)
			if got != status || token == "fe1" && strings.Contains(body, "hunter2") {
				t.Errorf("%s: %s %s %s: %d %s, want %d", token, method, path, form, got, body, status)
			}
		}
		want(201, "fe2", "PUT", secret, "value=hunter2&ttl=600")
		for _, r := range []struct{ method, path, form string }{
			{"PUT", "/v1/heartbeats", "ttl=600&/frontends/fe1=x&/app/creds/db=hunter2"},
			{"GET", "/v2/keys/app?recursive=true", ""},
			{"GET", "/v2/keys/app?recursive=true&wait=true&waitIndex=1", ""},
			{"PUT", secret, "value=x&prevValue=y"},
			{"PUT", secret, "value=x&prevIndex=1"},
			{"PUT", secret, "refresh=true&ttl=60"},
			{"DELETE", secret + "?prevValue=y", ""},
			{"PUT", secret, "value=x"},
			{"POST", secret + "?_method=PUT", "value=x"},
			{"DELETE", secret, ""},
			{"POST", "/v2/keys/app/creds", "value=x"},
			{"PUT", "/v2/keys/password", "value=x"},
			{"PUT", "/v2/keys/later", "value=x"}, // A file there would leave no room for the secrets.
			{"PUT", "/v2/keys/app", "prevExist=true&ttl=1"},
			{"PUT", "/v2/keys/app", "prevExist=true&ttl=1&dir=true&refresh=true"},
			{"DELETE", "/v2/keys/app?recursive=true", ""},
		} {
			want(401, "fe1", r.method, r.path, r.form)
		}
		want(201, "fe1", "PUT", "/v2/keys/app/creds2", "value=x")
		want(201, "fe1", "POST", "/v2/keys/app", "value=x")
		want(200, "fe2", "DELETE", secret+"?prevValue=hunter2", "")
	}
}
