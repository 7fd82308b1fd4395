package https

import (
	"bytes"
	"crypto/x509"
	"errors"
	"slices"
	"time"
)

// clockSkew is how far a CA's clock may be ahead.
const clockSkew = time.Minute

// A Validity is the period in which browsers accept a chain.
type Validity struct{ Start, End time.Time }

// Contains reports whether the chain is valid at some time.
func (v Validity) Contains(now time.Time) bool {
	return now.Add(clockSkew).After(v.Start) && !v.HasEnded(now)
}

// HasEnded reports whether the chain has expired.
func (v Validity) HasEnded(now time.Time) bool { return !now.Before(v.End) }

// OverdueAt returns when the chain should long have been replaced: with a quarter of its lifetime left, or three weeks if that is less.
func (v Validity) OverdueAt() time.Time {
	lifetime := max(v.End.Sub(v.Start), 0)
	return v.End.Add(-min(lifetime/4, 21*24*time.Hour))
}

// ValidityOf judges a chain that begins with its leaf. A browser needs only one path to a root, so the path that lasts longest counts, and
// that ends with its first certificate to expire. Roots do not count, because browsers have their own copies.
//
// The roots matter only if some certificate ends before the leaf. Nil stands for those of this machine.
func ValidityOf(chain []*x509.Certificate, roots *x509.CertPool) Validity {
	leaf := chain[0]
	endsEarlier := func(cert *x509.Certificate) bool { return cert.NotAfter.Before(leaf.NotAfter) }
	if !slices.ContainsFunc(chain, endsEarlier) {
		return Validity{leaf.NotBefore, leaf.NotAfter}
	}
	paths := trustedPaths(chain, roots)
	if len(paths) == 0 {
		paths = shortestPaths(chain)
	}
	var ends []time.Time
	for _, path := range paths {
		first := slices.MinFunc(path, func(a, b *x509.Certificate) int { return a.NotAfter.Compare(b.NotAfter) })
		ends = append(ends, first.NotAfter)
	}
	return Validity{leaf.NotBefore, slices.MaxFunc(ends, time.Time.Compare)}
}

// trustedPaths returns the certificates of a chain on each path to a root that outlasts the leaf, whatever their own dates.
func trustedPaths(chain []*x509.Certificate, roots *x509.CertPool) (paths [][]*x509.Certificate) {
	leaf := chain[0]
	options := x509.VerifyOptions{Roots: roots, Intermediates: x509.NewCertPool(), CurrentTime: leaf.NotAfter}
	for _, cert := range chain[1:] {
		extended := *cert
		extended.NotAfter = leaf.NotAfter
		options.Intermediates.AddCert(&extended)
	}
	verified, _ := leaf.Verify(options) // An error means that there is no path.
	for _, path := range verified {
		belowRoot := path[:len(path)-1]
		isUnused := func(cert *x509.Certificate) bool { return cert != leaf && !slices.ContainsFunc(belowRoot, cert.Equal) }
		paths = append(paths, slices.DeleteFunc(slices.Clone(chain), isUnused))
	}
	return paths
}

// shortestPaths returns the leaf with each of its issuers. Any certificate above them may be a cross-signed copy of the visitors' root.
func shortestPaths(chain []*x509.Certificate) (paths [][]*x509.Certificate) {
	leaf := chain[0]
	issuers := IssuersOf(leaf, chain)
	if len(issuers) == 0 || slices.ContainsFunc(issuers, IsSelfSigned) {
		return [][]*x509.Certificate{{leaf}}
	}
	for _, issuer := range issuers {
		paths = append(paths, []*x509.Certificate{leaf, issuer})
	}
	return paths
}

// IssuersOf returns the candidates whose key has signed a certificate. If Go cannot check the algorithm, the name is enough.
func IssuersOf(cert *x509.Certificate, candidates []*x509.Certificate) (issuers []*x509.Certificate) {
	for _, candidate := range candidates {
		if !bytes.Equal(candidate.RawSubject, cert.RawIssuer) {
			continue
		}
		err := candidate.CheckSignature(cert.SignatureAlgorithm, cert.RawTBSCertificate, cert.Signature)
		if err == nil || errors.Is(err, x509.ErrUnsupportedAlgorithm) {
			issuers = append(issuers, candidate)
		}
	}
	return issuers
}

// IsSelfSigned reports whether a certificate names itself as its issuer.
func IsSelfSigned(cert *x509.Certificate) bool { return bytes.Equal(cert.RawSubject, cert.RawIssuer) }
