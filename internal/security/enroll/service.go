package enroll

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"rollcall/internal/base/smallfile"
	"rollcall/internal/model/inventory"
	"rollcall/internal/model/pki"
	"rollcall/internal/security/quota"
	"rollcall/registry"
	"rollcall/registry/httpapi"
)

const (
	// DefaultLifetime is that of certificates. With renewal after a third of it, a machine can be off for 60 days.
	DefaultLifetime = 90 * 24 * time.Hour
	// MinLifetime leaves time for a check-in, and for a node to read its new certificate.
	MinLifetime = 15 * time.Second
)

// Options configure a [Service].
type Options struct {
	CA *pki.CA
	// Lifetime is that of the certificates that this node issues.
	Lifetime time.Duration
	// Cert is the path of the node's own certificate. It is renewed if it is from CA.
	Cert string
	// IsSelfIssued is true for a [SelfIssued] node.
	IsSelfIssued bool
	// Hosts are those in the node's advertised URLs. Its certificate is reissued if it lacks one.
	Hosts []string
	Store *registry.Store
	// Quota bounds the records that a token can cause. It may be nil.
	Quota *quota.Book
	// SharedURLs lead to any one of the nodes. With them, PeerTLS returns the settings for requests to other nodes.
	SharedURLs []string
	PeerTLS    func() (*tls.Config, error)
	// Ready returns nil once the node has the state of the others, and while its clock agrees with theirs.
	Ready func() error
	// Members returns the nodes, this one first.
	Members func() []Member
	// Cluster returns what a new node needs.
	Cluster func() (*Cluster, error)
	// Audit gets each join.
	Audit func(httpapi.Change)
	// BalancerRuns is called when a load balancer checks in, or tries to with an expired certificate. It may be nil.
	BalancerRuns func(name string, isLockedOut bool) error
	// DefaultService is for a cluster whose load balancers do not join. It may be empty.
	DefaultService string
	// Version is the program's version.
	Version string
	// DataDir is the node's data directory; empty for none.
	DataDir string
	Log     *slog.Logger
}

// A Service is a node's part: it issues certificates, and knows which credentials are valid. A nil one can only run.
type Service struct {
	opts   Options
	ledger ledger
	mu     sync.Mutex // serializes changes of the records, so that a name or a single-use token goes to one machine
	// stopwatch times what the sweeps observe. mu guards it.
	stopwatch stopwatch
}

// ReadCA reads the CA from a bundle of certificates and a key.
func ReadCA(bundlePath, keyPath string) (*pki.CA, error) {
	bundle, err1 := smallfile.Read(bundlePath)
	key, err2 := smallfile.Read(keyPath)
	if err := errors.Join(err1, err2); err != nil {
		return nil, err
	}
	ca, err := pki.ParseCA(bundle, key)
	if err != nil {
		return nil, fmt.Errorf("%s and %s: %w", bundlePath, keyPath, err)
	}
	return ca, nil
}

// NewService returns a service. It changes nothing before it runs or serves.
func NewService(o Options) *Service { return &Service{opts: o, ledger: ledger{o.Store}} }

// Machine returns the identity in a certificate, if the cluster's CA has signed it.
func (s *Service) Machine(cert *x509.Certificate) (pki.Identity, bool) {
	id, ok := pki.IdentityOf(cert)
	return id, ok && cert.CheckSignatureFrom(s.opts.CA.Cert) == nil
}

// CheckRevoked returns an error if a machine is revoked.
func (s *Service) CheckRevoked(id pki.Identity) error { return s.ledger.checkRevoked(id) }

// caNotice is how long before its expiry the CA gets a warning, unless that is more than a fifth of its lifetime.
const caNotice = 180 * 24 * time.Hour

// CAExpiry returns when the CA expires, and whether it is time to renew it. That is never so for a nil service.
func (s *Service) CAExpiry(now time.Time) (expiry time.Time, isSoon bool) {
	if s == nil {
		return time.Time{}, false
	}
	ca := s.opts.CA.Cert
	return ca.NotAfter, ca.NotAfter.Sub(now) < min(caNotice, ca.NotAfter.Sub(ca.NotBefore)/5)
}

// APIToken returns the identity of a valid API token. Its name is the token's ID.
func (s *Service) APIToken(text string) (pki.Identity, error) {
	secret, err := ParseAPIToken(text)
	if err != nil {
		return pki.Identity{}, err
	}
	t, err := s.ledger.token(secret, time.Now())
	return pki.Identity{Role: t.Role, Name: t.ID, Services: t.Services}, err
}

// Run renews the node's own certificate and removes old records, until ctx ends.
func (s *Service) Run(ctx context.Context) {
	if s == nil {
		return
	}
	failed := failureLog{log: s.opts.Log}
	due, members := time.NewTimer(0), time.NewTicker(membersInterval)
	defer due.Stop()
	defer members.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-members.C:
			_ = s.saveMembers() // A failure that lasts is logged below.
			s.ledger.noteFirstHost()
		case <-due.C:
			interval, err := s.maintain(time.Now())
			failed.note(ctx, s.opts.Cert, errors.Join(err, s.saveMembers()))
			due.Reset(interval)
		}
	}
}

// membersInterval is how soon a node saves the addresses of a new one.
const membersInterval = 2 * time.Second

