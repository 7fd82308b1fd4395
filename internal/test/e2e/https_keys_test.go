//go:build linux

package e2e

import (
	"encoding/hex"
	"encoding/json"
	"encoding/pem"
	"flag"
	"fmt"
	"net"
	"os"
	"strings"
	"testing"
	"time"

	"rollcall/internal/model/https"
	"rollcall/internal/model/https/httpstest"
	"rollcall/internal/server/node/nodetest"
	"rollcall/internal/test/testsite"
	"rollcall/registry/client"
)

var httpsCertificates = flag.Int("https.certificates", 20, "how many certificates TestHTTPSWithManyCertificates has")

// ownCA returns a CA for uploads, which visitors trust.
func (s *securedSite) ownCA() httpstest.Pair {
	ca := httpstest.NewCA("own")
	s.ca.roots.AddCert(ca.Cert)
	return ca
}

func issueForMonth(ca httpstest.Pair, name string) httpstest.Pair {
	return ca.Issue(time.Now().Add(-time.Hour), time.Now().AddDate(0, 1, 0), name)
}

func (s *securedSite) upload(t *testing.T, pair httpstest.Pair, flags string) {
	t.Helper()
	n := s.Nodes[0]
	must(t, n.Write("chain.pem", string(pair.ChainPEM())), n.Write("key.pem", string(pair.KeyPEM())))
	s.run(t, "https set "+n.Path("chain.pem")+" "+n.Path("key.pem")+" "+flags)
}

// clientAs returns a client with a machine's certificate. A token takes precedence over that.
func (s *securedSite) clientAs(t *testing.T, m *testsite.Machine, role string, token client.TokenSource) *client.Client {
	t.Helper()
	dir := m.Path("var/lib/rollcall/" + role)
	config, err := client.TLSFiles{CACert: m.Path("etc/rollcall/ca.pem"), Cert: dir + "/cert.pem", Key: dir + "/key.pem"}.Config()
	must(t, err)
	c, err := client.New(s.Endpoints(), client.Options{TLS: config, Token: token})
	must(t, err)
	t.Cleanup(c.Close)
	return c
}

// Only a load balancer gets a private key, and only until it is revoked.
func TestHTTPSKeysStaySecret(t *testing.T) {
	runsLight(t)
	s := startSecuredSite(t, startPebbleCA(t, "127.0.0.1", time.Hour), testsite.Options{})
	b := s.addBalancer(t)
	s.run(t, "route set shop.example.com web --wait 1m")
	if conn, err := new(net.Dialer).DialContext(t.Context(), "tcp", s.ca.balancerIP(1)+":443"); err == nil {
		conn.Close()
		t.Error("port 443 is open without HTTPS")
	}
	pair := issueForMonth(s.ownCA(), "*.example.com")
	s.upload(t, pair, "--wait 1m")
	s.wantServed(t, "http://shop.example.com")

	key := https.Name("*.example.com").Key(https.UploadedDir)
	opens := func(c *client.Client) bool {
		keys, err := c.OpenKeys(t.Context(), []string{key})
		isOpened := err == nil && keys[0].PEM == string(pair.KeyPEM())
		if isOpened && !strings.HasPrefix(keys[0].Chain, string(pair.CertPEM())) {
			t.Error("the key comes without its certificate")
		}
		return isOpened
	}
	host, err := s.JoinHost(t.Context(), testsite.HostOptions{Name: "two", Address: "127.0.0.1:1"})
	must(t, err)
	if opens(s.clientAs(t, host.Machine, "host", nil)) {
		t.Error("a host gets the key")
	}
	for _, role := range []string{"reader", "admin"} {
		var created struct{ Token string }
		must(t, json.Unmarshal([]byte(s.run(t, "token create --json --role "+role)), &created))
		if opens(s.clientAs(t, host.Machine, "host", func() (string, error) { return created.Token, nil })) {
			t.Errorf("a token of the role %s gets the key", role)
		}
	}
	balancer := s.clientAs(t, b.Machine, "balancer", nil)
	if !opens(balancer) {
		t.Error("the load balancer does not get the key")
	}

	s.run(t, "backup "+s.Nodes[0].Path("backup"))
	backup, err := os.ReadFile(s.Nodes[0].Path("backup"))
	must(t, err)
	if !strings.Contains(string(backup), https.SealedKey) {
		t.Error("the backup lacks the certificate")
	}
	seen := string(backup) + s.Logs() + s.run(t, "https ls --json")
	block, _ := pem.Decode(pair.KeyPEM())
	for _, secret := range []string{strings.Split(string(pair.KeyPEM()), "\n")[2], hex.EncodeToString(block.Bytes), "PRIVATE KEY"} {
		if strings.Contains(seen, secret) {
			t.Errorf("the backup, a log or the list has %q", secret)
		}
	}

	s.run(t, "machines revoke "+b.Name)
	if opens(balancer) {
		t.Error("a revoked load balancer gets the key")
	}
}

// A load balancer serves all certificates when it is ready, and after a start without the registry. With -v, this prints the times.
func TestHTTPSWithManyCertificates(t *testing.T) {
	runsLight(t)
	s := startSecuredSite(t, startPebbleCA(t, "127.0.0.1", 24*time.Hour), testsite.Options{})
	ca := s.ownCA()
	var urls []string
	for i := range *httpsCertificates - 1 {
		name := fmt.Sprintf("site%d.example.com", i)
		pair := issueForMonth(ca, name)
		sealed, err := s.Client.SealKey(t.Context(), string(pair.KeyPEM()))
		must(t, err)
		c := pair.Stored(https.Origin{Stored: time.Now(), IsUploaded: true})
		c.Key, _ = pem.Decode([]byte(sealed))
		nodetest.Set(t, s.Client, https.Name(name).Key(https.UploadedDir), c.Text())
		urls = append(urls, "https://"+name)
	}
	timed := func(what string, step func()) {
		began := time.Now()
		step()
		t.Logf("%s: %v", what, time.Since(began).Round(time.Millisecond))
	}
	var b securedBalancer
	timed("a new load balancer joins and is ready", func() { b = s.addBalancer(t) })
	for _, url := range urls {
		s.wantServed(t, url)
	}
	s.run(t, "https enable ops@example.com --ca "+s.ca.url)
	timed("route set --wait", func() { s.run(t, "route set shop.example.com web --wait 1m") })
	stop := b.keepVisiting(t, "shop.example.com", b.download, b.chat)
	timed("https renew --wait", func() { s.run(t, "https renew shop.example.com --wait 1m") })
	timed("lbsync restarts and is ready", func() {
		b.Lbsync.Kill()
		must(t, b.Lbsync.Start())
		must(t, b.AwaitReady(t.Context()))
	})
	timed("https set --wait", func() { s.upload(t, issueForMonth(ca, "site0.example.com"), "--wait 1m") })
	stop()
	if issued := s.ca.issued(t); issued != 2 {
		t.Errorf("%d certificates were issued, want 2", issued)
	}

	s.Nodes[0].Kill()
	must(t, b.Kill(t.Context()))
	timed("HAProxy starts without the registry", func() { must(t, b.Start(t.Context())) })
	must(t, b.Proxy.AwaitListening(t.Context(), s.ca.balancerIP(1)+":443"))
	for _, url := range append(urls, "http://shop.example.com") {
		s.wantServed(t, url)
	}
}
