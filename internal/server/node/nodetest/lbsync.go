package nodetest

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"rollcall/internal/lbsyncd"
	"rollcall/lbsync/lbtest"
)

// lbsyncYAML has lbsync keep a file from a template, for a balancer that takes everything.
const lbsyncYAML = `ENDPOINTS
listen: 127.0.0.1:0
report: none
services:
  frontends: {prefix: /frontends, port: 8080}
haproxy:
  - config: DIR/haproxy.cfg
    template: DIR/haproxy.tmpl
    services: [frontends]
    check: ["true", "{file}"]
    reload: ["true"]
`

// A LbsyncDir holds lbsync.yaml, the template and what becomes of them.
type LbsyncDir struct {
	Path string
	YAML string // what lbsync.yaml had at first
}

// NewLbsyncDir makes one. The endpoints are a line of lbsync.yaml, see [Endpoints], or empty for the node that runs lbsync.
func NewLbsyncDir(t *testing.T, endpoints string) *LbsyncDir {
	t.Helper()
	d := &LbsyncDir{Path: t.TempDir()}
	d.YAML = strings.NewReplacer("ENDPOINTS", endpoints, "DIR", d.Path).Replace(lbsyncYAML)
	d.Write(t, "lbsync.yaml", d.YAML)
	d.Write(t, "haproxy.tmpl", "# one\n{{range .Pools}}{{range .Servers}}# {{.Address}}\n{{end}}{{end}}")
	return d
}

// Endpoints is the line of lbsync.yaml that names a registry.
func Endpoints(url string) string { return "endpoints: [" + url + "]" }

// File returns the path of a file.
func (d *LbsyncDir) File(name string) string { return filepath.Join(d.Path, name) }

// Write writes a file.
func (d *LbsyncDir) Write(t *testing.T, name, text string) {
	t.Helper()
	if err := os.WriteFile(d.File(name), []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

// Has waits until a file holds a text.
func (d *LbsyncDir) Has(t *testing.T, name, text string) {
	t.Helper()
	lbtest.Eventually(t, 40*time.Second, name+" has "+text, func() bool {
		got, err := os.ReadFile(d.File(name))
		return err == nil && strings.Contains(string(got), text)
	})
}

// RunLbsync runs one until the test ends. Each call of the function it returns is one SIGHUP.
func RunLbsync(t *testing.T, d *LbsyncDir) (s *lbsyncd.Supervisor, log *lbtest.Log, reload func()) {
	t.Helper()
	log, logger := lbtest.NewLog(t)
	s, err := lbsyncd.New(t.Context(), lbsyncd.Options{Path: d.File("lbsync.yaml"), Version: "v1", Log: logger})
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	signals, done := make(chan os.Signal), make(chan error, 1)
	go func() { done <- s.Run(ctx, signals) }()
	t.Cleanup(func() {
		cancel()
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
	return s, log, func() { signals <- os.Interrupt }
}

// WantMetrics waits until lines are exposed.
func WantMetrics(t *testing.T, url string, lines ...string) {
	t.Helper()
	for _, line := range lines {
		lbtest.Eventually(t, 40*time.Second, line, func() bool {
			return strings.Contains(Answer(t, http.MethodGet, url+"/metrics", ""), line+"\n")
		})
	}
}

// StartRegistry returns the URL of a registry that answers every request with body. Nothing ever happens in it: who waits
// for a change waits for ever.
func StartRegistry(t *testing.T, status int, body string) string {
	t.Helper()
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Query().Get("wait") == "true" {
			<-r.Context().Done()
			return
		}
		w.Header().Set("X-Etcd-Index", "7")
		w.WriteHeader(status)
		fmt.Fprint(w, body)
	}))
	t.Cleanup(node.Close)
	return node.URL
}

// ListingOfTwo is the answer of a registry with two hosts and an entry that is no address.
const ListingOfTwo = `{"action":"get","node":{"key":"/frontends","dir":true,"nodes":[
	{"key":"/frontends/fe1","value":"10.0.1.1","modifiedIndex":5,"createdIndex":5},
	{"key":"/frontends/zone-a","dir":true,"nodes":[{"key":"/frontends/zone-a/fe2","value":"10.0.1.2:81","modifiedIndex":6,"createdIndex":6}]},
	{"key":"/frontends/fe3","value":"10.0.1.3\n server x","modifiedIndex":7,"createdIndex":7}]}}`
