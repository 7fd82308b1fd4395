package page_test

import (
	"crypto/sha256"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"rollcall/internal/model/drain"
	"rollcall/internal/server/node"
	"rollcall/internal/server/node/nodetest"
	"rollcall/registry/client"
)

// rules make the token "admin-token" one of an administrator, and "reader-token" one of a reader.
func rules(t *testing.T) string {
	t.Helper()
	text := fmt.Sprintf("tokens: {admin: %x, reader: %x}\nrules:\n  - {role: admin, token: admin}\n  - {role: reader, token: reader}\n",
		sha256.Sum256([]byte("admin-token")), sha256.Sum256([]byte("reader-token")))
	file := filepath.Join(t.TempDir(), "rules.yaml")
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return file
}

// ask sends a request with headers, written as "Name: value", and returns the status and the body.
func ask(t *testing.T, method, url, form string, headers ...string) (*http.Response, string) {
	t.Helper()
	r, err := http.NewRequestWithContext(t.Context(), method, url, strings.NewReader(form))
	if err != nil {
		t.Fatal(err)
	}
	r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	for _, h := range headers {
		name, value, _ := strings.Cut(h, ": ")
		if r.Header.Set(name, value); name == "Host" {
			r.Host = value
		}
	}
	resp, err := http.DefaultTransport.RoundTrip(r) // It follows no redirect.
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	return resp, string(body)
}

const html = "Accept: text/html,*/*;q=0.8"

// Browsers run nothing that stands in the page, and load nothing from elsewhere. Programs get at / what they always got.
func TestPolicy(t *testing.T) {
	t.Parallel()
	n, _ := nodetest.Run(t, node.Config{Name: "n1"})
	nodetest.Set(t, nodetest.NewClient(t, n.URL()), "/frontends/fe1", "10.0.1.1:80")
	for _, path := range []string{"/", "/ui", "/ui/host?key=/frontends/fe1"} {
		resp, body := ask(t, http.MethodGet, n.URL()+path, "", html)
		const want = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; form-action 'self'; base-uri 'none'; frame-ancestors 'none'"
		if got := resp.Header.Get("Content-Security-Policy"); resp.StatusCode != http.StatusOK || got != want {
			t.Errorf("%s: %d, policy %q", path, resp.StatusCode, got)
		}
		if found := regexp.MustCompile(`<script>|<style| (style|on\w+|hx-on[^=]*)=|javascript:|//[a-z]`).FindString(body); found != "" {
			t.Errorf("%s has %q", path, found)
		}
	}
	if resp, body := ask(t, http.MethodGet, n.URL()+"/", "", "Accept: */*"); resp.StatusCode != http.StatusNotFound || body != "404 page not found\n" {
		t.Errorf("curl gets %d %q", resp.StatusCode, body)
	}
	if resp, _ := ask(t, http.MethodGet, n.URL()+"/", "", html, "Accept-Encoding: gzip, deflate", "Host: evil.example"); resp.StatusCode != http.StatusMisdirectedRequest {
		t.Errorf("a page of evil.example that leads here gets %d", resp.StatusCode)
	}
}

// Who may read sees the page, without secrets. Who may write the drain key of a host can drain it there, and no page of others can.
func TestRules(t *testing.T) {
	t.Parallel()
	n, _ := nodetest.Run(t, node.Config{Name: "n1", Access: rules(t), SecretPrefix: []string{"/creds"}, CORS: []string{"*"}})
	c, err := client.New([]string{n.URL()}, client.Options{Token: func() (string, error) { return "admin-token", nil }})
	if err != nil {
		t.Fatal(err)
	}
	nodetest.Set(t, c, "/frontends/fe1", "10.0.1.1:80")
	nodetest.Set(t, c, "/creds/db", "10.0.9.9:5432")
	const admin, reader = "Authorization: Bearer admin-token", "Authorization: Bearer reader-token"
	for _, tt := range []struct {
		method, path string
		headers      []string
		code         int
		has          string // the body; without it what begins with "no "
	}{
		{"GET", "/ui", []string{html}, 401, "Login required"},
		{"GET", "/ui/events", nil, 401, "user authentication"},
		{"GET", "/ui", []string{reader}, 200, "fe1"},
		{"GET", "/ui", []string{admin}, 200, "no creds"},
		{"GET", "/ui/host?key=/creds/db", []string{admin}, 404, "no 10.0.9.9"},
		{"GET", "/ui/host?key=/frontends/fe1", []string{reader}, 200, "no <form"},
		{"GET", "/ui/host?key=/frontends/fe1", []string{admin}, 200, "<form"},
		{"GET", "/ui/host?key=/frontends/fe1&do=drain", []string{admin}, 200, "no drained"},
		{"POST", "/ui/host", []string{reader}, 403, "the role admin"},
		{"POST", "/ui/host", []string{admin, "Sec-Fetch-Site: cross-site"}, 403, "no <form"},
		{"POST", "/ui/host", []string{admin, "Origin: http://evil.example"}, 403, "no <form"},
		{"GET", "/ui/host?key=/frontends/fe1", []string{admin}, 200, "no drained"},
		{"POST", "/ui/host", []string{admin, "Sec-Fetch-Site: same-origin"}, 303, ""},
		{"GET", "/ui/host?key=/frontends/fe1", []string{reader}, 200, "drained by token &#34;admin&#34; (new disk)"},
	} {
		form := ""
		if tt.method == "POST" {
			form = "key=/frontends/fe1&do=drain&reason=new+disk"
		}
		resp, body := ask(t, tt.method, n.URL()+tt.path, form, tt.headers...)
		text, unwanted := strings.CutPrefix(tt.has, "no ")
		if resp.StatusCode != tt.code || strings.Contains(body, text) == unwanted {
			t.Errorf("%s %s by %q: %d, want %d with %q:\n%s", tt.method, tt.path, tt.headers, resp.StatusCode, tt.code, tt.has, body)
		}
	}
	if _, err := c.Get(t.Context(), drain.Key("/frontends/fe1"), client.GetOptions{}); err != nil {
		t.Error(err)
	}
	ask(t, http.MethodPost, n.URL()+"/ui/host", "key=/frontends/fe1&do=undrain", admin)
	if _, err := c.Get(t.Context(), drain.Key("/frontends/fe1"), client.GetOptions{}); !client.IsNotFound(err) {
		t.Errorf("undrained: %v", err)
	}
	nodetest.Set(t, c, drain.Key("fe1"), "{}")
	ask(t, http.MethodPost, n.URL()+"/ui/host", "key=/frontends/fe1&do=undrain", admin)
	if _, err := c.Get(t.Context(), drain.Key("fe1"), client.GetOptions{}); err != nil {
		t.Errorf("a second click has undrained the whole machine: %v", err)
	}
}
