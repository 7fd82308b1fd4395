package enroll

import (
	"testing"
	"time"

	"rollcall/internal/model/pki"
	"rollcall/registry"
)

func TestIsHostEntry(t *testing.T) {
	t.Parallel()
	n := newTestNode(t, newCA())
	token := n.token(pki.Host, true, "web")
	n.joins(request(token, "vm4.example", "web"))
	n.joins(request(token, "revoked.example", "web"))
	must(n.admin.RevokeMachine(t.Context(), "revoked.example"))
	must("", n.ledger.put("/services/web/vm4.example", `{"addr":"10.0.0.4:80","tags":{"autoscaling_group":"east"}}`, 0))
	for key, want := range map[registry.Key]bool{
		"/services/web/vm4.example": true, "/services/web/vm4.example:shop": true,
		"/services/api/vm4.example": false, "/services/web/vm4.ex": false, "/services/web/revoked.example": false, "/": false,
	} {
		if got := n.IsHostEntry(key); got != want {
			t.Errorf("%s: %v", key, got)
		}
	}
}

func TestWhichTokenAdmitsForget(t *testing.T) {
	t.Parallel()
	n := newTestNode(t, newCA())
	for token, want := range map[Secret]bool{
		n.token(pki.Balancer, true, "web"): true,
		n.token(pki.Balancer, false):       false,
		n.token(pki.Host, true, "web"):     false,
		n.token(pki.Sync, true, "web"):     false,
	} {
		asking := token
		asking.Role = pki.Forget
		if _, err := n.join(request(asking, token.ID, ""), someAddress, time.Now()); (err == nil) != want {
			t.Errorf("a token for %s: %v", token.Role, err)
		}
		if n.IsOnlineBalancer(token.ID) || n.IsOfflineBalancer(token.ID) {
			t.Error("it has joined as a load balancer")
		}
	}
}

func TestRecordOfPodEndsWithCertificate(t *testing.T) {
	t.Parallel()
	n := newTestNode(t, newCA())
	cert := n.joins(request(n.token(pki.Sync, false, "web"), "pod-1", ""))
	n.goOffline(cert)
	n.joins(request(n.token(pki.Host, false, "web"), "online", "web"))
	n.sweepAfter(cert.NotAfter.Add(time.Second), forgetGrace)
	if left := n.ledger.machines("sync:"); len(left) > 0 {
		t.Errorf("the record is left: %+v", left)
	}
}
