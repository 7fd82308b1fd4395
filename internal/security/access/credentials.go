package access

import (
	"crypto/x509"
	"errors"
	"hash/maphash"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// maxCredentials is how many verified credentials are remembered. One takes some 2 kB.
const maxCredentials = 200_000

// credential is a certificate or a JWT that was verified.
type credential struct {
	*identity
	text   string  // the JWT, or the certificate in DER
	issuer *issuer // nil for a certificate
	key    string  // the thumbprint of the issuer's key that has signed it
	until  time.Time
	caller atomic.Pointer[caller] // by the rules that it was last asked for
}

// credentials remembers what was verified until it ends. To verify a signature takes longer than a heartbeat, and a SHA-256 of the whole
// a twentieth of it.
type credentials struct {
	seed  maphash.Seed // unknown to clients, so that they cannot choose a hash
	mu    sync.RWMutex
	known map[uint64]*credential // by the hash of the text
	sweep int                    // the number at which those that have ended are removed next
}

var errEnded = errors.New("the credential has expired")

// remember returns the caller of a credential. It verifies one that is not known, or whose key is not the issuer's any more.
func (c *Control) remember(text string, rules *ruleset, verify func() (*credential, error)) (*caller, error) {
	found, now := c.verified.get(text), time.Now()
	if found == nil || found.issuer != nil && (rules.issuers[found.issuer.conf.URL] != found.issuer || !found.issuer.has(found.key, now)) {
		var err error
		if found, err = verify(); err != nil {
			return nil, err
		}
		found.text = text
		c.verified.add(found)
	}
	if !now.Before(found.until) && found.enrolled == nil { // The connection of a joined machine has one more request, see tlsfiles.
		return nil, errEnded
	}
	who := found.caller.Load()
	if who == nil || who.rules != rules.file {
		who = callerOf(found.identity, rules.file, c.opts.Secret)
		found.caller.Store(who)
	}
	return who, nil
}

func (s *credentials) get(text string) *credential {
	sum := maphash.String(s.seed, text)
	s.mu.RLock()
	defer s.mu.RUnlock()
	if c := s.known[sum]; c != nil && c.text == text {
		return c
	}
	return nil
}

func (s *credentials) add(c *credential) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.known[maphash.String(s.seed, c.text)] = c
	if len(s.known) < max(s.sweep, 1000) {
		return
	}
	now, keep := time.Now(), maxCredentials
	if len(s.known) >= maxCredentials {
		keep = maxCredentials / 2 // Who is forgotten is verified again.
	}
	for sum, c := range s.known {
		if !now.Before(c.until) || len(s.known) > keep {
			delete(s.known, sum)
		}
	}
	s.sweep = min(2*len(s.known), maxCredentials)
}

// certificateIdentity is who a verified certificate stands for. Its names are the DNS names and the common name.
func certificateIdentity(cert *x509.Certificate) *identity {
	names := append(slices.Clone(cert.DNSNames), cert.Subject.CommonName)
	id := &identity{kind: kindCertificate, name: names[0], others: names[1:]}
	for _, ip := range cert.IPAddresses {
		if addr, ok := netip.AddrFromSlice(ip); ok {
			id.addresses = append(id.addresses, addr.Unmap())
		}
	}
	return id
}
