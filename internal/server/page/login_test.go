package page_test

import (
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"rollcall/internal/model/reports"
	"rollcall/internal/security/access"
	"rollcall/internal/server/node"
	"rollcall/internal/server/node/nodetest"
	"rollcall/internal/server/page"
	"rollcall/registry"
	"rollcall/registry/client"
	"rollcall/registry/httpapi"
)

// restricted returns the API of a node with the page. Each of its tokens is the same as its name.
func restricted(t *testing.T, store *registry.Store) http.Handler {
	t.Helper()
	var tokens []string
	for _, name := range []string{"anna", "bob", "deploy", "nobody"} {
		tokens = append(tokens, fmt.Sprintf("%s: %x", name, sha256.Sum256([]byte(name))))
	}
	rules := "tokens: {" + strings.Join(tokens, ", ") + "}\n" + `rules:
  - {role: admin, token: anna}
  - {role: reader, token: bob}
  - {role: reader, token: deploy}
  - {role: host, token: deploy, keys: ["/web/*"]}
  - {role: host, token: deploy, keys: ["/_drain/web/*"]}
`
	file := filepath.Join(t.TempDir(), "rules.yaml")
	if err := os.WriteFile(file, []byte(rules), 0o600); err != nil {
		t.Fatal(err)
	}
	control, err := access.New(access.Options{Rules: file, Log: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	return httpapi.New(store, httpapi.Options{Access: control, Page: page.New(page.Options{
		Name: "n1", Version: "1.2.3", Store: store, Reports: "/_lbsync", Ready: func() error { return nil },
		Notes: func(registry.Key) []client.Note { return nil },
	})})
}

// browse returns what a browser gets that has logged in with a token, or not at all.
func browse(h http.Handler, token, url string) *httptest.ResponseRecorder {
	r := httptest.NewRequest(http.MethodGet, url, http.NoBody)
	r.Header.Set("Accept", "text/html,*/*;q=0.8")
	if token != "" {
		r.SetBasicAuth("anybody", token)
	}
	w := httptest.NewRecorder()
	h.ServeHTTP(w, r)
	return w
}

// Every page shows the version and who is logged in.
func TestSession(t *testing.T) {
	t.Parallel()
	store := registry.New(registry.Options{})
	h := restricted(t, store)
	set(t, store, "/web/fe1", "10.0.1.1:80", 0)
	for token, roles := range map[string]string{"anna": "admin", "bob": "reader", "deploy": "host, reader"} {
		want := "version 1.2.3 · logged in as token &#34;" + token + "&#34;, role " + roles + "</p>"
		for _, url := range []string{"/", "/ui/host?key=/web/fe1", "/ui/edit?key=/web/fe1", "/ui/change?do=remove&key=/web/fe1"} {
			if got := browse(h, token, url).Body.String(); !strings.Contains(got, want) {
				t.Errorf("%s lacks %q:\n%s", url, want, got)
			}
		}
	}
	n, _ := nodetest.Run(t, node.Config{Name: "n1"})
	if _, got := ask(t, http.MethodGet, n.URL()+"/ui", ""); !regexp.MustCompile(`version \S+ · no access rules`).MatchString(got) {
		t.Errorf("a node without rules:\n%s", got)
	}
}

// offer matches the links and buttons that lead to a change.
var offer = regexp.MustCompile(`<a href="(?:ui/)?(?:edit|change)\?[^>]*>([^<]*)|<button(?: name[^>]*)?>([^<]*)`)

func offersIn(html string) string {
	var all []string
	for _, found := range offer.FindAllStringSubmatch(html, -1) {
		all = append(all, found[1]+found[2])
	}
	return strings.Join(all, ", ")
}

// firstEvent returns what a stream sends to a browser that has just connected.
func firstEvent(h http.Handler, token, url string) string {
	r := httptest.NewRequest(http.MethodGet, url, http.NoBody)
	r.SetBasicAuth("", token)
	w := closingTab{httptest.NewRecorder()}
	h.ServeHTTP(w, r)
	return w.Body.String()
}

// A closingTab ends a stream after its first events.
type closingTab struct{ *httptest.ResponseRecorder }

func (closingTab) FlushError() error { return io.ErrClosedPipe }

// Pages and their streams offer each viewer only the changes that the rules allow, although viewers share what is rendered.
func TestOffers(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		store := registry.New(registry.Options{})
		go store.Run(t.Context())
		h := restricted(t, store)
		for key, value := range map[string]string{"/web/fe1": "10.0.1.1:80", "/web/fe2": "10.0.1.2:80", "/_drain/fe2": "{}", "/mail/m1": "10.0.2.1:25"} {
			set(t, store, key, value, 0)
		}
		set(t, store, "/web/expired", "10.0.1.3:80", time.Second)
		silent := reports.Absence{Name: "lb1", Config: "/etc/haproxy.cfg", Since: time.Now()}
		set(t, store, silent.Key("/_lbsync"), silent.Text(), 0)
		time.Sleep(time.Minute)
		for _, tt := range []struct{ url, stream, admin, deploy string }{
			{"/ui", "/ui/events", "Forget, Forget, Add a host, Add a host", "Add a host"},
			{"/ui/host?key=/web/fe1", "/ui/host/events?key=/web/fe1", "Drain, Edit, Remove, Drain the whole machine", "Drain, Edit, Remove"},
			{"/ui/host?key=/web/fe2", "/ui/host/events?key=/web/fe2", "Undrain, Edit, Remove", "Edit, Remove"},
			{"/ui/edit?service=/web", "", "Preview", "Preview"},
			{"/ui/edit?service=/mail", "", "Preview", ""},
			{"/ui/edit?key=/mail/m1", "", "Preview", ""},
			{"/ui/change?do=add&service=/mail&name=m2&addr=invalid+address", "", "Preview", ""},
		} {
			for token, want := range map[string]string{"anna": tt.admin, "deploy": tt.deploy, "bob": ""} {
				if got := offersIn(browse(h, token, tt.url).Body.String()); got != want {
					t.Errorf("%s offers %s %q, want %q", tt.url, token, got, want)
				}
				if tt.stream == "" {
					continue
				}
				if got := firstEvent(h, token, tt.stream); offersIn(got) != want || !strings.Contains(got, "hx-partial") {
					t.Errorf("%s sends %s %q, want the offers %q", tt.stream, token, got, want)
				}
			}
		}
		if got := browse(h, "bob", "/ui/edit?service=/web"); got.Code != http.StatusForbidden || !strings.Contains(got.Body.String(), "permission denied") {
			t.Errorf("a reader who opens a form gets %d %s", got.Code, got.Body)
		}
	})
}

