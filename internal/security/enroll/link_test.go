package enroll

import (
	"crypto/x509"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"rollcall/internal/model/pki"
	"rollcall/internal/security/tlsfiles"
	"rollcall/lbsync/lbtest"
	"rollcall/registry/client"
	"rollcall/registry/httpapi"
)

// A servingNode is a testNode with a TLS port. Its response at /busy lasts until release is closed.
type servingNode struct {
	*testNode
	server      *httptest.Server
	url         string
	release     chan struct{}
	hangs       atomic.Bool
	connections atomic.Int32
	checkIns    atomic.Int32
}

// writeCredentials writes those of a new machine, which trusts the cluster's CA and some others.
func writeCredentials(t *testing.T, ca *pki.CA, role pki.Role, ip string, others ...*x509.Certificate) client.TLSFiles {
	t.Helper()
	dir := t.TempDir()
	files := client.TLSFiles{CACert: dir + "/ca.pem", Cert: dir + "/cert.pem", Key: dir + "/key.pem"}
	key := must(pki.NewKey())
	id := pki.Identity{Role: role, Name: "m1", Services: []string{"web"}}
	cert := must(ca.Issue(id, must(pki.ParseKey(key)).Public(), []string{ip}, time.Now(), DefaultLifetime))
	must("", os.WriteFile(files.CACert, pki.EncodeCerts(append(others, ca.Cert)...), 0o600))
	must("", os.WriteFile(files.Cert, pki.EncodeCerts(cert), 0o600))
	must("", os.WriteFile(files.Key, key, 0o600))
	return files
}

func serveNode(t *testing.T, ca *pki.CA, ip string, otherCAs ...*x509.Certificate) *servingNode {
	t.Helper()
	n := &servingNode{testNode: newTestNode(t, ca), release: make(chan struct{})}
	files := writeCredentials(t, ca, pki.Node, ip, otherCAs...)
	keeper := must(tlsfiles.New(tlsfiles.Config{Cert: files.Cert, Key: files.Key, ClientCA: files.CACert, IsRenewed: IsRenewed}, n.opts.Log))
	server := httpapi.NewServer(keeper.Protect(n, nil), n.opts.Log)
	server.ConnState = func(_ net.Conn, state http.ConnState) {
		if state == http.StateNew {
			n.connections.Add(1)
		}
	}
	listener := must(new(net.ListenConfig).Listen(t.Context(), "tcp", ip+":"+lbtest.FreePort(t)))
	n.url = "https://" + listener.Addr().String()
	n.server = &httptest.Server{Listener: keeper.Listen(server, listener), Config: server}
	n.server.Start()
	t.Cleanup(n.server.Close)
	return n
}

func (n *servingNode) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	switch {
	case n.hangs.Load():
		<-n.t.Context().Done()
	case r.URL.Path == CheckInPath:
		n.checkIns.Add(1)
		n.Handler(func(*http.Request, error) {}).ServeHTTP(w, r)
	case r.URL.Path == "/busy":
		http.NewResponseController(w).Flush()
		select {
		case <-n.release:
		case <-r.Context().Done():
		}
	default:
		_, _ = io.WriteString(w, `{"action":"set"}`)
	}
}

// A linkedHost sends heartbeats and check-ins when a test says so.
type linkedHost struct {
	t       *testing.T
	ca      *pki.CA
	files   client.TLSFiles
	link    *Link
	renewer *Renewer
	urls    []string // for check-ins
}

// newLinkedHost returns a host whose heartbeats go to the first node.
func newLinkedHost(t *testing.T, nodes ...*servingNode) *linkedHost {
	t.Helper()
	h := &linkedHost{t: t, ca: nodes[0].opts.CA, renewer: NewRenewer(slog.New(slog.DiscardHandler), nil)}
	h.files = writeCredentials(t, h.ca, pki.Host, "")
	for _, n := range nodes {
		h.urls = append(h.urls, n.url)
	}
	h.connect(h.urls[:1])
	return h
}

type plainTransport struct{ *http.Transport }

func (t plainTransport) Unwrap() *http.Transport { return t.Transport }

func (h *linkedHost) connect(urls []string) {
	transport := plainTransport{&http.Transport{DialContext: new(net.Dialer).DialContext, TLSClientConfig: must(h.files.Config())}}
	h.link = NewLink(must(client.New(urls, client.Options{Transport: transport})), transport, h.files.Cert)
	h.renewer.Share(map[client.TLSFiles]*Link{h.files: h.link})
}

func (h *linkedHost) cert() *x509.Certificate { return must(ReadCert(h.files.Cert)) }

// reissue replaces the certificate with one that has some time left.
func (h *linkedHost) reissue(left time.Duration) {
	cert := must(h.ca.Issue(identity(h.cert()), h.cert().PublicKey, nil, time.Now().Add(left-DefaultLifetime), DefaultLifetime))
	must("", WriteFile(h.files.Cert, pki.EncodeCerts(cert)))
}

func (h *linkedHost) beat() { must(h.link.client.Set(h.t.Context(), "/a", "1", client.SetOptions{})) }

func (h *linkedHost) checkIn() error {
	_, err := h.renewer.checkIn(h.t.Context(), h.files, h.urls)
	return err
}

