package node_test

import (
	"bytes"
	"crypto/tls"
	"encoding/pem"
	"fmt"
	"io"
	"net/http"
	"net/http/httptrace"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"rollcall/internal/security/tlsfiles/tlstest"
	"rollcall/internal/server/node"
	"rollcall/internal/server/node/nodetest"
	"rollcall/internal/test/testenv"
	"rollcall/lbsync/lbtest"
	"rollcall/registry/httpapi"
)

func TestTLSNode(t *testing.T) {
	t.Parallel()
	ca := tlstest.NewCA(t, "a")
	n, _ := nodetest.Run(t, node.Config{Name: "dot", MaxBody: 1 << 20, TLS: nodetest.TLS(t, tlstest.NewDir(t), ca.Issue(t, tlstest.Cert{}))})
	c := tlstest.NewClient(t, ca)
	if !strings.HasPrefix(n.URL(), "https://") {
		t.Errorf("the node is at %s", n.URL())
	}
	if status, body, err := c.Ask(t, http.MethodPut, n.URL()+"/v2/keys/a", "value=1"); err != nil || status != http.StatusCreated {
		t.Errorf("PUT: %d %s %v", status, body, err)
	}
	c.Want(t, n.URL()+"/v2/machines", http.StatusOK, n.URL())
	c.Want(t, n.URL()+"/v2/members", http.StatusOK, `"clientURLs":["`+n.URL()+`"]`)
	c.Want(t, n.URL()+"/metrics", http.StatusOK, "rollcall_tls_reload_failures_total 0\n")
	c.Want(t, n.URL()+"/readyz", http.StatusOK, "ok\n")
	resp, err := c.Get(n.URL() + "/version")
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	if resp.ProtoMajor != 1 || resp.TLS.NegotiatedProtocol != "http/1.1" {
		t.Errorf("a client that knows HTTP/2 gets %s, %q", resp.Proto, resp.TLS.NegotiatedProtocol)
	}
}

// Without the certificate that keys need, metrics have no names of keys, neither the node's nor lbsync's. The sums stay.
func TestMetricsWithoutNamesOfKeys(t *testing.T) {
	t.Parallel()
	ca, dir := tlstest.NewCA(t, "a"), tlstest.NewDir(t)
	conf := nodetest.TLS(t, dir, ca.Issue(t, tlstest.Cert{}))
	conf.ClientCA = dir.Write(t, "ca.pem", ca.PEM)
	d := nodetest.NewLbsyncDir(t, "state_dir: STATE")
	d.Write(t, "lbsync.yaml", strings.NewReplacer("STATE", t.TempDir(), "/frontends", "/shops/*").Replace(d.YAML))
	n, _ := nodetest.Run(t, node.Config{Name: "dot", TLS: conf, Lbsync: d.File("lbsync.yaml")})
	known, unknown := tlstest.NewClient(t, ca, ca.Issue(t, tlstest.Cert{Client: true})), tlstest.NewClient(t, ca)
	for _, key := range []string{"a", "b"} {
		if status, body, err := known.Ask(t, http.MethodPut, n.URL()+"/v2/keys/shops/secret"+key+"/1", "value=10.0.0.1:80"); err != nil || status != http.StatusCreated {
			t.Fatalf("PUT: %d %s %v", status, body, err)
		}
	}
	lbtest.Eventually(t, 10*time.Second, "lbsync has both services", func() bool {
		_, body, _ := known.Ask(t, http.MethodGet, n.URL()+"/metrics", "")
		return strings.Contains(body, `rollcall_lbsync_pool_servers{service="secreta",state="up"} 1`) &&
			strings.Contains(body, `rollcall_lbsync_pool_servers{service="secretb",state="up"} 1`) && strings.Contains(body, `rollcall_prefix_entries{prefix="/shops"} 2`)
	})
	status, body, err := unknown.Ask(t, http.MethodGet, n.URL()+"/metrics", "")
	if err != nil || status != http.StatusOK || strings.Contains(body, "secret") || strings.Contains(body, "shops") {
		t.Errorf("%d, %v: a name of a key is in %s", status, err, body)
	}
	for _, want := range []string{`rollcall_lbsync_pool_servers{service="frontends",state="up"} 2`, `rollcall_prefix_entries{prefix=""} `} {
		if !strings.Contains(body, want) {
			t.Errorf("%s is missing", want)
		}
	}
}

func TestOldTLSIsRefused(t *testing.T) {
	t.Parallel()
	ca := tlstest.NewCA(t, "a")
	n, _ := nodetest.Run(t, node.Config{Name: "dot", TLS: nodetest.TLS(t, tlstest.NewDir(t), ca.Issue(t, tlstest.Cert{}))})
	for version, ok := range map[uint16]bool{tls.VersionTLS10: false, tls.VersionTLS11: false, tls.VersionTLS12: true, tls.VersionTLS13: true} {
		conf := tlstest.NewClient(t, ca).Conf
		conf.MinVersion, conf.MaxVersion = version, version
		conn, err := (&tls.Dialer{Config: conf}).DialContext(t.Context(), "tcp", strings.TrimPrefix(n.URL(), "https://"))
		switch {
		case ok && err != nil:
			t.Errorf("%s: %v", tls.VersionName(version), err)
		case !ok && (err == nil || !strings.Contains(err.Error(), "remote error: tls: protocol version not supported")):
			t.Errorf("%s: %v, want the node's refusal", tls.VersionName(version), err)
		}
		if conn != nil {
			conn.Close()
		}
	}
}

