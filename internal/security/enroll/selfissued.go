package enroll

import (
	"crypto/x509"
	"errors"
	"os"
	"path/filepath"
	"time"

	"rollcall/internal/model/inventory"
	"rollcall/internal/model/pki"
)

// A SelfIssued node has not joined. It has the CA key from an orchestrator, and gets a new key and certificate at each start, so that
// it needs nothing from its disk or from another node.
type SelfIssued struct {
	Name string
	// Hosts are the IP addresses and DNS names for the certificate.
	Hosts    []string
	Lifetime time.Duration
	// Cert and Key are the files to write. They are in one directory.
	Cert, Key string
}

// Issue replaces the node's key and certificate.
func (n SelfIssued) Issue(ca *pki.CA, now time.Time) error {
	if err := CheckName("--name", n.Name); err != nil {
		return err
	}
	keyPEM, err := pki.NewKey()
	if err != nil {
		return err
	}
	key, err := pki.ParseKey(keyPEM)
	if err != nil {
		return err
	}
	cert, err := ca.Issue(pki.Identity{Role: pki.Node, Name: n.Name}, key.Public(), n.Hosts, now, n.Lifetime)
	if err != nil {
		return err
	}
	if err := os.MkdirAll(filepath.Dir(n.Key), 0o700); err != nil {
		return err
	}
	return errors.Join(WriteFile(n.Key, keyPEM), WriteFile(n.Cert, pki.EncodeCerts(cert, ca.Cert)))
}

// recordSelfIssued makes a self-issued node the only machine with its name. It counts as autoscaled, so the status does not miss it
// after a scale-down.
func (s *Service) recordSelfIssued(cert *x509.Certificate, now time.Time) (err error) {
	if !s.opts.IsSelfIssued {
		return nil
	}
	id, _ := pki.IdentityOf(cert)
	for _, previous := range s.ledger.machines(machinePrefix(id.Role, id.Name)) {
		if previous.ID != id.ID {
			err = errors.Join(err, s.ledger.remove(machineKey(previous.Identity)), s.ledger.remove(onlineDir.Child(previous.ID)))
		}
	}
	if m, _ := read[inventory.Machine](s.ledger, machineKey(id)); m.IsAutoscaled {
		return err
	}
	own := inventory.Machine{Identity: id, Joined: now, Expires: cert.NotAfter, Overdue: overdueAt(cert), IsAutoscaled: true}
	return errors.Join(err, write(s.ledger, machineKey(id), own))
}
