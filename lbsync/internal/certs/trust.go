package certs

import (
	"crypto/x509"
	"maps"
	"time"

	"rollcall/internal/security/sitekeys"
)

// rootsAge is how often the machine's CAs are read again while some certificate is not trusted.
const rootsAge = 10 * time.Second

// trust remembers which chains the machine trusts, because verifying a thousand takes a second.
type trust struct {
	load     func() *x509.CertPool
	roots    *x509.CertPool
	loadedAt time.Time
	byID     map[string]bool
}

func (t *trust) has(f *file) bool { return f.upload != "" || t.hasChain(f.id, f.Chain) }

func (t *trust) hasChain(id string, chain []*x509.Certificate) bool {
	if t.byID[id] {
		return true
	}
	t.refresh()
	if _, isKnown := t.byID[id]; !isKnown {
		t.byID[id] = sitekeys.IsTrusted(chain, t.roots, time.Now())
	}
	return t.byID[id]
}

func (t *trust) refresh() {
	if time.Since(t.loadedAt) < rootsAge {
		return
	}
	t.loadedAt = time.Now()
	if roots := t.load(); !roots.Equal(t.roots) {
		t.roots = roots
		maps.DeleteFunc(t.byID, func(_ string, isTrusted bool) bool { return !isTrusted })
	}
}
