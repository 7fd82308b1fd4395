package enroll

import (
	"testing"
	"time"

	"rollcall/internal/model/pki"
)

// Only the first load balancer and an administrator decide whom later ones believe.
func TestRealIPOfTheCluster(t *testing.T) {
	const cloud, other = "proxy-protocol=10.0.9.0/24", "X-Real-IP=192.0.2.0/24"
	for first, want := range map[string]string{cloud: cloud, "": "", "none": "", "invalid": "", "X-Real-IP=0.0.0.0/0": ""} {
		n := newTestNode(t, newCA())
		token := n.token(pki.Balancer, true)
		join := func(name, realIP string, isDryRun bool) string {
			req := request(token, name, "web")
			req.RealIP = realIP
			req.DryRun = isDryRun
			return must(n.join(req, someAddress, time.Now())).RealIP
		}
		join("trial", other, true)
		for i, got := range []string{join("first", first, false), join("second", other, false), join("third", "", true)} {
			if got != want {
				t.Errorf("after a first one with %q, join %d gets %q", first, i+1, got)
			}
		}
		must("", n.ledger.put(RealIPKey, other, 0))
		if got := join("fourth", cloud, false); got != other {
			t.Errorf("after an administrator's change, a join gets %q", got)
		}
	}
}
