package e2e

import (
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"rollcall/internal/fleet/hoststate"
	"rollcall/internal/test/testsite"
	"rollcall/lbsync/lbtest"
	"rollcall/registry/client"
)

// The access rules and limits of a joined cluster let a host say why it is down.
func TestJoinedHostSaysWhyItIsDown(t *testing.T) {
	runsLight(t)
	var sick atomic.Bool
	address := lbtest.Serve(t, "127.0.0.1:0", func(w http.ResponseWriter, _ *http.Request) {
		if sick.Load() {
			http.Error(w, "secret", http.StatusServiceUnavailable)
		}
	})
	s := startSite(t, testsite.Options{})
	h, err := s.JoinHost(t.Context(), testsite.HostOptions{Name: "fe1", Address: address, Check: "/health"})
	must(t, err)
	must(t, h.Agent.Start())
	for _, want := range []string{"", "HTTP status 503 Service Unavailable", ""} {
		sick.Store(want != "")
		lbtest.Eventually(t, time.Minute, "the cause is "+want, func() bool {
			resp, err := s.Client.Get(t.Context(), h.Key, client.GetOptions{})
			return err == nil && hoststate.FailedCheck(resp.Node.Value) == want && strings.Contains(resp.Node.Value, `"down"`) == sick.Load()
		})
	}
}