// A browser without a valid token gets the login prompt and a page with instructions.
func TestLoginPage(t *testing.T) {
	t.Parallel()
	h := restricted(t, registry.New(registry.Options{}))
	for token, want := range map[string]string{"": "Login required", "mistyped": "Login failed", "nobody": "Login failed"} {
		for _, url := range []string{"/", "/ui", "/ui/host?key=/web/fe1"} {
			got := browse(h, token, url)
			header, body := got.Header(), got.Body.String()
			if got.Code != http.StatusUnauthorized || header.Get("WWW-Authenticate") != `Basic realm="rollcall"` ||
				!strings.HasPrefix(header.Get("Content-Type"), "text/html") {
				t.Errorf("%s with %q: %d %v", url, token, got.Code, header)
			}
			if !strings.Contains(body, "<h1>"+want) || !strings.Contains(body, "registry token create --role reader") || strings.Contains(body, "1.2.3") {
				t.Errorf("%s with %q:\n%s", url, token, body)
			}
		}
	}
}

// The login page's policy allows its own style only, and the cause is shown as text.
func TestLoginPageIsSafe(t *testing.T) {
	t.Parallel()
	w := httptest.NewRecorder()
	page.New(page.Options{}).ServeUnauthorized(w, httptest.NewRequest(http.MethodGet, "/", http.NoBody), errors.New("unknown issuer <b>"))
	_, style, _ := strings.Cut(w.Body.String(), "<style>")
	style, _, _ = strings.Cut(style, "</style>")
	hash := sha256.Sum256([]byte(style))
	want := "default-src 'none'; style-src 'sha256-" + base64.StdEncoding.EncodeToString(hash[:]) + "';"
	if got := w.Header().Get("Content-Security-Policy"); !strings.HasPrefix(got, want) || !strings.Contains(w.Body.String(), "unknown issuer &lt;b&gt;") {
		t.Errorf("policy %q, want %q, for:\n%s", got, want, w.Body)
	}
}

// Programs get etcd's JSON error on every route, and so do browsers outside the page.
func TestUnauthorizedAPIClients(t *testing.T) {
	t.Parallel()
	h := restricted(t, registry.New(registry.Options{}))
	for i, got := range []*httptest.ResponseRecorder{get(t, h, "/"), get(t, h, "/ui"), browse(h, "", "/v2/keys/web"), browse(h, "mistyped", "/v2/members")} {
		if got.Code != http.StatusUnauthorized || !strings.Contains(got.Body.String(), `"errorCode":110`) {
			t.Errorf("request %d: %d %s", i, got.Code, got.Body)
		}
	}
}
