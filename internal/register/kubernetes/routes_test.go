package kubernetes

import (
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"rollcall/internal/base/faults"
	"rollcall/internal/model/dirs"
	"rollcall/internal/server/node"
	"rollcall/internal/server/node/nodetest"
	"rollcall/internal/test/routetest"
	"rollcall/internal/test/testenv"
	"rollcall/lbsync/lbtest"
	"rollcall/registry/client"
)

// An annotation creates its valid routes, and again after a loss of data. Services are not listed before a load balancer takes routes.
func TestRouteAnnotation(t *testing.T) {
	t.Parallel()
	testenv.Long(t)
	n, _ := nodetest.Run(t, node.Config{Name: "n1"})
	c := nodetest.NewClient(t, n.URL())
	_, port, _ := strings.Cut(lbtest.NewBackend(t, "pod", "127.0.0.2").Addr, ":")
	pods := newCluster(sliceOf("http="+port, "web-0=127.0.0.2"))
	var listings atomic.Int64
	api := func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/api/v1/namespaces/shop/services" {
			pods.serve(w, r)
			return
		}
		listings.Add(1)
		fmt.Fprint(w, `{"items":[{"metadata":{"name":"web","namespace":"shop","labels":{"rollcall.service":"frontends"},
			"annotations":{"rollcall.route":"shop.test, http://bad.test,api.test/v1"}}}]}`)
	}
	var set faults.Set
	log, logger := lbtest.NewLog(t)
	runSync(t, c, api, func(s *Sync) { s.Faults, s.Log = &set, logger })
	awaitHosts(t, c, "web-0.shop=127.0.0.2:"+port)
	if listings.Load() != 0 {
		t.Error("Services were listed without routes")
	}

	b := routetest.HAProxy(t, "lb1", n.URL(), `[{domains: [shop.test, api.test], services: [frontends], from_hosts: true}]`)
	b.Write(t, "lbsync.yaml", strings.NewReplacer("all: {prefix: /services/*", "frontends: {prefix: /frontends", "[all]", "[frontends]").Replace(b.YAML))
	nodetest.RunLbsync(t, b.LbsyncDir)
	b.Await(t, "shop.test/", "pod")
	b.Await(t, "api.test/v1", "pod")

	for _, dir := range []string{dirs.Routes, hooksDir} {
		if _, err := c.Delete(t.Context(), dir, client.DeleteOptions{Recursive: true}); err != nil {
			t.Fatal(err)
		}
	}
	lbtest.Eventually(t, time.Minute, "the route returns", func() bool { return len(log.Lines("route created", "route=shop.test")) == 2 })
	if got := fmt.Sprint(set.Lines(faults.Config)); !strings.Contains(got, `shop/web: invalid route "http://bad.test"`) || len(log.Lines("invalid route")) != 1 {
		t.Errorf("faults: %s", got)
	}
}
