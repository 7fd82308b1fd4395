// Package tlstest is for tests of TLS: authorities, certificates and clients of their own.
package tlstest

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"io"
	"math/big"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// CA is an authority of a test's own.
type CA struct {
	cert *x509.Certificate
	key  *ecdsa.PrivateKey
	PEM  []byte // its certificate
}

// Cert says what a certificate is to be like; its zero value is a node's at 127.0.0.1.
type Cert struct {
	Name   string // the one name; "" means 127.0.0.1
	Client bool   // for clients, not for servers
	End    time.Time
}

// Pair is a certificate and its key.
type Pair struct{ Cert, Key []byte }

// NewCA makes an authority.
func NewCA(t *testing.T, name string) *CA {
	t.Helper()
	key := newKey(t)
	template := &x509.Certificate{
		SerialNumber: newSerial(t), Subject: pkix.Name{CommonName: name}, IsCA: true, BasicConstraintsValid: true,
		NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(24 * time.Hour), KeyUsage: x509.KeyUsageCertSign,
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, &key.PublicKey, key)
	if err != nil {
		t.Fatal(err)
	}
	cert, err := x509.ParseCertificate(der)
	if err != nil {
		t.Fatal(err)
	}
	return &CA{cert: cert, key: key, PEM: pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})}
}

func newKey(t *testing.T) *ecdsa.PrivateKey {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	return key
}

func newSerial(t *testing.T) *big.Int {
	t.Helper()
	n, err := rand.Int(rand.Reader, big.NewInt(1<<62))
	if err != nil {
		t.Fatal(err)
	}
	return n
}

// Issue makes a certificate.
func (ca *CA) Issue(t *testing.T, want Cert) Pair {
	t.Helper()
	key := newKey(t)
	if want.End.IsZero() {
		want.End = time.Now().Add(12 * time.Hour)
	}
	template := &x509.Certificate{
		SerialNumber: newSerial(t), Subject: pkix.Name{CommonName: "test"}, NotBefore: time.Now().Add(-2 * time.Hour), NotAfter: want.End,
		KeyUsage: x509.KeyUsageDigitalSignature, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth},
	}
	if want.Client {
		template.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}
	}
	if want.Name != "" {
		template.DNSNames = []string{want.Name}
	} else {
		template.IPAddresses = []net.IP{net.IPv4(127, 0, 0, 1)}
	}
	der, err := x509.CreateCertificate(rand.Reader, template, ca.cert, &key.PublicKey, ca.key)
	if err != nil {
		t.Fatal(err)
	}
	keyDER, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		t.Fatal(err)
	}
	return Pair{
		Cert: pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}),
		Key:  pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: keyDER}),
	}
}

// Dir holds PEM files.
type Dir string

// NewDir makes one that goes when the test ends.
func NewDir(t *testing.T) Dir {
	t.Helper()
	return Dir(t.TempDir())
}

// Write puts a file in place as a whole and returns its path.
func (d Dir) Write(t *testing.T, name string, content []byte) string {
	t.Helper()
	path := filepath.Join(string(d), name)
	if err := os.WriteFile(path+".new", content, 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.Rename(path+".new", path); err != nil {
		t.Fatal(err)
	}
	return path
}

// WritePair writes NAME.pem and NAME.key and returns their paths.
func (d Dir) WritePair(t *testing.T, name string, pair Pair) (cert, key string) {
	t.Helper()
	return d.Write(t, name+".pem", pair.Cert), d.Write(t, name+".key", pair.Key)
}

// Client trusts one authority. Its connections are its own.
type Client struct {
	http.Client
	Conf *tls.Config
}

// NewClient makes a client that shows one of its own certificates, if it has any.
func NewClient(t *testing.T, ca *CA, own ...Pair) *Client {
	t.Helper()
	conf := &tls.Config{RootCAs: x509.NewCertPool(), MinVersion: tls.VersionTLS12}
	conf.RootCAs.AddCert(ca.cert)
	for _, pair := range own {
		cert, err := tls.X509KeyPair(pair.Cert, pair.Key)
		if err != nil {
			t.Fatal(err)
		}
		// As curl does: whether the node lists the authority or not.
		conf.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &cert, nil }
	}
	transport := &http.Transport{TLSClientConfig: conf, ForceAttemptHTTP2: true}
	t.Cleanup(transport.CloseIdleConnections)
	return &Client{
		Transport: transport, Timeout: 30 * time.Second,
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
		Conf:          conf,
	}
}

// Ask returns status and body of an answer.
func (c *Client) Ask(t *testing.T, method, url, form string) (status int, body string, err error) {
	t.Helper()
	r, err := http.NewRequestWithContext(t.Context(), method, url, strings.NewReader(form))
	if err != nil {
		t.Fatal(err)
	}
	r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	resp, err := c.Do(r)
	if err != nil {
		return 0, "", err
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	return resp.StatusCode, string(text), err
}

// Want checks status and a part of the body.
func (c *Client) Want(t *testing.T, url string, status int, text string) {
	t.Helper()
	got, body, err := c.Ask(t, http.MethodGet, url, "")
	if err != nil || got != status || !strings.Contains(body, text) {
		t.Errorf("GET %s: %d %.200q, %v; want %d, %q", url, got, body, err, status, text)
	}
}
