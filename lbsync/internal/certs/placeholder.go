package certs

import (
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"slices"
	"time"

	"rollcall/internal/model/https"
	"rollcall/internal/model/pki"
)

// placeholderOrganization marks a placeholder's subject. A person who inspects the certificate reads it too.
const placeholderOrganization = "Rollcall placeholder until the CA issues a certificate"

// NewPlaceholder returns a self-signed certificate for a name of [Goal].Placeholders. It has no path.
func NewPlaceholder(name https.Name) (File, error) {
	keyPEM, err := pki.NewKey()
	if err != nil {
		return File{}, err
	}
	key, err := pki.ParseKey(keyPEM)
	if err != nil {
		return File{}, err
	}
	template := &x509.Certificate{
		Subject:     pkix.Name{Organization: []string{placeholderOrganization}},
		DNSNames:    []string{string(name)},
		NotBefore:   time.Unix(0, 0),
		NotAfter:    time.Date(9999, time.December, 31, 23, 59, 59, 0, time.UTC), // RFC 5280 has this for no expiry.
		KeyUsage:    x509.KeyUsageDigitalSignature,
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth},
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		return File{}, err
	}
	leaf, err := x509.ParseCertificate(der)
	if err != nil {
		return File{}, err
	}
	return File{Name: name, PEM: append(pki.EncodeCerts(leaf), keyPEM...), Chain: []*x509.Certificate{leaf}}, nil
}

func isPlaceholder(leaf *x509.Certificate) bool {
	return slices.Contains(leaf.Subject.Organization, placeholderOrganization)
}

// uncovered returns the names that have no file. An expired one counts, because it completes a handshake as well as a placeholder does.
func (all files) uncovered(names []https.Name) []https.Name {
	return slices.DeleteFunc(slices.Clone(names), func(name https.Name) bool { return all.covering(name) != nil })
}