// saveMembers saves the addresses of the other nodes beside the certificate. There they outlast the data directory: a first node that
// has lost that would otherwise start a cluster of its own.
func (s *Service) saveMembers() error {
	if _, joined := Joined(s.opts.Cert); !joined || s.opts.Ready() != nil {
		return nil //nolint:nilerr // Until then it may not know them.
	}
	all := Answer{Nodes: s.opts.Members()}
	var seeds []string
	for _, m := range all.Nodes[1:] {
		seeds = append(seeds, m.Gossip)
	}
	return errors.Join(SaveEndpoints(s.opts.Cert, all.Endpoints()), addSeeds(s.opts.Cert, seeds))
}

// notReadyInterval is how often a node that is starting checks whether it can write its records.
const notReadyInterval = 200 * time.Millisecond

// maintain is the check-in of the node itself. It returns the time until the next one.
func (s *Service) maintain(now time.Time) (time.Duration, error) {
	cert, err := s.renewOwn(now)
	err = errors.Join(err, s.publishRestore())
	isReady := s.opts.Ready() == nil
	s.mu.Lock()
	defer s.mu.Unlock()
	if !isReady {
		s.stopwatch.newRound()
		return notReadyInterval, err
	}
	interval := checkInInterval
	if cert != nil {
		interval = intervalOf(cert)
		err = errors.Join(err, s.recordSelfIssued(cert, now), s.record(cert, cert, netip.Addr{}, now),
			s.ledger.ensure(addressesDir.Child(cert.Subject.CommonName), strings.Join(s.withoutShared(pki.Addresses(cert)), " ")))
		id, _ := pki.IdentityOf(cert)
		err = errors.Join(err, s.ledger.setVersion(id.ID, s.opts.Version))
	} else if err != nil {
		interval = minInterval
	}
	return interval, errors.Join(err, s.ledger.ensure(pinKey, s.opts.CA.Pin()), s.ledger.setService(s.opts.DefaultService), s.sweep(now))
}

// renewOwn returns the node's certificate after renewing it if it is due, and nil if it is not from the cluster's CA. It needs no other
// node, so a node that was off for longer than the lifetime recovers.
func (s *Service) renewOwn(now time.Time) (*x509.Certificate, error) {
	cert, err := ReadCert(s.opts.Cert)
	if err != nil {
		return nil, err
	}
	id, ok := s.Machine(cert)
	if !ok {
		return nil, nil //nolint:nilnil // The operator's own certificate is the operator's to renew.
	}
	lacking := slices.DeleteFunc(slices.Clone(s.opts.Hosts), func(host string) bool { return cert.VerifyHostname(host) == nil })
	if !s.isDue(cert, now) && len(lacking) == 0 {
		return cert, nil
	}
	renewed, err := s.opts.CA.Issue(id, cert.PublicKey, append(pki.Addresses(cert), lacking...), now, s.opts.Lifetime)
	if err == nil {
		err = WriteFile(s.opts.Cert, pki.EncodeCerts(renewed, s.opts.CA.Cert))
	}
	if err != nil {
		return cert, err
	}
	return renewed, nil
}

// isDue reports whether a certificate needs renewal. After the lifetime was lowered, those that would outlast a new one by far do too.
func (s *Service) isDue(cert *x509.Certificate, now time.Time) bool {
	return pki.IsDue(cert, now) || cert.NotAfter.Sub(now) > 2*s.opts.Lifetime
}

// overdueAt returns when a fifth of a certificate's lifetime is left.
func overdueAt(cert *x509.Certificate) time.Time { return cert.NotAfter.Add(-pki.Lifetime(cert) / 5) }

// transitTime is how long the record of a join may take to reach another node.
const transitTime = 10 * time.Second

// mayBeInTransit reports whether a certificate is so new that its record may still arrive. One written here would replace that, and lose
// the token. A host cannot wait, because it may register only the addresses in its record.
func (s *Service) mayBeInTransit(cert *x509.Certificate, now time.Time) bool {
	id, _ := pki.IdentityOf(cert)
	return id.Role != pki.Host && len(s.opts.Members()) > 1 && now.Sub(id.Issued).Abs() < min(transitTime, intervalOf(cert))
}

// record notes that a machine is online and has a certificate. A record that was lost, as by a restore, comes back this way.
// Used is the certificate that the machine has shown, and cert is that or its renewal.
func (s *Service) record(cert, used *x509.Certificate, from netip.Addr, now time.Time) error {
	id, _ := pki.IdentityOf(cert)
	if err := s.ledger.checkRevoked(id); err != nil {
		return err
	}
	m, known := read[inventory.Machine](s.ledger, machineKey(id))
	if !known && s.mayBeInTransit(used, now) {
		return s.ledger.setOnline(id.ID)
	}
	if !known {
		m = inventory.Machine{Identity: id, Joined: now}
	}
	overdue := overdueAt(cert)
	if used.NotAfter.Before(m.Expires) { // The machine has failed to save the previous renewal.
		overdue = overdueAt(used)
	}
	hasNewSource := noteSource(&m, from)
	isAutoscaled := s.ledger.isAutoscaled(m)
	isBack := m.IsForgotten || !m.Departed.IsZero()
	if hasNewSource || isBack || !m.Expires.Equal(cert.NotAfter) || !m.Overdue.Equal(overdue) || m.IsAutoscaled != isAutoscaled {
		m.IsForgotten = false
		m.Departed = time.Time{}
		m.IsAutoscaled = isAutoscaled
		m.Identity, m.Expires, m.Overdue = id, cert.NotAfter, overdue
		if from.IsValid() {
			m.Address = from.String()
		}
		if err := write(s.ledger, machineKey(id), m); err != nil {
			return err
		}
	}
	return s.ledger.setOnline(id.ID)
}
