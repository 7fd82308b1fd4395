package https

import (
	"crypto/sha256"
	"crypto/x509"
	"encoding/hex"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"rollcall/internal/base/text"
)

const (
	// MaxUpload is the largest size of a chain and its key in PEM, in bytes. HAProxy takes them in one buffer of 16 KiB.
	MaxUpload = 14 << 10

	// SealedKey is the PEM type of a private key that only nodes can decrypt.
	SealedKey = "ROLLCALL SEALED KEY"
	// ScriptKey is the PEM type of one that the token of rollcall-https decrypts.
	ScriptKey = "ENCRYPTED PRIVATE KEY"
)

// A Certificate is a chain with its encrypted key. They share one value, so that concurrent writes cannot mismatch them.
type Certificate struct {
	// Chain begins with the leaf.
	Chain []*x509.Certificate
	Key   *pem.Block
	Origin

	validity Validity // zero unless it was parsed
}

// An Origin follows the PEM blocks as a line of JSON, which OpenSSL ignores. It is zero for what rollcall-https has stored with lego.
type Origin struct {
	Stored time.Time `json:"stored,omitzero"`
	// CA is the URL of the ACME directory.
	CA         string `json:"ca,omitempty"`
	IsUploaded bool   `json:"uploaded,omitempty"`
	// IsForRoute is true if its renewal ends with the name's last route.
	IsForRoute bool `json:"for_route,omitempty"`
	// IsSuspect is true for an upload that is self-signed or lacks its intermediate, unless the operator has insisted on it.
	IsSuspect bool `json:"suspect,omitempty"`
	// HasSameEnd is true if its chain ends when the previous one did, as when the CA keeps an intermediate that is about to expire.
	HasSameEnd bool `json:"same_end,omitempty"`
}

// ParseCertificate reads a value of [IssuedDir] or [UploadedDir].
func ParseCertificate(value string) (*Certificate, error) {
	c := &Certificate{}
	block, rest := pem.Decode([]byte(value))
	for ; block != nil; block, rest = pem.Decode(rest) {
		switch block.Type {
		case "CERTIFICATE":
			cert, err := x509.ParseCertificate(block.Bytes)
			if err != nil {
				return nil, err
			}
			c.Chain = append(c.Chain, cert)
		case SealedKey, ScriptKey:
			c.Key = block
		}
	}
	switch {
	case len(c.Chain) == 0:
		return nil, errors.New("the value has no certificate")
	case c.Key == nil:
		return nil, errors.New("the value has no encrypted key")
	}
	c.validity = ValidityOf(c.Chain, nil)
	if strings.TrimSpace(string(rest)) == "" {
		return c, nil
	}
	if err := json.Unmarshal(rest, &c.Origin); err != nil {
		return nil, fmt.Errorf("invalid text after the key: %w", err)
	}
	return c, nil
}

// Text returns the value for the registry.
func (c *Certificate) Text() string {
	return string(c.ChainPEM()) + string(pem.EncodeToMemory(c.Key)) + text.MustJSON("certificate's origin", c.Origin) + "\n"
}

// ChainPEM returns the chain without the key.
func (c *Certificate) ChainPEM() (chain []byte) {
	for _, cert := range c.Chain {
		chain = append(chain, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: cert.Raw})...)
	}
	return chain
}

// Leaf returns the site's own certificate.
func (c *Certificate) Leaf() *x509.Certificate { return c.Chain[0] }

// Validity is [ValidityOf] the chain on this machine.
func (c *Certificate) Validity() Validity {
	if c.validity.End.IsZero() {
		return ValidityOf(c.Chain, nil)
	}
	return c.validity
}

// ID is [IDOf] the chain.
func (c *Certificate) ID() string { return IDOf(c.Chain) }

// IsFromScript reports whether rollcall-https has stored it with lego.
func (c *Certificate) IsFromScript() bool { return c.Stored.IsZero() }

// IDOf identifies a chain in reports. Adding a forgotten intermediate certificate changes it.
func IDOf(chain []*x509.Certificate) string {
	hash := sha256.New()
	for _, cert := range chain {
		hash.Write(cert.Raw)
	}
	return hex.EncodeToString(hash.Sum(nil)[:6])
}

// NamesOf returns the valid DNS names of a leaf, in its order.
func NamesOf(leaf *x509.Certificate) (names []Name) {
	for _, listed := range leaf.DNSNames {
		name, err := ParseName(listed)
		if err == nil && !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	return names
}

// Lists reports whether a leaf has exactly that name.
func Lists(leaf *x509.Certificate, name Name) bool {
	return slices.ContainsFunc(leaf.DNSNames, func(listed string) bool {
		if !strings.EqualFold(strings.TrimSuffix(listed, "."), string(name)) { // Parsing hundreds of names for each of them is slow.
			return false
		}
		parsed, err := ParseName(listed)
		return err == nil && parsed == name
	})
}

// Covers reports whether a leaf has a name, or its wildcard.
func Covers(leaf *x509.Certificate, name Name) bool {
	return Lists(leaf, name) || Lists(leaf, name.Wildcard())
}
