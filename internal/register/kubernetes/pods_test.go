package kubernetes

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"rollcall/lbsync/lbtest"
)

// Only a pod of this Deployment, namespace and cluster that the API misses has ended.
func TestPodsEnded(t *testing.T) {
	t.Parallel()
	addr := lbtest.Serve(t, "127.0.0.1:0", func(w http.ResponseWriter, r *http.Request) {
		status := func(code int, reason, kind, name string) {
			w.WriteHeader(code)
			fmt.Fprintf(w, `{"kind":"Status","status":"Failure","reason":%q,"details":{"name":%q,"kind":%q},"code":%d}`, reason, name, kind, code)
		}
		switch name := strings.TrimPrefix(r.URL.Path, "/api/v1/namespaces/edge/pods/"); name {
		case "lb-terminating":
			fmt.Fprint(w, `{"metadata":{"deletionTimestamp":"2020-01-01T00:00:00Z"},"status":{"phase":"Unknown"}}`)
		case "lb-proxy":
			http.NotFound(w, r)
		case "lb-forbidden":
			status(http.StatusForbidden, "Forbidden", "pods", name)
		default:
			status(http.StatusNotFound, "NotFound", "pods", name)
		}
	})
	pods := Pods{&API{"http://" + addr, http.DefaultClient, func() (string, error) { return "t", nil }}, "edge", "lb", ".edge.c1"}
	for id, want := range map[string]string{
		"lb-deleted.edge.c1": "ended", "lb-terminating.edge.c1": "", "lb-proxy.edge.c1": "error", "lb-forbidden.edge.c1": "error",
		"lb-deleted.edge.c2": "", "lb-deleted.shop.c1": "", "other-deleted.edge.c1": "", "lb-deleted": "",
	} {
		ended, err := pods.Ended(t.Context(), []string{id})
		if (len(ended) == 1) != (want == "ended") || (err != nil) != (want == "error") {
			t.Errorf("%s: %q, %v, want %q", id, ended, err, want)
		}
	}
}
