package lbsyncd_test

import (
	"context"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"rollcall/internal/lbsyncd"
	"rollcall/internal/model/route"
	"rollcall/internal/server/node"
	"rollcall/internal/server/node/nodetest"
	"rollcall/internal/test/routetest"
	"rollcall/lbsync/lbtest"
	"rollcall/registry/client"
)

// An edge is a real load balancer with the named service web and /services/*. Its lbsync can be stopped and started.
type edge struct {
	*routetest.Balancer
	url    string
	client *client.Client
	log    *lbtest.Log
	lbsync *lbsyncd.Supervisor
	stop   func()
}

func newEdge(t *testing.T, kind string) *edge {
	t.Helper()
	n, _ := nodetest.Run(t, node.Config{})
	s := &edge{Balancer: routetest.Kinds[kind](t, "lb1", n.URL(), routetest.AllowAll), url: n.URL(), client: nodetest.NewClient(t, n.URL())}
	s.edit("services:\n", "timing: {quiet: 10ms, max_delay: 50ms}\nservices:\n  web: {prefix: /services/web}\n", "[all]", "[web, all]")
	return s
}

// edit replaces pairs of texts in lbsync.yaml, for the next start.
func (s *edge) edit(pairs ...string) { s.YAML = strings.NewReplacer(pairs...).Replace(s.YAML) }

// start runs lbsync with a registry.
func (s *edge) start(t *testing.T, endpoint string) {
	t.Helper()
	s.Write(t, "lbsync.yaml", strings.Replace(s.YAML, s.url, endpoint, 1))
	log, logger := lbtest.NewLog(t)
	supervisor, err := lbsyncd.New(t.Context(), lbsyncd.Options{Path: s.File("lbsync.yaml"), Log: logger})
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan struct{})
	go func() {
		defer close(done)
		if err := supervisor.Run(ctx, nil); err != nil {
			t.Error(err)
		}
	}()
	s.log, s.lbsync, s.stop = log, supervisor, func() { cancel(); <-done }
	t.Cleanup(s.stop)
}

// publish adds a service with one host and the route SERVICE.test, and waits until it answers and is in the file.
func (s *edge) publish(t *testing.T, service string) *lbtest.Backend {
	t.Helper()
	host := routetest.AddHost(t, s.client, service, "one")
	routetest.Set(t, s.client, route.Name(service+".test"), service)
	s.Await(t, service+".test/", service)
	lbtest.Eventually(t, 30*time.Second, "the file has "+service, func() bool { return s.has(host.Addr) })
	return host
}

// has reports whether lbsync's file has a text.
func (s *edge) has(text string) bool {
	file, _ := os.ReadFile(s.File(map[string]string{"haproxy": "pools.cfg", "nginx": "conf.d/pools.conf"}[s.Kind]))
	return strings.Contains(string(file), text)
}

// remove deletes the files and directories that match patterns.
func (s *edge) remove(t *testing.T, patterns ...string) {
	t.Helper()
	for _, pattern := range patterns {
		paths, _ := filepath.Glob(s.File(pattern))
		for _, path := range paths {
			if err := os.RemoveAll(path); err != nil {
				t.Fatal(err)
			}
		}
	}
}

// slowWildcard returns a registry that never answers for /services as a whole.
func slowWildcard(t *testing.T, registry string) string {
	t.Helper()
	to, err := url.Parse(registry)
	if err != nil {
		t.Fatal(err)
	}
	proxy := httputil.NewSingleHostReverseProxy(to)
	proxy.ErrorHandler = func(http.ResponseWriter, *http.Request, error) {}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/v2/keys/services" {
			<-r.Context().Done()
			return
		}
		proxy.ServeHTTP(w, r)
	}))
	t.Cleanup(server.Close)
	return server.URL
}

// survives restarts lbsync with each registry, after prepare has changed its state. The host of shop must answer all the time.
func (s *edge) survives(t *testing.T, shop *lbtest.Backend, state string, prepare func(), registries map[string]string) {
	t.Helper()
	for name, endpoint := range registries {
		s.stop()
		prepare()
		s.start(t, endpoint)
		began := time.Now()
		for end := began.Add(600 * time.Millisecond); time.Now().Before(end); time.Sleep(40 * time.Millisecond) {
			if name == "down" && !s.log.Has("waiting for the registry") && time.Since(began) < 10*time.Second {
				end = time.Now().Add(600 * time.Millisecond) // Saved pools are used only after a failure.
			}
			if got := s.Get(t.Context(), "shop.test/"); got != "shop" || !s.has(shop.Addr) {
				t.Fatalf("%s, registry %s: shop answers %q, and is in the file: %v", state, name, got, s.has(shop.Addr))
			}
		}
	}
}

func TestRestartKeepsWildcardServices(t *testing.T) {
	t.Parallel()
	for kind := range routetest.Kinds {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			s := newEdge(t, kind)
			empty, _ := nodetest.Run(t, node.Config{})
			registries := map[string]string{"down": "http://" + nodetest.FreeAddress(t), "slow": slowWildcard(t, s.url), "empty": empty.URL()}
			names := []string{".*-services", "conf.d/.*-services"}
			s.start(t, s.url)
			s.publish(t, "web")
			s.publish(t, "shop")
			s.stop()
			backup := filepath.Join(t.TempDir(), "state")
			if err := os.CopyFS(backup, os.DirFS(s.File("state"))); err != nil {
				t.Fatal(err)
			}
			s.start(t, s.url)
			shop := s.publish(t, "shop") // At another address.

			s.survives(t, shop, "lost state_dir", func() { s.remove(t, append(names, "state")...) }, registries)
			s.survives(t, shop, "outdated state_dir", func() {
				s.remove(t, append(names, "state")...)
				if err := os.CopyFS(s.File("state"), os.DirFS(backup)); err != nil {
					t.Fatal(err)
				}
			}, map[string]string{"down": registries["down"], "slow": registries["slow"]})

			s.stop()
			s.edit("state_dir:", "#")
			s.start(t, s.url)
			s.publish(t, "api")
			s.survives(t, shop, "no state_dir, and no names as of an earlier version", func() { s.remove(t, names...) }, registries)
		})
	}
}

// What lbsync.yaml no longer has loses its backend at a restart, and does not return as a directory.
func TestRestartDropsRemovedServices(t *testing.T) {
	t.Parallel()
	s := newEdge(t, "haproxy")
	s.edit("state_dir:", "#", "services:\n", "services:\n  db: {prefix: /db}\n", "[web, all]", "[web, db, all]")
	s.start(t, s.url)
	s.publish(t, "web")
	s.publish(t, "shop")
	for _, step := range []struct{ line, listed, gone, stays string }{
		{"  db: {", " db,", "backend db", "backend shop"},
		{"  all: {", ", all", "backend shop", "backend web"},
	} {
		s.stop()
		s.edit(step.line, "#", step.listed, "")
		s.start(t, "http://"+nodetest.FreeAddress(t))
		lbtest.Eventually(t, 30*time.Second, step.gone+" is gone", func() bool { return !s.has(step.gone) && s.has(step.stays) })
	}
}
