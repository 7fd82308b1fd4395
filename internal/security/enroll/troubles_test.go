package enroll

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"slices"
	"testing"

	"rollcall/internal/model/inventory"
	"rollcall/internal/model/pki"
	"rollcall/internal/security/quota"
	"rollcall/registry"
)

// posts sends a request as a machine does. The certificate may be nil.
func posts[T checkInRequest | *joinRequest](n *testNode, path string, cert *x509.Certificate, from netip.Addr, req T) error {
	r := httptest.NewRequestWithContext(n.t.Context(), http.MethodPost, path, bytes.NewReader(must(json.Marshal(req))))
	if cert != nil {
		r.TLS = &tls.ConnectionState{PeerCertificates: []*x509.Certificate{cert}}
	}
	_, err := n.serve(r, from)
	return err
}

func (n *testNode) wantTroubles(when string, want ...inventory.TroubleKind) {
	n.t.Helper()
	all := must(n.admin.Inventory(n.t.Context())).Troubles
	var got []inventory.TroubleKind
	for _, t := range all {
		got = append(got, t.Kind)
	}
	if !slices.Equal(got, want) || !slices.Equal(all, n.Inventory().Troubles) {
		n.t.Errorf("%s: %+v, want %v", when, all, want)
	}
}

// A clone changes nothing in the original's record, and the original does not end the clone's trouble.
func TestTroubleOfClone(t *testing.T) {
	t.Parallel()
	n := newTestNode(t, newCA())
	cert := n.joins(request(n.token(pki.Host, false, "web"), "a", "web"))
	original := checkInRequest{Addresses: []string{someAddress.String()}}
	clone := checkInRequest{Addresses: []string{otherAddress.String()}, Troubles: map[inventory.TroubleKind]string{inventory.Clone: "x"}}
	must("", posts(n, CheckInPath, cert, otherAddress, clone))
	must("", posts(n, CheckInPath, cert, someAddress, original))
	must("", posts(n, CheckInPath, cert, otherAddress, clone))
	must("", posts(n, CheckInPath, cert, someAddress, original))
	n.wantTroubles("beside the original", inventory.Clone)
	must("", posts(n, CheckInPath, cert, someAddress, checkInRequest{IsLast: true, WillReturn: true}))
	must("", posts(n, CheckInPath, cert, otherAddress, clone))
	if !n.ledger.isRebooting(identity(cert).ID) {
		t.Error("the clone has ended the reboot of the original")
	}
	must("", posts(n, CheckInPath, cert, someAddress, original))
	clone.IsLast = true
	must("", posts(n, CheckInPath, cert, otherAddress, clone))
	n.wantTroubles("after the clone has stopped")
	if m := n.Inventory().Machines[0]; m.State != inventory.Online || m.Address != someAddress.String() {
		t.Errorf("the original is %+v", m)
	}
}

func TestTroubleOfReplacedMachine(t *testing.T) {
	t.Parallel()
	n := newTestNode(t, newCA())
	token := n.token(pki.Host, true, "web")
	revoked := n.joins(request(token, "revoked", "web"))
	must(n.admin.RevokeMachine(t.Context(), "revoked"))
	old := n.joins(request(token, "a", "web"))
	n.goOffline(old)
	n.joins(request(token, "a", "web"))
	for _, step := range []struct {
		cert *x509.Certificate
		want []inventory.TroubleKind
	}{{revoked, nil}, {old, []inventory.TroubleKind{inventory.Replaced}}} {
		if err := posts(n, CheckInPath, step.cert, otherAddress, checkInRequest{}); codeOf(err) != CodeRevoked {
			t.Fatal(err)
		}
		n.wantTroubles(step.cert.Subject.CommonName, step.want...)
	}
}

// Only a valid token for a launch template leaves a trace.
func TestTroubleOfFailedJoin(t *testing.T) {
	t.Parallel()
	n := newTestNode(t, newCA())
	template := n.token(pki.Host, true, "web")
	n.joins(request(template, "a", "web"))
	wrong := template
	wrong.secret = n.token(pki.Host, true, "web").secret
	for _, token := range []Secret{wrong, n.token(pki.Host, false, "web"), template} {
		n.wantTroubles("before the template's token")
		if posts(n, JoinPath, nil, otherAddress, request(token, "a", "web")) == nil {
			t.Fatal("the name was free")
		}
	}
	n.joins(request(template, "b", "web"))
	n.wantTroubles("after the join of another machine", inventory.Refused)
	must("", posts(n, JoinPath, nil, otherAddress, request(template, "c", "web")))
	n.wantTroubles("after its join with another name")
}

func TestTokenCannotFillStore(t *testing.T) {
	t.Parallel()
	n := newTestNode(t, newCA())
	n.opts.Quota = quota.NewBook(n.opts.Store, registry.Limits{Entries: 400})
	token := n.token(pki.Host, true, "blog")
	var err error
	for i := 0; err == nil && i < 400; i++ {
		err = posts(n, JoinPath, nil, someAddress, request(token, fmt.Sprint("m", i), "blog"))
	}
	if files := n.opts.Store.Stats().Files; codeOf(err) != CodeLimit || files > 320 {
		t.Errorf("%v with %d keys", err, files)
	}
	n.joins(request(n.token(pki.Host, true, "web"), "a", "web"))
}

// A trouble ends with its cause, also if the machine has gained or lost an address since it was reported. No other agent ends it.
func TestTroubleEndsAfterChangeOfAddresses(t *testing.T) {
	t.Parallel()
	n := newTestNode(t, newCA())
	cert := n.joins(request(n.token(pki.Host, false, "web"), "a", "web"))
	one := []string{someAddress.String()}
	two := []string{"10.8.0.2", someAddress.String()}
	typo := map[inventory.TroubleKind]string{inventory.InvalidSettings: "web.yaml:2 is invalid"}
	for _, change := range [][2][]string{{one, two}, {two, one}, {nil, nil}} {
		before, after := change[0], change[1]
		must("", posts(n, CheckInPath, cert, someAddress, checkInRequest{Addresses: before, Troubles: typo}))
		must("", posts(n, CheckInPath, cert, someAddress, checkInRequest{Addresses: before, Agent: "other"}))
		n.wantTroubles("after a check-in of another agent", inventory.InvalidSettings)
		must("", posts(n, CheckInPath, cert, someAddress, checkInRequest{Addresses: after}))
		n.wantTroubles(fmt.Sprintf("after a repair, with %v in place of %v", after, before))
	}
}
