package enroll

import (
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"rollcall/internal/model/drain"
	"rollcall/internal/model/inventory"
	"rollcall/internal/model/pki"
	"rollcall/internal/server/direct"
	"rollcall/registry"
	"rollcall/registry/client"
	"rollcall/registry/httpapi"
)

var (
	someAddress  = netip.MustParseAddr("10.0.0.4")
	otherAddress = netip.MustParseAddr("10.0.0.5")
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func newCA() *pki.CA { return must(pki.NewCA(must(pki.ParseKey(must(pki.NewKey()))), time.Now())) }

// A testNode is a service with a store and an administrator, without a network.
type testNode struct {
	*Service
	t     *testing.T
	admin Admin
}

func newTestNode(t *testing.T, ca *pki.CA) *testNode {
	t.Helper()
	store := registry.New(registry.Options{})
	store.Synced()
	s := NewService(Options{
		CA: ca, Lifetime: DefaultLifetime, Cert: filepath.Join(t.TempDir(), "cert.pem"), Store: store, Log: slog.New(slog.DiscardHandler),
		Ready: func() error { return nil }, Members: func() []Member { return []Member{{Name: "n1"}} }, Audit: func(httpapi.Change) {},
		Cluster: func() (*Cluster, error) { return &Cluster{CAKey: "secret"}, nil },
	})
	if err := s.ledger.put(pinKey, ca.Pin(), 0); err != nil {
		t.Fatal(err)
	}
	api := httpapi.New(store, httpapi.Options{Name: "n1"})
	return &testNode{s, t, Admin{must(client.New([]string{"http://node"}, client.Options{Transport: &direct.Transport{Handler: api}}))}}
}

func (n *testNode) token(role pki.Role, reusable bool, services ...string) Secret {
	n.t.Helper()
	_, secret, err := n.admin.CreateToken(n.t.Context(), inventory.Token{Role: role, Reusable: reusable, Services: services}, time.Hour)
	if err != nil {
		n.t.Fatal(err)
	}
	return secret
}

// pull copies what another node has, as replication does.
func (n *testNode) pull(from *testNode) {
	n.t.Helper()
	for _, each := range []*testNode{n, from} {
		each.opts.Store.SetAlive([]uint64{n.opts.Store.Author(), from.opts.Store.Author()})
	}
	delta, _, err := from.opts.Store.Delta(n.opts.Store.Digest(), 1<<20)
	if err == nil {
		_, _, err = n.opts.Store.Apply(from.opts.Store.Author(), delta)
	}
	if err != nil {
		n.t.Fatal(err)
	}
}

// request returns that of a new machine.
func request(token Secret, name, service string) *joinRequest {
	csr := must(x509.CreateCertificateRequest(rand.Reader, &x509.CertificateRequest{}, must(pki.ParseKey(must(pki.NewKey())))))
	return &joinRequest{Token: token.Text(), CSR: csr, Name: name, Service: service, Addresses: []string{"10.0.0.1"}}
}

// joins admits a machine, and returns its certificate.
func (n *testNode) joins(req *joinRequest) *x509.Certificate {
	n.t.Helper()
	answer, err := n.join(req, someAddress, time.Now())
	if err != nil {
		n.t.Fatalf("%s: %v", req.Name, err)
	}
	return must(pki.ParseCerts([]byte(answer.Certificate)))[0]
}

func (n *testNode) goOffline(cert *x509.Certificate) {
	n.t.Helper()
	if err := n.ledger.remove(onlineDir.Child(identity(cert).ID)); err != nil {
		n.t.Fatal(err)
	}
}

// sweepAfter sweeps at a date, and again when all that it has seen has lasted for a duration.
func (n *testNode) sweepAfter(date time.Time, d time.Duration) {
	n.t.Helper()
	must("", n.sweep(date))
	for subject, since := range n.stopwatch.since {
		n.stopwatch.since[subject] = since.Add(-d)
	}
	must("", n.sweep(date.Add(d)))
}

func identity(cert *x509.Certificate) pki.Identity {
	id, _ := pki.IdentityOf(cert)
	return id
}

func codeOf(err error) Code {
	if refusal, ok := errors.AsType[*RefusedError](err); ok {
		return refusal.Code
	}
	return Code(must("", err))
}

// Each refusal has its code, and changes nothing.
func TestRefusals(t *testing.T) {
	n := newTestNode(t, newCA())
	web, once, revoked := n.token(pki.Host, true, "web"), n.token(pki.Host, false, "web"), n.token(pki.Host, true, "web")
	must(n.admin.RevokeToken(t.Context(), revoked.ID))
	n.joins(request(once, "alive", "web"))
	db := must(n.join(request(n.token(pki.Host, false, "db"), "db1", "db"), otherAddress, time.Now()))
	n.goOffline(must(pki.ParseCerts([]byte(db.Certificate)))[0])
	banned := request(web, "banned", "web")
	n.joins(banned)
	must(n.admin.RevokeMachine(t.Context(), "banned"))
	must(n.admin.Client.Set(t.Context(), "/services/web/by-hand", "10.0.0.9:80", client.SetOptions{}))
	asNode, wrongSecret, admin := web, web, n.token(pki.Admin, true)
	asNode.Role, wrongSecret.secret = pki.Node, once.secret
	adminAsNode := admin
	adminAsNode.Role, adminAsNode.Pin = pki.Node, web.Pin
	forged := request(web, "a", "web")
	forged.CSR[len(forged.CSR)-1] ^= 1

	for name, c := range map[string]struct {
		req   *joinRequest
		after time.Duration
		want  Code
	}{
		"a host's token for a node":      {request(asNode, "a", ""), 0, CodeRole},
		"an API token":                   {request(admin, "a", ""), 0, CodeInvalid},
		"an API token for a node":        {request(adminAsNode, "a", ""), 0, CodeRole},
		"another service":                {request(web, "a", "db"), 0, CodeService},
		"no service":                     {request(web, "a", ""), 0, CodeService},
		"a wrong secret":                 {request(wrongSecret, "a", "web"), 0, CodeUnknownToken},
		"a revoked token":                {request(revoked, "a", "web"), 0, CodeUnknownToken},
		"an expired token":               {request(web, "a", "web"), time.Hour, CodeExpired},
		"a used token":                   {request(once, "a", "web"), 0, CodeUsed},
		"a living host's name":           {request(web, "alive", "web"), 0, CodeNameTaken},
		"a name in another service":      {request(web, "db1", "web"), 0, CodeNameTaken},
		"the name of a host set by hand": {request(web, "by-hand", "web"), 0, CodeNameTaken},
		"a running node's name":          {request(n.token(pki.Node, true), "n1", ""), 0, CodeNameTaken},
		"a revoked machine":              {banned, 0, CodeRevoked},
		"a pattern as the name":          {request(web, "*", "web"), 0, CodeInvalid},
		"a path as the name":             {request(web, "a/../b", "web"), 0, CodeInvalid},
		"somebody else's key":            {forged, 0, CodeInvalid},
	} {
		before := n.opts.Store.Index()
		if _, err := n.join(c.req, someAddress, time.Now().Add(c.after)); codeOf(err) != c.want || n.opts.Store.Index() != before {
			t.Errorf("%s: %v, want %s and no change", name, err, c.want)
		}
	}
	banned.Token = n.token(pki.Host, false, "web").Text()
	if _, err := n.join(banned, someAddress, time.Now()); codeOf(err) != CodeNeedsNewKey {
		t.Errorf("a revoked key with a new token: %v", err)
	}
}

// Only a node gets the cluster's secrets and a certificate for a server, and not in a dry run.
func TestWhatEachRoleGets(t *testing.T) {
	n := newTestNode(t, newCA())
	for role, token := range map[pki.Role]Secret{
		pki.Node: n.token(pki.Node, false), pki.Host: n.token(pki.Host, false, "web", "api"), pki.Balancer: n.token(pki.Balancer, false),
	} {
		req, before := request(token, "a", "web"), n.opts.Store.Index()
		req.DryRun = true
		if a := must(n.join(req, someAddress, time.Now())); a.Cluster != nil || a.Certificate != "" || n.opts.Store.Index() != before {
			t.Errorf("%s, dry run: %+v", role, a)
		}
		req.DryRun = false
		a := must(n.join(req, someAddress, time.Now()))
		cert := must(pki.ParseCerts([]byte(a.Certificate)))[0]
		isServer := slices.Contains(cert.ExtKeyUsage, x509.ExtKeyUsageServerAuth) || len(pki.Addresses(cert)) > 0
		if id := identity(cert); id.Role != role || (a.Cluster != nil) != (role == pki.Node) || isServer != (role == pki.Node) || slices.Contains(id.Services, "api") {
			t.Errorf("%s: %+v, secrets %v, server %v", role, id, a.Cluster, isServer)
		}
	}
}

// A machine can repeat its join with a single-use token, and add a service. Of machines that race for that token, one gets it.
func TestSingleUse(t *testing.T) {
	n := newTestNode(t, newCA())
	req := request(n.token(pki.Host, false, "web", "api"), "a", "web")
	n.joins(req)
	req.Service = "api"
	if got := identity(n.joins(req)).Services; !slices.Equal(got, []string{"api", "web"}) {
		t.Errorf("services: %v", got)
	}
	token := n.token(pki.Host, false, "web")
	var group sync.WaitGroup
	for name := range strings.SplitSeq("bcdefghi", "") {
		req := request(token, name, "web")
		group.Go(func() { _, _ = n.join(req, someAddress, time.Now()) })
	}
	group.Wait()
	if all := must(n.admin.Machines(t.Context())); len(all) != 2 {
		t.Errorf("machines: %+v", all)
	}
}

// Autoscaling reuses names. The dead machine must not come back beside the new one.
func TestNameOfOfflineMachine(t *testing.T) {
	n := newTestNode(t, newCA())
	token := n.token(pki.Host, true, "web")
	old := n.joins(request(token, "a", "web"))
	n.goOffline(old)
	current := n.joins(request(token, "a", "web"))
	if _, err := n.checkIn(old, someAddress, time.Now()); codeOf(err) != CodeRevoked || n.CheckRevoked(identity(current)) != nil {
		t.Errorf("the old machine: %v", err)
	}
}

// What one side of a partition does later cannot undo a revocation on the other, and a name that both have given away stays with the first.
func TestPartition(t *testing.T) {
	ca := newCA()
	a, b := newTestNode(t, ca), newTestNode(t, ca)
	token := a.token(pki.Host, true, "web")
	stolen := a.joins(request(token, "stolen", "web"))
	b.pull(a)

	first := a.joins(request(token, "twin", "web"))
	must(a.admin.RevokeMachine(t.Context(), "stolen"))
	must(a.admin.RevokeToken(t.Context(), token.Text()))
	second := b.joins(request(token, "twin", "web"))
	if answer := must(b.checkIn(stolen, someAddress, time.Now().Add(DefaultLifetime/2))); answer.Certificate == "" {
		t.Fatal("the other side has not renewed the certificate")
	}
	a.pull(b)
	b.pull(a)
	for _, n := range []*testNode{a, b} {
		n.sweepAfter(time.Now(), conflictGrace)
		_, err := n.join(request(token, "late", "web"), someAddress, time.Now())
		got := []Code{codeOf(err), codeOf(n.CheckRevoked(identity(stolen))), codeOf(n.CheckRevoked(identity(first))), codeOf(n.CheckRevoked(identity(second)))}
		if want := []Code{CodeUnknownToken, CodeRevoked, "", CodeRevoked}; !slices.Equal(got, want) {
			t.Errorf("token, stolen host, first and second twin: %v, want %v", got, want)
		}
	}
}

// A backup can show a machine as online whose name has long gone to another one. The living one stays.
func TestRestoredMachineDisplacesNobody(t *testing.T) {
	ca := newCA()
	original, restored := newTestNode(t, ca), newTestNode(t, ca)
	dead := restored.joins(request(restored.token(pki.Host, false, "web"), "a", "web"))
	living := original.joins(request(original.token(pki.Host, false, "web"), "a", "web"))
	must(restored.checkIn(living, someAddress, time.Now()))
	restored.sweepAfter(time.Now(), 2*onlineTTL)
	restored.goOffline(dead)
	restored.sweepAfter(time.Now(), conflictGrace)
	if err := restored.CheckRevoked(identity(living)); err != nil {
		t.Error(err)
	}
}

// A renewal that the machine cannot save does not count.
func TestOverdue(t *testing.T) {
	n := newTestNode(t, newCA())
	cert := n.joins(request(n.token(pki.Host, false, "web"), "fe1", "web"))
	late := time.Now().Add(DefaultLifetime * 9 / 10)
	want := func(when string, overdue bool) {
		t.Helper()
		if m := must(n.admin.Machines(t.Context()))[0]; m.Overdue.IsZero() || late.After(m.Overdue) != overdue {
			t.Errorf("%s: overdue at %v", when, m.Overdue)
		}
	}
	want("without a check-in", true)
	must(n.checkIn(cert, someAddress, late))
	want("after a renewal", false)
	renewed := must(pki.ParseCerts([]byte(must(n.checkIn(cert, someAddress, late)).Certificate)))[0]
	want("with the old certificate again", true)
	must(n.checkIn(renewed, someAddress, late))
	want("with the new certificate", false)
}

func TestCheckIn(t *testing.T) {
	n := newTestNode(t, newCA())
	cert := n.joins(request(n.token(pki.Host, false, "web"), "a", "web"))
	if must(n.checkIn(cert, someAddress, time.Now().Add(DefaultLifetime/4))).Certificate != "" {
		t.Error("renewed too early")
	}
	must(n.admin.Client.Delete(t.Context(), string(machinesDir), client.DeleteOptions{Recursive: true})) // as after a restore
	renewed := must(pki.ParseCerts([]byte(must(n.checkIn(cert, someAddress, time.Now().Add(DefaultLifetime/2))).Certificate)))[0]
	if all := must(n.admin.Machines(t.Context())); len(all) != 1 || all[0].ID != identity(cert).ID || !all[0].Expires.Equal(renewed.NotAfter) {
		t.Errorf("machines: %+v", all)
	}
	foreign := must(newCA().Issue(pki.Identity{Role: pki.Node, Name: "x"}, cert.PublicKey, nil, time.Now(), time.Second))
	r := &http.Request{Body: http.NoBody, TLS: &tls.ConnectionState{PeerCertificates: []*x509.Certificate{foreign}}}
	if _, err := n.serveCheckIn(r, someAddress); codeOf(err) != CodeCertificate {
		t.Errorf("a certificate of another CA: %v", err)
	}
}

// A node renews its own certificate after it has expired, and after a clock that was ahead has issued it.
func TestOwnCertificate(t *testing.T) {
	n := newTestNode(t, newCA())
	key := must(pki.ParseKey(must(pki.NewKey())))
	for _, offset := range []time.Duration{-2 * DefaultLifetime, DefaultLifetime / 2} {
		cert := must(n.opts.CA.Issue(pki.Identity{Role: pki.Node, Name: "n1"}, key.Public(), []string{"10.0.0.1", "n1"}, time.Now().Add(offset), DefaultLifetime))
		if err := WriteFile(n.opts.Cert, pki.EncodeCerts(cert)); err != nil {
			t.Fatal(err)
		}
		must(n.maintain(time.Now()))
		if got := must(ReadCert(n.opts.Cert)); pki.IsDue(got, time.Now()) || !slices.Equal(pki.Addresses(got), pki.Addresses(cert)) {
			t.Errorf("issued at %v: now valid from %v to %v for %v", offset, got.NotBefore, got.NotAfter, pki.Addresses(got))
		}
	}
	if _, err := n.admin.RevokeMachine(t.Context(), "n1"); err == nil || !strings.Contains(err.Error(), "is running") {
		t.Errorf("revoking a running node: %v", err)
	}
}

// The token goes to nodes of the pinned CA only, and a wrong clock is named.
func TestClientChecksServer(t *testing.T) {
	ca := newCA()
	for name, c := range map[string]struct {
		signer *pki.CA
		role   pki.Role
		skew   time.Duration
		want   string
	}{
		"a node":                     {ca, pki.Node, 0, ""},
		"another CA with our CA too": {newCA(), pki.Node, 0, ErrWrongCA.Error()},
		"a host of the cluster":      {ca, pki.Host, 0, ErrWrongCA.Error()},
		"a clock that is ahead":      {ca, pki.Node, -365 * 24 * time.Hour, "clock skew"},
		"a clock that is behind":     {ca, pki.Node, 10 * time.Minute, "clock skew"},
	} {
		key := must(pki.ParseKey(must(pki.NewKey())))
		cert := must(c.signer.Issue(pki.Identity{Role: c.role, Name: "n1"}, key.Public(), nil, time.Now().Add(c.skew), time.Hour))
		server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			if c.want == ErrWrongCA.Error() {
				t.Errorf("%s has got the token", name)
			}
			_ = json.NewEncoder(w).Encode(Answer{Time: time.Now().Add(c.skew), Nodes: []Member{{Name: "n1"}}})
		}))
		server.TLS = &tls.Config{Certificates: []tls.Certificate{{Certificate: [][]byte{cert.Raw, ca.Cert.Raw}, PrivateKey: key}}}
		server.Config.ErrorLog = slog.NewLogLogger(slog.DiscardHandler, 0)
		server.StartTLS()
		_, err := Request{Token: newSecret(pki.Host, ca.Pin()), Key: must(pki.NewKey())}.Try(t.Context(), []string{server.URL})
		server.Close()
		if (err == nil) != (c.want == "") || err != nil && !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: %v, want %q", name, err, c.want)
		}
	}
}

