package client

import (
	"bytes"
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"slices"
	"strings"
	"sync"
	"time"
)

// TLSFiles are the paths of PEM files for https nodes. An empty path is none.
type TLSFiles struct {
	// CACert holds the certificates of the authorities to trust, instead of the system's.
	CACert string
	// Cert is what this client shows nodes that ask for a certificate, and Key is its key. They go together.
	Cert, Key string
}

var errHalfPair = errors.New("client: the certificate and its key must be set together")

// Config reads the files and returns what [Options].TLS takes, nil when there are none. Cert and Key are read again for
// each connection, so that they can be renewed; when they cannot be used then, the last ones that could be are.
func (f TLSFiles) Config() (*tls.Config, error) {
	if f == (TLSFiles{}) {
		return nil, nil //nolint:nilnil // nil means Go's own choice.
	}
	if (f.Cert == "") != (f.Key == "") {
		return nil, errHalfPair
	}
	conf := &tls.Config{MinVersion: tls.VersionTLS12}
	if f.CACert != "" {
		roots, err := readRoots(f.CACert)
		if err != nil {
			return nil, err
		}
		conf.RootCAs = roots
	}
	if f.Cert != "" {
		pair := &clientPair{files: f}
		if err := pair.load(); err != nil {
			return nil, err
		}
		conf.GetClientCertificate = pair.get
	}
	return conf, nil
}

// byteOrderMark begins files of some Windows programs. It would hide the first certificate of a PEM file.
const byteOrderMark = "\ufeff"

func readRoots(path string) (*x509.CertPool, error) {
	text, err := readFile(path)
	if err != nil {
		return nil, fmt.Errorf("client: CA certificates: %w", err)
	}
	roots := x509.NewCertPool()
	if !roots.AppendCertsFromPEM(bytes.TrimPrefix(text, []byte(byteOrderMark))) {
		return nil, fmt.Errorf("client: CA certificates: no PEM certificate found in %s", path)
	}
	return roots, nil
}

// clientPair is a certificate and its key, as they were when they could be read last.
type clientPair struct {
	files TLSFiles

	mu   sync.Mutex // guards last
	last tls.Certificate
}

func (p *clientPair) load() error {
	pair, err := p.files.readPair()
	if err != nil {
		return err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if last := p.last.Leaf; last == nil || isForClients(pair.Leaf) || !isForClients(last) || time.Now().After(last.NotAfter) {
		p.last = pair
	}
	return nil
}

// readPair is [tls.LoadX509KeyPair] with the size limit.
func (f TLSFiles) readPair() (tls.Certificate, error) {
	cert, certErr := readFile(f.Cert)
	key, keyErr := readFile(f.Key)
	pair, err := tls.X509KeyPair(cert, key)
	if err = cmp.Or(certErr, keyErr, err); err != nil {
		return tls.Certificate{}, fmt.Errorf("client: certificate %s and key %s: %w", f.Cert, f.Key, err)
	}
	return pair, nil
}

// CheckCert returns why Cert and Key, as they are now, cannot be used; nil without them.
func (f TLSFiles) CheckCert() error {
	if f.Cert == "" {
		return nil
	}
	pair, err := f.readPair()
	if err == nil && !isForClients(pair.Leaf) {
		err = fmt.Errorf("client: certificate %s is not a client certificate: it lacks the extended key usage clientAuth", f.Cert)
	}
	return err
}

func isForClients(c *x509.Certificate) bool {
	return c == nil || len(c.ExtKeyUsage) == 0 || slices.Contains(c.ExtKeyUsage, x509.ExtKeyUsageClientAuth) || slices.Contains(c.ExtKeyUsage, x509.ExtKeyUsageAny)
}

// get returns the pair also when the node does not list its authority: then the node can say why it refuses it.
func (p *clientPair) get(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
	_ = p.load() // The last pair stands in; the node tells when that has expired.
	p.mu.Lock()
	defer p.mu.Unlock()
	pair := p.last
	return &pair, nil
}

// handshakeAlerts are what a server answers to a handshake that it refuses. It has done nothing then, although with
// TLS 1.3 the request may have been on its way.
var handshakeAlerts = []tls.AlertError{
	40,  // handshake failure
	42,  // bad certificate
	43,  // unsupported certificate
	44,  // certificate revoked
	45,  // certificate expired
	46,  // certificate unknown
	48,  // unknown authority
	49,  // access denied
	70,  // protocol version
	112, // unrecognized name
	116, // certificate required
	120, // no application protocol
}

// isRefusedHandshake tells whether client and node did not agree on TLS, so that the node never saw the request.
func isRefusedHandshake(err error) bool {
	if _, ok := errors.AsType[*tls.CertificateVerificationError](err); ok {
		return true
	}
	if _, ok := errors.AsType[tls.RecordHeaderError](err); ok || errors.Is(err, http.ErrSchemeMismatch) {
		return true
	}
	op, ok := errors.AsType[*net.OpError](err)
	if !ok || op.Op != "remote error" {
		return false
	}
	// crypto/tls does not show the alert but in words.
	return slices.ContainsFunc(handshakeAlerts, func(alert tls.AlertError) bool { return op.Err.Error() == alert.Error() })
}

// loadSystemCAs reads them now if a handshake will need them. On a busy machine, that can take longer than the handshake may.
func loadSystemCAs(conf *tls.Config, urls []string) {
	if (conf == nil || conf.RootCAs == nil) && slices.ContainsFunc(urls, func(u string) bool { return strings.HasPrefix(u, "https:") }) {
		_, _ = x509.SystemCertPool() // The handshake reports an error.
	}
}

// maxFile is the size in bytes of the largest token, certificate or key file.
const maxFile = 4 << 20

// readFile reads such a file. It stands in for internal/base/smallfile, because this package imports no other of the module.
func readFile(path string) ([]byte, error) {
	file, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	content, err := io.ReadAll(io.LimitReader(file, maxFile+1))
	if len(content) > maxFile {
		return nil, fmt.Errorf("%s: the file is larger than the limit of %d MiB; is it the right file?", path, maxFile>>20)
	}
	return content, err
}
