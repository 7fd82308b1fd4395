// Package httpstest makes certificates for visitors, for tests.
package httpstest

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"time"

	"rollcall/internal/model/https"
)

// A Pair is a certificate with its private key.
type Pair struct {
	Cert *x509.Certificate
	Key  crypto.Signer
	// Intermediates follow it in a chain, its issuer first.
	Intermediates []*x509.Certificate
}

// NewCA returns a root that is valid at any time that a test uses.
func NewCA(name string) Pair {
	template := &x509.Certificate{
		Subject: pkix.Name{CommonName: name}, NotBefore: time.Unix(0, 0), NotAfter: time.Unix(0, 0).AddDate(200, 0, 0),
		IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign,
	}
	key := must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))
	return Pair{Cert: template, Key: key}.sign(template, key)
}

// Issue returns a leaf that this CA has signed.
func (p Pair) Issue(start, end time.Time, names ...string) Pair {
	return p.IssueFor(must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader)), start, end, names...)
}

// IssueFor is [Pair.Issue] with a given key.
func (p Pair) IssueFor(key crypto.Signer, start, end time.Time, names ...string) Pair {
	template := &x509.Certificate{
		Subject: pkix.Name{CommonName: names[0]}, DNSNames: names, NotBefore: start, NotAfter: end,
		KeyUsage: x509.KeyUsageDigitalSignature, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth},
	}
	return p.sign(template, key)
}

func (p Pair) sign(template *x509.Certificate, key crypto.Signer) Pair {
	der := must(x509.CreateCertificate(rand.Reader, template, p.Cert, key.Public(), p.Key))
	signed := Pair{Cert: must(x509.ParseCertificate(der)), Key: key}
	if !https.IsSelfSigned(p.Cert) {
		signed.Intermediates = p.Chain()
	}
	return signed
}

// Certify returns another CA with a certificate from this one: an intermediate, or a cross-signed root.
func (p Pair) Certify(ca Pair, end time.Time) Pair {
	template := *ca.Cert
	template.NotAfter = end
	return p.sign(&template, ca.Key)
}

// SelfSigned returns a leaf that is its own issuer.
func (p Pair) SelfSigned() Pair {
	template := *p.Cert
	template.AuthorityKeyId = nil
	template.RawIssuer = template.RawSubject
	return Pair{Cert: &template, Key: p.Key}.sign(&template, p.Key)
}

// Chain returns the certificate and its intermediates.
func (p Pair) Chain() []*x509.Certificate {
	return append([]*x509.Certificate{p.Cert}, p.Intermediates...)
}

// ChainPEM returns the chain's file.
func (p Pair) ChainPEM() []byte { return p.Stored(https.Origin{}).ChainPEM() }

// CertPEM returns the certificate's file.
func (p Pair) CertPEM() []byte {
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: p.Cert.Raw})
}

// KeyPEM returns the key's file.
func (p Pair) KeyPEM() []byte {
	return pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: must(x509.MarshalPKCS8PrivateKey(p.Key))})
}

// Stored returns the certificate as the registry would have it, with a key that nobody can decrypt.
func (p Pair) Stored(origin https.Origin) *https.Certificate {
	key := &pem.Block{Type: https.SealedKey, Bytes: []byte("sealed")}
	return &https.Certificate{Chain: p.Chain(), Key: key, Origin: origin}
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}
