package e2e

import (
	"strings"
	"testing"
	"time"

	"rollcall/internal/model/hoststate"
	"rollcall/internal/test/testsite"
	"rollcall/lbsync/lbtest"
	"rollcall/registry/client"
)

// The access rules and limits of a joined cluster let a host say why it is down.
func TestJoinedHostSaysWhyItIsDown(t *testing.T) {
	runsLight(t)
	s := startSite(t, testsite.Options{})
	h := s.addNamed(t, "fe1", "", "")
	for _, want := range []string{"", "HTTP status 503 Service Unavailable", ""} {
		isSick := want != ""
		h.SetUnready(isSick)
		lbtest.Eventually(t, time.Minute, "the cause is "+want, func() bool {
			resp, err := s.Client.Get(t.Context(), h.Key, client.GetOptions{})
			return err == nil && hoststate.FailedCheck(resp.Node.Value) == want && strings.Contains(resp.Node.Value, `"down"`) == isSick
		})
	}
}
