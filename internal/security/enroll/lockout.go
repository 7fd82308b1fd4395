package enroll

import (
	"crypto/x509"
	"errors"
	"net/netip"
	"slices"
	"time"

	"rollcall/internal/model/inventory"
	"rollcall/internal/model/pki"
)

// noteLockout records that a machine runs, and is refused only because its certificate has expired. The handshake has proved that it has
// the key. The record gives it no rights.
func (s *Service) noteLockout(cert *x509.Certificate, from netip.Addr, now time.Time) error {
	id, isJoined := s.Machine(cert)
	isRevoked := isJoined && s.ledger.checkRevoked(id) != nil
	if !isJoined || isRevoked || !now.After(cert.NotAfter) {
		return nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.ledger.isLockedOut(id.ID) && s.ledger.isSuperseded(id, now) {
		return nil
	}
	err := errors.Join(s.ledger.put(expiredDir.Child(id.ID), "", onlineTTL), s.ledger.remove(onlineDir.Child(id.ID)))
	if _, isKnown := s.ledger.value(machineKey(id)); !isKnown { // A record ends with its certificate.
		from = sourceOf(id, from)
		err = errors.Join(err,
			write(s.ledger, machineKey(id), inventory.Machine{Identity: id, Address: from.String(), Joined: now, Expires: cert.NotAfter}))
	}
	return errors.Join(err, s.noteRunning(id, true))
}

func (s *Service) noteRunning(id pki.Identity, isLockedOut bool) error {
	if id.Role != pki.Balancer || s.opts.BalancerRuns == nil {
		return nil
	}
	return s.opts.BalancerRuns(id.Name, isLockedOut)
}

// isSuperseded reports whether a machine with the same name is online with a valid certificate.
func (l ledger) isSuperseded(id pki.Identity, now time.Time) bool {
	return slices.ContainsFunc(l.machines(machinePrefix(id.Role, id.Name)), func(m inventory.Machine) bool {
		return l.isOnline(m.ID) && m.Expires.After(now)
	})
}

func (l ledger) isLockedOut(id string) bool {
	_, exists := l.value(expiredDir.Child(id))
	return exists
}