// wantShared checks that check-ins go to a node, and open no connection there.
func (h *linkedHost) wantShared(n *servingNode) {
	h.t.Helper()
	const count = 10
	h.beat()
	n.connections.Store(0)
	n.checkIns.Store(0)
	for range count {
		must("", h.checkIn())
	}
	if n.checkIns.Load() != count || n.connections.Load() != 0 {
		h.t.Errorf("the node has got %d of %d check-ins, and %d new connections", n.checkIns.Load(), count, n.connections.Load())
	}
}

func twoNodes(t *testing.T) (first, second *servingNode) {
	t.Helper()
	ca := newCA()
	return serveNode(t, ca, "127.0.0.1"), serveNode(t, ca, "127.0.0.1")
}

func TestLinkFollowsHeartbeats(t *testing.T) {
	t.Parallel()
	for name, fail := range map[string]func(*servingNode){
		"dead":    func(n *servingNode) { n.server.Close() },
		"hanging": func(n *servingNode) { n.hangs.Store(true) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			first, second := twoNodes(t)
			h := newLinkedHost(t, first, second)
			h.wantShared(first)
			fail(first)
			err := h.checkIn()
			if err != nil || !second.ledger.isOnline(identity(h.cert()).ID) {
				t.Errorf("before the heartbeats have moved, the other node gets no check-in: %v", err)
			}
			h.connect(h.urls)
			h.wantShared(second)
		})
	}
}

// A connection with the previous certificate carries no check-in, whoever has renewed that. A request on it is not interrupted.
func TestLinkAfterRenewal(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name           string
		isBusy, byPeer bool
	}{{"idle", false, false}, {"busy", true, false}, {"by another process", false, true}} {
		t.Run(c.name, func(t *testing.T) {
			n := serveNode(t, newCA(), "127.0.0.1")
			h := newLinkedHost(t, n)
			h.reissue(DefaultLifetime / 2)
			resp := must(h.link.http.Transport.RoundTrip(must(http.NewRequestWithContext(t.Context(), http.MethodGet, n.url+"/busy", http.NoBody))))
			defer resp.Body.Close()
			finish := func() {
				close(n.release)
				must(io.ReadAll(resp.Body))
			}
			if !c.isBusy {
				finish()
			}
			if c.byPeer {
				must(CheckIn(t.Context(), h.files, h.urls))
			} else {
				must("", h.checkIn())
			}
			if c.isBusy {
				finish()
			}
			renewed := h.cert()
			must("", h.checkIn())
			h.wantShared(n)
			if pki.IsDue(renewed, time.Now()) || !h.cert().Equal(renewed) {
				t.Error("the certificate was not renewed exactly once")
			}
		})
	}
}

// A node that has not heard of the revocation does not hide it.
func TestLinkAfterRevocation(t *testing.T) {
	t.Parallel()
	first, second := twoNodes(t)
	h := newLinkedHost(t, first, second)
	h.wantShared(first)
	must(first.admin.RevokeMachine(t.Context(), "m1"))
	if err := h.checkIn(); codeOf(err) != CodeRevoked {
		t.Errorf("the check-in returns %v", err)
	}
}

func TestLinkAfterExpiry(t *testing.T) {
	t.Parallel()
	n := serveNode(t, newCA(), "127.0.0.1")
	h := newLinkedHost(t, n)
	h.reissue(2 * time.Second)
	h.beat()
	time.Sleep(time.Until(h.cert().NotAfter))
	err := h.checkIn()
	if codeOf(err) != CodeCertificate || !slices.Equal(n.lockedOut(), []string{"m1"}) {
		t.Errorf("the check-in returns %v; locked out: %v", err, n.lockedOut())
	}
}

// The port may trust a CA of the operator's. Its certificates are not those of joined machines, whatever they say.
func TestCheckInWithOtherCA(t *testing.T) {
	t.Parallel()
	other := newCA()
	h := newLinkedHost(t, serveNode(t, newCA(), "127.0.0.1", other.Cert))
	h.ca = other
	for _, left := range []time.Duration{DefaultLifetime, DefaultLifetime / 2} {
		h.reissue(left)
		if err := h.checkIn(); codeOf(err) != CodeCertificate {
			t.Errorf("the check-in returns %v", err)
		}
	}
}

func TestLinkAndOtherNetworks(t *testing.T) {
	if !lbtest.PrivateNetwork(t) {
		return
	}
	ca := newCA()
	var nodes []*servingNode
	for _, ip := range []string{"10.1.0.1", "10.2.0.1", "203.0.113.1"} {
		lbtest.IP(t, "addr", "add", ip+"/32", "dev", "lo")
		nodes = append(nodes, serveNode(t, ca, ip))
	}
	lbtest.IP(t, "route", "replace", "local", "203.0.113.1", "dev", "lo", "table", "local", "src", "10.1.0.1") // as behind a NAT gateway
	h := newLinkedHost(t, nodes...)
	lbtest.Eventually(t, time.Minute, "the nodes in other networks see the host", func() bool {
		must("", h.checkIn())
		return nodes[1].HasSource(identity(h.cert()), netip.MustParseAddr("10.2.0.1")) && nodes[2].checkIns.Load() > 0
	})
}