// A revoked host is drained until another machine has its name. The operator's own drain outlasts both.
func TestRevokedHostIsDrained(t *testing.T) {
	ca := newCA()
	n, other := newTestNode(t, ca), newTestNode(t, ca)
	want := func(name, reason string) {
		t.Helper()
		if mark, _, err := drain.Get(t.Context(), n.admin.Client, "/services/web/"+name); err != nil || mark.Reason != reason {
			t.Errorf("%s is drained for %q, want %q: %v", name, mark.Reason, reason, err)
		}
	}
	sweep := func() {
		t.Helper()
		if err := n.sweep(time.Now()); err != nil {
			t.Fatal(err)
		}
	}
	must(drain.Set(t.Context(), n.admin.Client, "/services/web/kept", drain.Mark{Reason: "new disk"}, 0))
	for _, name := range []string{"here", "elsewhere", "kept"} {
		n.joins(request(n.token(pki.Host, false, "web"), name, "web"))
		must(n.admin.RevokeMachine(t.Context(), name))
	}
	sweep()
	want("here", revokedReason)
	n.joins(request(n.token(pki.Host, false, "web"), "here", "web"))
	n.joins(request(n.token(pki.Host, false, "web"), "kept", "web"))
	want("here", "")
	want("kept", "new disk")
	want("elsewhere", revokedReason)
	other.joins(request(other.token(pki.Host, false, "web"), "elsewhere", "web"))
	n.pull(other)
	sweep()
	want("elsewhere", "")
}
