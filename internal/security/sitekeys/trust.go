package sitekeys

import (
	"crypto/x509"
	"os"
	"time"

	"rollcall/internal/model/https"
)

// bundles are where Debian, Red Hat and Alpine keep the trusted CAs.
var bundles = []string{"/etc/ssl/certs/ca-certificates.crt", "/etc/pki/tls/certs/ca-bundle.crt", "/etc/ssl/cert.pem"}

// SystemRoots returns the CAs that the machine trusts. Go reads them only once, so it adds those that were installed since the start.
// It takes milliseconds.
func SystemRoots() *x509.CertPool {
	roots, err := x509.SystemCertPool()
	if err != nil {
		roots = x509.NewCertPool()
	}
	for _, path := range append([]string{os.Getenv("SSL_CERT_FILE")}, bundles...) {
		if bundle, err := os.ReadFile(path); err == nil {
			roots.AppendCertsFromPEM(bundle)
			break
		}
	}
	return roots
}

// IsTrusted reports whether a chain leads to one of the roots. It ignores the leaf's names, and whether the chain is valid now.
func IsTrusted(chain []*x509.Certificate, roots *x509.CertPool, now time.Time) bool {
	leaf := chain[0]
	options := x509.VerifyOptions{Roots: roots, Intermediates: x509.NewCertPool(), CurrentTime: now}
	switch validity := https.ValidityOf(chain, roots); {
	case now.Before(validity.Start):
		options.CurrentTime = validity.Start
	case now.After(validity.End):
		options.CurrentTime = validity.End
	}
	for _, cert := range chain[1:] {
		options.Intermediates.AddCert(cert)
	}
	_, err := leaf.Verify(options)
	return err == nil
}
