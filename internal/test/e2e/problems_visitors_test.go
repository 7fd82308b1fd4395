package e2e

import (
	"net/http"
	"os"
	"strings"
	"sync/atomic"
	"testing"

	"rollcall/internal/test/testsite"
	"rollcall/lbsync/lbtest"
)

// shopVisitors are the only clients that send POSTs.
type shopVisitors struct {
	*lbtest.Load
	balancer      *testsite.Balancer
	answeredPosts atomic.Int64
	reloadsBefore int
}

// toShop sends all requests to the route's name.
type toShop struct {
	http.RoundTripper
	visitors *shopVisitors
}

func (to toShop) RoundTrip(r *http.Request) (*http.Response, error) {
	r = r.Clone(r.Context())
	r.Host = shopRoute
	resp, err := to.RoundTripper.RoundTrip(r)
	if err == nil && r.Method == http.MethodPost {
		to.visitors.answeredPosts.Add(1)
	}
	return resp, err
}

// startShopVisitors sends requests to the route until the end of the test.
func startShopVisitors(t *testing.T, b *testsite.Balancer) *shopVisitors {
	t.Helper()
	v := &shopVisitors{balancer: b, reloadsBefore: reloadsOf(t, "http://"+b.Status)}
	v.Load = lbtest.StartLoad(t, b.Port, 15, traceKept, func(c *http.Client) { c.Transport = toShop{c.Transport, v} })
	return v
}

// wantAllAnswered stops the visitors. No request may fail, except that an nginx without keepalive_min_timeout may close a connection
// under a POST that it has not passed to a host.
func (v *shopVisitors) wantAllAnswered(t *testing.T, hosts ...*host) {
	t.Helper()
	failed := v.Stop()
	conf, err := os.ReadFile(v.balancer.Path(testsite.NginxFile))
	if err == nil && !strings.Contains(string(conf), "keepalive_min_timeout") {
		failed = withoutReloadLosses(t, failed, reloadsOf(t, "http://"+v.balancer.Status)-v.reloadsBefore)
	}
	if len(failed) > 0 || v.Done() == 0 {
		t.Errorf("%d of %d requests have failed: %v", len(failed), v.Done(), failed)
	}
	var arrived int64
	for _, h := range hosts {
		arrived += h.Posts.Load()
	}
	if answered := v.answeredPosts.Load(); arrived != answered || answered == 0 {
		t.Errorf("the hosts have counted %d POSTs, and the visitors have %d answers", arrived, answered)
	}
}
