package issuer

import (
	"crypto/x509"
	"encoding/hex"
	"encoding/pem"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/letsencrypt/pebble/v2/ca"
	"github.com/letsencrypt/pebble/v2/db"
	"github.com/letsencrypt/pebble/v2/va"
	"github.com/letsencrypt/pebble/v2/wfe"
	"github.com/mholt/acmez/v3/acme"

	"rollcall/internal/model/https"
	"rollcall/internal/test/testenv"
	"rollcall/lbsync/lbtest"
)

const patience = 30 * time.Second

// startProgram returns when the program listens at an address.
func (c *cluster) startProgram(address, name string, args ...string) {
	cmd := exec.CommandContext(c.t.Context(), testenv.Program(c.t, name), args...)
	cmd.Env = []string{"PEBBLE_VA_NOSLEEP=1"}
	if err := cmd.Start(); err != nil {
		c.t.Fatal(err)
	}
	c.t.Cleanup(func() { _ = cmd.Wait() })
	c.await(patience, name, func() bool {
		conn, err := new(net.Dialer).DialContext(c.t.Context(), "tcp", address)
		return err == nil && conn.Close() == nil
	})
}

// startPebble returns the URL of the installed Pebble. Its DNS has some names, and it validates them at a server's port.
func (c *cluster) startPebble(t *testing.T, balancer *httptest.Server, addresses map[https.Name]string) string {
	t.Helper()
	address := func() string { return "127.0.0.1:" + lbtest.FreePort(t) }
	dns := address()
	management := address()
	c.startProgram(management, "pebble-challtestsrv", "-dns01", dns, "-management", management,
		"-defaultIPv4=", "-defaultIPv6=", "-http01=", "-https01=", "-tlsalpn01=")
	for name, ip := range addresses {
		url := "http://" + management + "/add-a"
		if strings.Contains(ip, ":") {
			url += "aaa"
		}
		body := strings.NewReader(fmt.Sprintf(`{"host":%q,"addresses":[%q]}`, name, ip))
		response, err := http.DefaultClient.Do(must(http.NewRequestWithContext(c.t.Context(), http.MethodPost, url, body)))
		if err != nil {
			c.t.Fatal(err)
		}
		response.Body.Close()
	}

	donor := httptest.NewTLSServer(nil) // Its certificate is for 127.0.0.1.
	donor.Close()
	c.roots.AddCert(donor.Certificate())
	key := &pem.Block{Type: "PRIVATE KEY", Bytes: must(x509.MarshalPKCS8PrivateKey(donor.TLS.Certificates[0].PrivateKey))}
	cert := &pem.Block{Type: "CERTIFICATE", Bytes: donor.Certificate().Raw}
	api := address()
	settings := fmt.Appendf(nil, `{"pebble": {"listenAddress": %q, "certificate": %q, "privateKey": %q, "httpPort": %d,
		"domainBlocklist": ["blocked.example.com"]}}`,
		api, c.file(pem.EncodeToMemory(cert)), c.file(pem.EncodeToMemory(key)), balancer.Listener.Addr().(*net.TCPAddr).Port)
	c.startProgram(api, "pebble", "-config", c.file(settings), "-dnsserver", dns)
	return "https://" + api + "/dir"
}

func (c *cluster) file(content []byte) string {
	name := filepath.Join(c.t.TempDir(), "file")
	if err := os.WriteFile(name, content, 0o600); err != nil {
		c.t.Fatal(err)
	}
	return name
}

func TestPebbleValidatesOrSaysWhy(t *testing.T) {
	c := newCluster(t, "a")
	balancer := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !strings.HasPrefix(r.Host, string(shop)) {
			http.NotFound(w, r)
			return
		}
		fmt.Fprint(w, path.Base(r.URL.Path)+"."+c.state().Thumbprint) //nolint:contextcheck // It reads from memory.
	}))
	defer balancer.Close()
	url := c.startPebble(t, balancer, map[https.Name]string{
		shop: "127.0.0.1", "moved.example.com": "127.0.0.1", "closed.example.com": "127.0.0.2", "six.example.com": "::1",
	})
	causes := map[https.Name]string{
		"moved.example.com": "another server", "closed.example.com": "cannot connect to port 80", "six.example.com": "by IPv6",
		"unknown.example.com": "no DNS record", "blocked.example.com": "no certificate for this name",
	}
	names := []https.Name{shop}
	for name := range causes {
		names = append(names, name)
	}
	c.enable(url, names...)
	c.start("a", newRemote(c.trusted))

	first := c.awaitNew(patience, nil)
	must(c.keyring.Open(first, ""))
	if first.CA != url || !first.IsForRoute || first.IsFromScript() || len(first.Chain) < 2 {
		t.Errorf("got %d certificates with the origin %+v", len(first.Chain), first.Origin)
	}
	for name, want := range causes {
		c.await(patience, "error", func() bool { return c.state().Orders[name].Error != "" })
		if o := c.state().Orders[name]; !strings.Contains(o.Cause, want) || !o.IsRefused {
			t.Errorf("%s: got %s, want the cause %q", name, o.Text(), want)
		}
	}
	began := time.Now()
	c.ask(patience, https.Request{ID: "1", Replaces: first.ID()})
	t.Log("a request took", time.Since(began))
	if string(c.certificate().Leaf().RawSubjectPublicKeyInfo) == string(first.Leaf().RawSubjectPublicKeyInfo) {
		t.Error("the key is not new")
	}
}

