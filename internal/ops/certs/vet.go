package certs

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/x509"
	"fmt"
	"slices"
	"time"

	"rollcall/internal/model/https"
	"rollcall/internal/security/sitekeys"
)

// A verdict says what visitors would make of an upload. An untrusted chain alone proves nothing: they may have its CA, or be a CDN.
type verdict struct {
	// defect says why browsers provably refuse it, and what to do. It is empty for no proof.
	defect string
	// distrust says why this machine does not trust it. It is empty for a trusted chain.
	distrust string
	// isSuspect is true if it is self-signed or shows that it lacks its intermediate. Only some clients accept that.
	isSuspect bool
}

// vet judges the chain that an upload would be stored with.
func (v view) vet(u Upload, chain []*x509.Certificate, roots *x509.CertPool) verdict {
	leaf := chain[0]
	var found verdict
	if !sitekeys.IsTrusted(chain, roots, v.now) {
		found = v.whyUntrusted(chain)
		found.defect = u.brokenLink(roots, v.now)
	}
	key, isECDSA := leaf.PublicKey.(*ecdsa.PublicKey)
	if isECDSA && key.Curve == elliptic.P521() {
		found.defect = "Chrome and Edge do not accept its P-521 key; " + keyRemedy
	}
	return found
}

func (v view) whyUntrusted(chain []*x509.Certificate) verdict {
	last := chain[len(chain)-1]
	isAlone := len(chain) == 1
	switch {
	case isAlone && https.IsSelfSigned(last):
		return verdict{distrust: "it is self-signed, so browsers refuse it", isSuspect: true}
	case https.IsSelfSigned(last):
		return verdict{distrust: fmt.Sprintf("this machine does not trust its CA %q, so browsers may refuse it", last.Issuer)}
	case isAlone && (len(last.IssuingCertificateURL) > 0 || v.knowsIntermediateOf(last)):
		return verdict{distrust: lacksIssuer(last), isSuspect: true}
	}
	const causes = "an intermediate certificate is missing (use fullchain.pem), or the CA is private, such as a CDN's origin CA"
	return verdict{distrust: fmt.Sprintf("this machine does not trust its issuer %q: %s", last.Issuer, causes)}
}

func lacksIssuer(leaf *x509.Certificate) string {
	return fmt.Sprintf("the chain lacks the certificate of its issuer %q; pass the file that has both, such as fullchain.pem", leaf.Issuer)
}

// knowsIntermediateOf reports whether some stored chain has the intermediate certificate that has issued a leaf.
func (v view) knowsIntermediateOf(leaf *x509.Certificate) bool {
	for _, all := range []map[https.Name]https.Stored{v.Uploaded, v.Issued} {
		for _, stored := range all {
			if hasIntermediateOf(stored.Certificate, leaf) {
				return true
			}
		}
	}
	return false
}

func hasIntermediateOf(c *https.Certificate, leaf *x509.Certificate) bool {
	return c != nil && slices.ContainsFunc(https.IssuersOf(leaf, c.Chain), isIntermediate)
}

func isIntermediate(cert *x509.Certificate) bool { return !https.IsSelfSigned(cert) }

// brokenLink returns why the files provably lead to no root, and what to do. It is empty for no proof.
func (u Upload) brokenLink(roots *x509.CertPool, now time.Time) string {
	const remedy = "get the current chain from your CA"
	validity := https.ValidityOf(chainOf(u.leaf, u.certs), roots)
	isNamesake := func(cert *x509.Certificate) bool {
		return isIntermediate(cert) && slices.Equal(cert.RawSubject, u.leaf.RawIssuer)
	}
	switch {
	case validity.HasEnded(now):
		return fmt.Sprintf("an intermediate certificate that it needs expired at %s; %s", moment(validity.End), remedy)
	case len(https.IssuersOf(u.leaf, u.certs)) == 0 && slices.ContainsFunc(u.certs, isNamesake):
		return fmt.Sprintf("its signature does not match the intermediate certificate %q; %s", u.leaf.Issuer, remedy)
	}
	return ""
}

// objection returns why an untrusted upload must not replace what the visitors of some names get now. It is empty for no reason.
func (v view) objection(c *https.Certificate, found verdict, names []https.Name, roots *x509.CertPool) string {
	var trusted, complete []https.Name
	isSelfSigned := https.IsSelfSigned(c.Leaf())
	for _, name := range names {
		site := v.visited(name).Wanted
		switch previous := site.Certificate; {
		case !v.isValid(previous):
		case sitekeys.IsTrusted(previous.Chain, roots, v.now):
			trusted = append(trusted, name)
		case !site.Redirects || !found.isSuspect:
		case slices.ContainsFunc(previous.Chain[1:], isIntermediate), isSelfSigned && !https.IsSelfSigned(previous.Leaf()):
			complete = append(complete, name)
		}
	}
	switch {
	case len(trusted) > 0:
		return fmt.Sprintf("it would replace a trusted one for %s, and %s", list(trusted), found.distrust)
	case len(complete) > 0:
		return fmt.Sprintf("it would replace a complete chain for %s, and %s", list(complete), found.distrust)
	}
	return ""
}
