package snapshot_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"

	"rollcall/internal/fleet/snapshot"
	"rollcall/internal/model/reports"
	"rollcall/registry"
	"rollcall/registry/client"
	"rollcall/registry/httpapi"
)

// Each retired service leaves an empty directory of reports, which costs no request.
func TestPoolWithRetiredServices(t *testing.T) {
	t.Parallel()
	var requests atomic.Int32
	api := httpapi.New(registry.New(registry.Options{}), httpapi.Options{})
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { requests.Add(1); api.ServeHTTP(w, r) }))
	defer server.Close()
	c, err := client.New([]string{server.URL}, client.Options{})
	if err != nil {
		t.Fatal(err)
	}
	values := map[string]string{
		"/s/web/s": "10.0.0.1", "/_drain/s": "a machine with the name of a directory",
		"/_lbsync/s:web/lb1": reports.Report{Version: 1, Complete: true, Name: "lb1", Prefix: "/s/web"}.Text(),
	}
	for i := range 50 {
		values[fmt.Sprintf("/_lbsync/s:old%d/_hidden", i)] = ""
	}
	for key, value := range values {
		if _, err := c.Set(t.Context(), key, value, client.SetOptions{}); err != nil {
			t.Fatal(err)
		}
	}
	for dir, key := range map[string]string{"/s": "web/s", "/s/web": "s"} {
		requests.Store(0)
		_, hosts, err := snapshot.Source{Client: c, Reports: "/_lbsync"}.ReadPool(t.Context(), dir)
		if err != nil || len(hosts) != 1 || hosts[0].Name != key || !hosts[0].IsDrained || hosts[0].Traffic == "" || requests.Load() > 20 {
			t.Errorf("%s: %+v, %v, after %d requests", dir, hosts, err, requests.Load())
		}
	}
}