// newPebble returns a Pebble with ARI that dials nothing.
func newPebble(tb testing.TB, needsExternalAccount bool) (http.Handler, *db.MemoryStore) {
	tb.Helper()
	tb.Setenv("PEBBLE_VA_NOSLEEP", "1")
	tb.Setenv("PEBBLE_VA_ALWAYS_VALID", "1")
	quiet := log.New(io.Discard, "", 0)
	store := db.NewMemoryStore()
	signer := ca.New(quiet, store, "", "ecdsa", 0, 1, map[string]ca.Profile{"default": {ValidityPeriod: 120}})
	validator := va.New(quiet, 0, 0, false, "127.0.0.1:1", store)
	front := wfe.New(quiet, store, validator, signer, []string{"ca.test"}, false, needsExternalAccount, 0, 0)
	return front.Handler(), store
}

func (c *cluster) serve(h http.HandlerFunc) string {
	server := httptest.NewUnstartedServer(h)
	server.Config.ErrorLog = log.New(io.Discard, "", 0)
	server.StartTLS()
	c.t.Cleanup(server.Close)
	c.roots.AddCert(server.Certificate())
	return server.URL + wfe.DirectoryPath
}

// impatient shortens Pebble's Retry-After of six hours.
type impatient struct{ http.ResponseWriter }

func (w impatient) WriteHeader(status int) {
	w.Header().Set("Retry-After", "1")
	w.ResponseWriter.WriteHeader(status)
}

func TestRevokedCertificateIsReplaced(t *testing.T) {
	c := newCluster(t, "a")
	pebble, store := newPebble(t, false)
	var polls atomic.Int64
	var reported atomic.Value
	url := c.serve(func(w http.ResponseWriter, r *http.Request) {
		if strings.Contains(r.URL.Path, "renewalInfo") {
			w = impatient{w}
			defer polls.Add(1)
		}
		if id := c.order().Revoked; id != "" { //nolint:contextcheck // It reads from memory.
			reported.Store(id)
		}
		pebble.ServeHTTP(w, r)
	})
	c.enable(url, shop)
	r := newRemote(c.trusted)
	stop := c.start("a", r)
	first := c.awaitNew(patience, nil)
	c.await(patience, "poll besides the download's", func() bool { return polls.Load() >= 2 })

	account := must(r.account(t.Context(), url, "ops@example.com", c.account().Key))
	if err := r.newCall(url).client.RevokeCertificate(t.Context(), account, first.Leaf(), nil, acme.ReasonUnspecified); err != nil {
		t.Fatal(err)
	}
	second := c.awaitNew(patience, first)
	if reported.Load() != first.ID() || c.order().Revoked != "" {
		t.Errorf("the order named %v as revoked, and is now %s", reported.Load(), c.order().Text())
	}
	if must(store.GetOrderByIssuedSerial(hex.EncodeToString(second.Leaf().SerialNumber.Bytes()))).Replaces == "" {
		t.Error("the order does not name the certificate that it replaces")
	}

	// After a restore into a new cluster, the CA does not let the new account replace that certificate.
	stop()
	c.keyring = newCluster(t).keyring
	c.enable(url, shop)
	c.start("a", r)
	must(c.keyring.Open(c.awaitNew(patience, second), ""))
}

func TestFailuresBeforeValidation(t *testing.T) {
	for _, tc := range []struct {
		cause     string
		isRefused bool
		prepare   func(c *cluster)
	}{
		{"external account", true, func(c *cluster) {
			strict, _ := newPebble(c.t, true)
			c.set(https.CAKey, c.serve(strict.ServeHTTP))
		}},
		{"email address", true, func(c *cluster) { c.set(https.EmailKey, "no address") }},
		{"does not trust", false, func(c *cluster) { c.roots = x509.NewCertPool() }},
		{"check the CA's URL", false, func(c *cluster) { c.set(https.CAKey, c.serve(http.NotFound)) }},
	} {
		t.Run(tc.cause, func(t *testing.T) {
			c := newCluster(t, "a")
			pebble, _ := newPebble(t, false)
			c.enable(c.serve(pebble.ServeHTTP), shop)
			tc.prepare(c)
			c.start("a", newRemote(c.trusted))
			if o := c.ask(patience, https.Request{ID: "1"}); !strings.Contains(o.Cause, tc.cause) || o.IsRefused != tc.isRefused {
				t.Errorf("got %s", o.Text())
			}
		})
	}
}

func TestRetryAfterCountsByTheClockOfTheCA(t *testing.T) {
	c := newCluster(t, "a")
	pebble, _ := newPebble(t, false)
	c.enable(c.serve(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Date", time.Now().Add(-5*time.Hour).UTC().Format(http.TimeFormat))
		if r.URL.Path != "/order-plz" {
			pebble.ServeHTTP(w, r)
			return
		}
		w.Header().Set("Content-Type", "application/problem+json")
		w.Header().Set("Retry-After", "7200")
		w.WriteHeader(http.StatusTooManyRequests)
		fmt.Fprintf(w, `{"type":%q,"detail":"too many new orders (300) from this account"}`, acme.ProblemTypeRateLimited)
	}), shop)
	c.start("a", newRemote(c.trusted))
	o := c.ask(patience, https.Request{ID: "1"})
	if time.Since(o.RetryAt).Round(time.Hour) != 3*time.Hour || o.History.HeldDomain != "*" || !o.IsRefused {
		t.Errorf("got %s", o.Text())
	}
}
