package kubernetes

import (
	"net/http"
	"net/http/httputil"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"rollcall/internal/base/faults"
	"rollcall/internal/server/direct"
	"rollcall/internal/server/node/nodetest"
	"rollcall/registry/client"
)

// The fault of a Service that the token is not for ends with its label.
func TestForeignService(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newRegistry(t)
		own := sliceOf("web=80", "web-0=127.0.0.2")
		api := newCluster(own + "," + strings.NewReplacer("frontends", "db", "web", "sql").Replace(own))
		set := &faults.Set{}
		runSync(t, c, api.serve, func(s *Sync) {
			s.Services = []string{"frontends"}
			s.Faults = set
		})
		awaitHosts(t, c, "web-0.shop=127.0.0.2:80")
		synctest.Wait()
		if _, err := c.Get(t.Context(), "/db", client.GetOptions{}); !client.IsNotFound(err) {
			t.Errorf("/db: %v", err)
		}
		if got := faults.Summary(set.Lines(faults.Config)); !strings.Contains(got, "shop/sql (rollcall.service=db)") {
			t.Errorf("faults: %q", got)
		}
		api.put(own)
		time.Sleep(5 * time.Second)
		if got := set.Lines(faults.Config); len(got) > 0 {
			t.Errorf("faults: %q", got)
		}
	})
}

// A secure node serves a moment before it has published its CA.
func TestSyncStartsWithCluster(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		admin, transport := nodetest.InMemory(t)
		node := &httputil.ReverseProxy{Transport: transport, Rewrite: func(*httputil.ProxyRequest) {}}
		rules := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.Method == http.MethodPut && strings.HasPrefix(r.URL.Path, "/v2/keys/frontends/") {
				http.Error(w, `{"errorCode":110,"message":"refused"}`, http.StatusUnauthorized)
				return
			}
			node.ServeHTTP(w, r)
		})
		c, err := client.New([]string{nodetest.MemoryURL}, client.Options{Transport: &direct.Transport{Handler: rules}})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(c.Close)
		runSync(t, c, newCluster(sliceOf("web=80", "web-0=127.0.0.2")).serve)
		time.Sleep(3 * time.Second)
		nodetest.Set(t, admin, "/_access/ca", "pin")
		time.Sleep(30 * time.Second)
		if _, err := admin.Get(t.Context(), "/services/frontends/web-0.shop", client.GetOptions{}); err != nil {
			t.Error(err)
		}
	})
}
