//go:build linux

package e2e

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"rollcall/internal/model/pki"
	"rollcall/internal/test/process"
	"rollcall/lbsync/lbtest"
)

// A pebbleCA is Debian's Pebble with a DNS server, in which all names point to the first load balancer.
type pebbleCA struct {
	*process.Process
	url string
	// env makes a machine trust it, and roots a visitor.
	env   []string
	roots *x509.CertPool

	httpPort, log string
}

// balancerIP returns an address of the loopback whose port 443 no other test uses. Numbers start at 1.
func (p *pebbleCA) balancerIP(number int) string {
	port, _ := strconv.Atoi(p.httpPort)
	return fmt.Sprintf("127.%d.%d.%d", port>>8, port&0xff, number)
}

// balancerBind returns where a load balancer must take plain HTTP.
func (p *pebbleCA) balancerBind(number int) string {
	return net.JoinHostPort(p.balancerIP(number), p.httpPort)
}

// startPebbleCA listens at an IP that the nodes reach.
func startPebbleCA(t *testing.T, ip string, lifetime time.Duration) *pebbleCA {
	t.Helper()
	dir := t.TempDir()
	freeAddr := func(ip string) string { return net.JoinHostPort(ip, lbtest.FreePort(t)) }
	api := freeAddr(ip)
	management := freeAddr(ip)
	dns := freeAddr("127.0.0.1")
	p := &pebbleCA{url: "https://" + api + "/dir", roots: x509.NewCertPool(), httpPort: lbtest.FreePort(t), log: filepath.Join(dir, "log")}
	pair := filepath.Join(dir, "api.pem")
	trusted := writeServerPair(t, pair, ip)
	p.roots.AppendCertsFromPEM(trusted)
	config := filepath.Join(dir, "pebble.json")
	must(t, os.WriteFile(config, fmt.Appendf(nil, `{"pebble": {"listenAddress": %q, "managementListenAddress": %q, "certificate": %[3]q,
		"privateKey": %[3]q, "httpPort": %s, "certificateValidityPeriod": %.0f}}`, api, management, pair, p.httpPort, lifetime.Seconds()), 0o600))

	p.start(t, lbtest.Program(t, "pebble-challtestsrv"), "-dns01", dns, "-management", freeAddr("127.0.0.1"),
		"-defaultIPv4", p.balancerIP(1), "-defaultIPv6", "", "-http01", "", "-https01", "", "-tlsalpn01", "")
	p.Process = p.start(t, lbtest.Program(t, "pebble"), "-config", config, "-dnsserver", dns)
	root := p.awaitRoot(t, management)
	p.roots.AppendCertsFromPEM(root)
	bundle := filepath.Join(dir, "trusted.pem")
	must(t, os.WriteFile(bundle, append(trusted, root...), 0o644))
	p.env = []string{"SSL_CERT_FILE=" + bundle, "HTTPS_PROXY=", "https_proxy="}
	return p
}

// writeServerPair writes a certificate for an IP with its key, and returns its CA.
func writeServerPair(t *testing.T, path, ip string) []byte {
	t.Helper()
	keyPEM, err := pki.NewKey()
	must(t, err)
	key, err := pki.ParseKey(keyPEM)
	must(t, err)
	ca, err := pki.NewCA(key, time.Now())
	must(t, err)
	cert, err := ca.Issue(pki.Identity{Role: pki.Node, Name: "pebble"}, key.Public(), []string{ip}, time.Now(), 24*time.Hour)
	must(t, err)
	must(t, os.WriteFile(path, append(pki.EncodeCerts(cert), keyPEM...), 0o600))
	return pki.EncodeCerts(ca.Cert)
}

func (p *pebbleCA) start(t *testing.T, args ...string) *process.Process {
	t.Helper()
	log, err := os.OpenFile(p.log, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	must(t, err)
	env := []string{"PEBBLE_VA_NOSLEEP=1", "PEBBLE_WFE_NONCEREJECT=0", "PEBBLE_AUTHZREUSE=0"}
	started := &process.Process{Args: args, Env: env, Output: log}
	must(t, started.Start())
	t.Cleanup(func() {
		_ = started.Signal(syscall.SIGKILL) // The test may have ended it.
		started.Wait()
		log.Close()
	})
	return started
}

func (p *pebbleCA) awaitRoot(t *testing.T, management string) (root []byte) {
	t.Helper()
	transport := &http.Transport{TLSClientConfig: &tls.Config{RootCAs: p.roots}, DisableKeepAlives: true}
	pollSlowly(t, time.Minute, "Pebble starts", func() bool {
		req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "https://"+management+"/roots/0", http.NoBody)
		must(t, err)
		resp, err := transport.RoundTrip(req)
		if err != nil {
			return false
		}
		defer resp.Body.Close()
		root, err = io.ReadAll(resp.Body)
		return err == nil
	})
	return root
}

// issued returns how many certificates it has issued.
func (p *pebbleCA) issued(t *testing.T) int {
	t.Helper()
	log, err := os.ReadFile(p.log)
	must(t, err)
	return strings.Count(string(log), "Issued certificate serial")
}
