// Package pki is the cluster's CA and the certificates that it issues to machines. It reads no file and no clock.
package pki

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/base32"
	"encoding/pem"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"time"
)

const (
	// caLifetime is long because nothing rotates the CA.
	caLifetime = 20 * 365 * 24 * time.Hour
	// backdate is how far a verifier's clock may be behind the issuer's.
	backdate = time.Hour
	// rolePrefix precedes the role in the organization of a certificate's subject.
	rolePrefix = "rollcall:"
)

// A Role is what a machine or an API token is to the cluster. The rules file says what each role may do.
type Role string

// The roles. Reader, Deployer and Admin are for API tokens, and the others for machines.
const (
	Node     Role = "node"
	Host     Role = "host"
	Balancer Role = "balancer"
	Sync     Role = "sync"   // registers the pods of its services
	Forget   Role = "forget" // forgets the load balancers of deleted pods
	Reader   Role = "reader"
	Deployer Role = "deployer" // drains the hosts of its services, and moves routes among them
	Admin    Role = "admin"
)

// IsMachine reports whether machines join with this role.
func (r Role) IsMachine() bool { return r == Node || r == Host || r == Balancer || r.IsHooks() }

// IsHooks reports whether the role is for pods that run "registry hooks".
func (r Role) IsHooks() bool { return r == Sync || r == Forget }

// HasServices reports whether a credential with this role is limited to the services of its token.
func (r Role) HasServices() bool { return r == Host || r == Sync || r == Deployer }

// IsValid reports whether the role exists.
func (r Role) IsValid() bool { return r.IsMachine() || r == Reader || r == Deployer || r == Admin }

// An Identity is what a certificate of the cluster's CA says about its machine.
type Identity struct {
	// ID is the fingerprint of the machine's public key. It stays the same when the certificate is renewed.
	ID   string `json:"id"`
	Role Role   `json:"role"`
	Name string `json:"name"`
	// Services are those that a host or a pod sync may register in.
	Services []string `json:"services,omitempty"`
	// Declared are the addresses of a machine that has joined through a shared URL. A node has none.
	Declared []netip.Addr `json:"-"`
	// Issued is when the certificate was issued. Only [IdentityOf] sets it.
	Issued time.Time `json:"-"`
}

// commonName returns the name in a certificate. A release that does not know the role applies its rules for other certificates, and a
// machine chooses its own name. The slashes keep that from matching a name or a wildcard in those rules.
func (id Identity) commonName() string {
	if id.Role.IsHooks() {
		return "/" + id.Name + "/"
	}
	return id.Name
}

// IdentityOf reads the identity in a certificate. It does not verify the certificate.
func IdentityOf(cert *x509.Certificate) (id Identity, ok bool) {
	if len(cert.Subject.Organization) != 1 {
		return id, false
	}
	role, ok := strings.CutPrefix(cert.Subject.Organization[0], rolePrefix)
	if !ok || !Role(role).IsMachine() {
		return id, false
	}
	services := slices.Sorted(slices.Values(cert.Subject.OrganizationalUnit))
	name := strings.Trim(cert.Subject.CommonName, "/")
	id = Identity{
		ID: Fingerprint(cert.RawSubjectPublicKeyInfo), Role: Role(role), Name: name, Services: services, Issued: cert.NotBefore.Add(backdate),
	}
	for _, ip := range cert.IPAddresses {
		if address, ok := netip.AddrFromSlice(ip); ok && id.Role != Node {
			id.Declared = append(id.Declared, address)
		}
	}
	return id, true
}

// Fingerprint returns the first 130 bits of the SHA-256 of a public key in DER, as 26 letters and digits.
func Fingerprint(publicKey []byte) string {
	sum := sha256.Sum256(publicKey)
	return strings.ToLower(base32.StdEncoding.EncodeToString(sum[:])[:26])
}

// Lifetime returns the lifetime that a certificate of the cluster's CA was issued with.
func Lifetime(cert *x509.Certificate) time.Duration {
	return cert.NotAfter.Sub(cert.NotBefore) - backdate
}

// IsDue reports whether a certificate needs renewal: a third of its lifetime has passed, or it was issued by a clock that was ahead.
func IsDue(cert *x509.Certificate, now time.Time) bool {
	return cert.NotAfter.Sub(now) < Lifetime(cert)*2/3 || now.Before(cert.NotBefore)
}

// A CA issues certificates.
type CA struct {
	Cert *x509.Certificate
	Key  crypto.Signer
}