// The limit on connections sees through TLS: on one beyond it only probes are answered.
func TestConnectionLimitWithTLS(t *testing.T) {
	t.Parallel()
	ca := tlstest.NewCA(t, "a")
	cfg := node.Config{Name: "dot", TLS: nodetest.TLS(t, tlstest.NewDir(t), ca.Issue(t, tlstest.Cert{}))}
	cfg.Limits.Clients = httpapi.ClientLimitOptions{Connections: 1}
	n, _ := nodetest.Run(t, cfg)
	watch, err := tlstest.NewClient(t, ca).Get(n.URL() + "/v2/keys/a?wait=true") // Its connection is busy and stays.
	if err != nil {
		t.Fatal(err)
	}
	defer watch.Body.Close()
	tlstest.NewClient(t, ca).Want(t, n.URL()+"/v2/keys/", http.StatusServiceUnavailable, "too many connections")
	tlstest.NewClient(t, ca).Want(t, n.URL()+"/livez", http.StatusOK, "ok\n")
}

// servedCert is the certificate that a new client gets, in PEM.
func servedCert(t *testing.T, n *node.Node, ca *tlstest.CA) []byte {
	t.Helper()
	conn, err := (&tls.Dialer{Config: tlstest.NewClient(t, ca).Conf}).DialContext(t.Context(), "tcp", strings.TrimPrefix(n.URL(), "https://"))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	leaf := conn.(*tls.Conn).ConnectionState().PeerCertificates[0]
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: leaf.Raw})
}

// loadClient asks all the time, on one connection or each time on another.
type loadClient struct {
	*tlstest.Client
	done, dialed atomic.Int64
}

func newLoadClient(t *testing.T, ca *tlstest.CA, keepAlive bool) *loadClient {
	t.Helper()
	c := &loadClient{Client: tlstest.NewClient(t, ca)}
	c.Transport.(*http.Transport).DisableKeepAlives = !keepAlive
	return c
}

// run asks until stop is closed and returns the first failure.
func (c *loadClient) run(t *testing.T, url string, stop <-chan struct{}) error {
	t.Helper()
	trace := &httptrace.ClientTrace{GotConn: func(info httptrace.GotConnInfo) {
		if !info.Reused {
			c.dialed.Add(1)
		}
	}}
	for {
		select {
		case <-stop:
			return nil
		case <-time.After(5 * time.Millisecond):
		}
		r, err := http.NewRequestWithContext(httptrace.WithClientTrace(t.Context(), trace), http.MethodGet, url, http.NoBody)
		if err != nil {
			return err
		}
		resp, err := c.Do(r)
		if err != nil {
			return err
		}
		_, err = io.Copy(io.Discard, resp.Body)
		resp.Body.Close()
		if err != nil || resp.StatusCode != http.StatusOK {
			return fmt.Errorf("%s, %w", resp.Status, err)
		}
		c.done.Add(1)
	}
}

// awaitRequests returns when each client has done a few more.
func awaitRequests(t *testing.T, clients []*loadClient) {
	t.Helper()
	for _, c := range clients {
		before := c.done.Load()
		lbtest.Eventually(t, 10*time.Second, "requests under load", func() bool { return c.done.Load() > before+5 })
	}
}

// Certificates change under load, and no request fails: neither on connections that stay nor on new ones.
func TestTLSChangesUnderLoad(t *testing.T) {
	t.Parallel()
	testenv.Long(t)
	ca, d := tlstest.NewCA(t, "a"), tlstest.NewDir(t)
	hup := make(chan os.Signal, 1)
	cfg := nodetest.TLS(t, d, ca.Issue(t, tlstest.Cert{}))
	cfg.Reload = hup
	n, _ := nodetest.Run(t, node.Config{Name: "dot", TLS: cfg})
	clients := []*loadClient{newLoadClient(t, ca, true), newLoadClient(t, ca, true), newLoadClient(t, ca, false), newLoadClient(t, ca, false)}
	var group errgroup.Group
	stop := make(chan struct{})
	for _, c := range clients {
		group.Go(func() error { return c.run(t, n.URL()+"/v2/keys/", stop) })
	}
	const changes = 10
	for range changes {
		next := ca.Issue(t, tlstest.Cert{})
		d.WritePair(t, "node", next)
		hup <- os.Interrupt // Which one does not matter here.
		lbtest.Eventually(t, 10*time.Second, "the new certificate is served", func() bool { return bytes.Equal(servedCert(t, n, ca), next.Cert) })
		awaitRequests(t, clients)
	}
	close(stop)
	if err := group.Wait(); err != nil {
		t.Error(err)
	}
	for i, c := range clients {
		// A busy machine may cost a connection that stays: net/http leaves one when its own writer has not run for 50 ms.
		dialed, done := c.dialed.Load(), c.done.Load()
		if stays := i < 2; stays && dialed > changes/2 || !stays && dialed < done {
			t.Errorf("client %d: %d connections for %d requests", i, dialed, done)
		}
	}
}