// NewCA returns a self-signed CA with the given key.
func NewCA(key crypto.Signer, now time.Time) (*CA, error) {
	template := &x509.Certificate{
		Subject: pkix.Name{CommonName: "Rollcall CA"}, NotBefore: now.Add(-backdate), NotAfter: now.Add(caLifetime),
		IsCA: true, BasicConstraintsValid: true, MaxPathLenZero: true, KeyUsage: x509.KeyUsageCertSign,
	}
	cert, err := sign(template, template, key.Public(), key)
	return &CA{cert, key}, err
}

// ParseCA returns the CA whose key is given, from a PEM bundle that may hold other CAs too.
func ParseCA(bundle, keyPEM []byte) (*CA, error) {
	key, err := ParseKey(keyPEM)
	if err != nil {
		return nil, err
	}
	certs, err := ParseCerts(bundle)
	if err != nil {
		return nil, err
	}
	for _, cert := range certs {
		if public, ok := cert.PublicKey.(interface{ Equal(crypto.PublicKey) bool }); ok && cert.IsCA && public.Equal(key.Public()) {
			return &CA{cert, key}, nil
		}
	}
	return nil, errors.New("no CA certificate matches the key")
}

// Pin returns the fingerprint by which a join token names the CA.
func (ca *CA) Pin() string { return Fingerprint(ca.Cert.RawSubjectPublicKeyInfo) }

// Issue returns a certificate for a public key. Only a node's certificate is valid for a server, and only that gets addresses.
func (ca *CA) Issue(id Identity, key crypto.PublicKey, addresses []string, now time.Time, lifetime time.Duration) (*x509.Certificate, error) {
	template := &x509.Certificate{
		Subject:   pkix.Name{CommonName: id.commonName(), Organization: []string{rolePrefix + string(id.Role)}, OrganizationalUnit: id.Services},
		NotBefore: now.Add(-backdate), NotAfter: now.Add(lifetime),
		KeyUsage: x509.KeyUsageDigitalSignature, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}, BasicConstraintsValid: true,
	}
	for _, ip := range id.Declared {
		template.IPAddresses = append(template.IPAddresses, ip.AsSlice())
	}
	if id.Role == Node {
		template.ExtKeyUsage = append(template.ExtKeyUsage, x509.ExtKeyUsageServerAuth)
		for _, address := range addresses {
			if ip := net.ParseIP(address); ip != nil {
				template.IPAddresses = append(template.IPAddresses, ip)
			} else {
				template.DNSNames = append(template.DNSNames, address)
			}
		}
	}
	return sign(template, ca.Cert, key, ca.Key)
}

// Addresses returns the IP addresses and DNS names in a certificate.
func Addresses(cert *x509.Certificate) []string {
	var all []string
	for _, ip := range cert.IPAddresses {
		all = append(all, ip.String())
	}
	return append(all, cert.DNSNames...)
}

func sign(template, parent *x509.Certificate, public crypto.PublicKey, key crypto.Signer) (*x509.Certificate, error) {
	der, err := x509.CreateCertificate(rand.Reader, template, parent, public, key)
	if err != nil {
		return nil, fmt.Errorf("failed to issue certificate: %w", err)
	}
	return x509.ParseCertificate(der)
}

// NewKey returns a new private key in PEM.
func NewKey() ([]byte, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, err
	}
	der, err := x509.MarshalPKCS8PrivateKey(key)
	return pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der}), err
}

// ParseKey reads a private key in PEM and PKCS #8.
func ParseKey(text []byte) (crypto.Signer, error) {
	block, _ := pem.Decode(text)
	if block == nil {
		return nil, errors.New("no private key in PEM format")
	}
	key, err := x509.ParsePKCS8PrivateKey(block.Bytes)
	if err != nil {
		return nil, err
	}
	signer, ok := key.(crypto.Signer)
	if !ok {
		return nil, errors.New("the key cannot sign")
	}
	return signer, nil
}

// EncodeCerts returns certificates in PEM.
func EncodeCerts(certs ...*x509.Certificate) []byte {
	var text []byte
	for _, cert := range certs {
		text = append(text, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: cert.Raw})...)
	}
	return text
}

// ParseCerts reads one or more certificates in PEM.
func ParseCerts(text []byte) ([]*x509.Certificate, error) {
	var certs []*x509.Certificate
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		if block.Type != "CERTIFICATE" {
			continue
		}
		cert, err := x509.ParseCertificate(block.Bytes)
		if err != nil {
			return nil, err
		}
		certs = append(certs, cert)
	}
	if certs == nil {
		return nil, errors.New("no certificate in PEM format")
	}
	return certs, nil
}
