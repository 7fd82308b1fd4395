package enroll

import (
	"cmp"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"time"

	"rollcall/internal/model/hoststate"
	"rollcall/internal/model/inventory"
	"rollcall/internal/model/pki"
	"rollcall/internal/security/quota"
	"rollcall/internal/security/tlsfiles"
	"rollcall/registry"
	"rollcall/registry/httpapi"
)

// maxRequest is the size of the largest join request in bytes.
const maxRequest = 16 << 10

// Handler serves [JoinPath] and [CheckInPath]. It reports each refusal to refused.
func (s *Service) Handler(refused func(*http.Request, error)) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method != http.MethodPost {
			w.Header().Set("Allow", http.MethodPost)
			http.Error(w, "Method Not Allowed", http.StatusMethodNotAllowed)
			return
		}
		r.Body = http.MaxBytesReader(w, r.Body, maxRequest)
		remote, _ := netip.ParseAddrPort(r.RemoteAddr) // Without an address, no entry is the caller's.
		from := remote.Addr().Unmap().WithZone("")
		answer, err := s.serve(r, from)
		refusal, isRefusal := errors.AsType[*RefusedError](err)
		w.Header().Set("Content-Type", "application/json")
		w.Header().Set("Cache-Control", "no-store")
		switch {
		case isRefusal:
			refused(r, err)
			w.WriteHeader(http.StatusForbidden)
			_ = json.NewEncoder(w).Encode(refusal) // The client is gone if this fails.
		case err != nil:
			http.Error(w, err.Error(), http.StatusServiceUnavailable)
		default:
			answer.Time = time.Now()
			answer.From = cmp.Or(answer.From, from)
			s.describeCluster(answer, r)
			_ = json.NewEncoder(w).Encode(answer)
		}
	})
}

func (s *Service) serve(r *http.Request, from netip.Addr) (*Answer, error) {
	if err := s.opts.Ready(); err != nil {
		return nil, err
	}
	if r.URL.Path == CheckInPath {
		return s.serveCheckIn(r, from)
	}
	var req joinRequest
	if err := json.NewDecoder(r.Body).Decode(&req); err != nil {
		return nil, refuse(CodeInvalid, "invalid join request: %v", err)
	}
	answer, err := s.serveJoin(r, &req, from)
	if err != nil {
		s.noteRefusal(&req, from, err)
	}
	return answer, err
}

func (s *Service) serveCheckIn(r *http.Request, from netip.Addr) (*Answer, error) {
	cert, err := tlsfiles.ClientCertificate(r)
	if cert == nil {
		if r.TLS != nil && len(r.TLS.PeerCertificates) > 0 {
			_ = s.noteLockout(r.TLS.PeerCertificates[0], from, time.Now()) // The machine retries within seconds.
		}
		return nil, refuse(CodeCertificate, `%v; run "registry join" with a new token`, err)
	}
	var req checkInRequest
	_ = json.NewDecoder(r.Body).Decode(&req) // The body is optional.
	id, isJoined := s.Caller(r, cert)
	if !isJoined {
		return nil, refuse(CodeCertificate, "the certificate is not from the cluster's CA")
	}
	if req.Troubles[inventory.Clone] != "" {
		return s.checkInClone(cert, req, from)
	}
	if req.IsLast {
		s.noteTroubles(id, req, from)
		s.noteTarget(id, req, from)
		return &Answer{}, s.checkOut(id, req.WillReturn, time.Now())
	}
	answer, err := s.checkIn(cert, from, time.Now())
	if err != nil {
		s.noteReplaced(id, from)
		return nil, err
	}
	_ = s.noteRunning(id, false) // The next check-in tries again.
	s.noteVersion(id, req.Version)
	s.noteInterfaces(id, globalIPs(req.Addresses))
	s.noteTarget(id, req, from)
	s.noteTroubles(id, req, from)
	return answer, nil
}

// checkInClone notes only the troubles of a machine that waits for its entry. All other records belong to the machine that has it.
func (s *Service) checkInClone(cert *x509.Certificate, req checkInRequest, from netip.Addr) (*Answer, error) {
	answer, _, err := s.renew(cert, time.Now())
	if err == nil {
		id, _ := pki.IdentityOf(cert)
		s.noteTroubles(id, req, from)
	}
	return answer, err
}

// Caller is [Service.Machine] for the certificate of a request. It does not check a signature that was verified with the connection.
func (s *Service) Caller(r *http.Request, cert *x509.Certificate) (pki.Identity, bool) {
	if tlsfiles.IsSignedBy(r, s.opts.CA.Cert) {
		return pki.IdentityOf(cert)
	}
	return s.Machine(cert)
}

// checkIn notes that a machine is online, and renews its certificate if that is due. The certificate must be from the cluster's CA.
func (s *Service) checkIn(cert *x509.Certificate, from netip.Addr, now time.Time) (*Answer, error) {
	answer, latest, err := s.renew(cert, now)
	if err != nil {
		return nil, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	err = s.record(latest, cert, from, now)
	if _, revoked := errors.AsType[*RefusedError](err); revoked {
		return nil, err
	}
	return answer, nil // Certificates must not expire because the disk or the registry is full. The next check-in writes the record.
}

// renew returns the answer to a check-in, and the certificate that the machine then has.
func (s *Service) renew(cert *x509.Certificate, now time.Time) (*Answer, *x509.Certificate, error) {
	id, _ := pki.IdentityOf(cert)
	if err := s.ledger.checkRevoked(id); err != nil {
		return nil, nil, errors.Join(err, s.ledger.revokeKey(id))
	}
	answer := &Answer{}
	if id.Role == pki.Balancer {
		s.ledger.suggestService(answer)
		answer.RealIP = s.ledger.realIP("")
	}
	if !s.isDue(cert, now) {
		return answer, cert, nil
	}
	renewed, err := s.opts.CA.Issue(id, cert.PublicKey, pki.Addresses(cert), now, s.opts.Lifetime)
	if err != nil {
		return nil, nil, err
	}
	answer.Certificate = string(pki.EncodeCerts(renewed, s.opts.CA.Cert))
	return answer, renewed, nil
}

// An admission is a join that has passed all checks.
type admission struct {
	token    inventory.Token
	machine  inventory.Machine
	csr      *x509.CertificateRequest
	service  string              // that of a load balancer
	realIP   string              // the cluster's, if it is a load balancer
	replaces []inventory.Machine // previous machines with the same name
}

// join admits a machine. Repeating it with the same key has the same result.
func (s *Service) join(req *joinRequest, from netip.Addr, now time.Time) (*Answer, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	a, err := s.admit(req, from, now)
	if err != nil {
		return nil, err
	}
	answer := &Answer{Services: a.token.Services, From: sourceOf(a.machine.Identity, from)}
	if a.machine.Role == pki.Node {
		if answer.Cluster, err = s.opts.Cluster(); err != nil {
			return nil, err
		}
	}
	if a.machine.Role == pki.Balancer {
		s.ledger.suggestService(answer)
		a.service = cmp.Or(req.Service, cmp.Or(answer.Services...))
		a.realIP = s.ledger.realIP(req.RealIP)
		answer.RealIP = a.realIP
	}
	if req.DryRun {
		answer.Cluster = nil
		return answer, nil
	}
	cert, err := s.opts.CA.Issue(a.machine.Identity, a.csr.PublicKey, req.Addresses, now, s.opts.Lifetime)
	if err != nil {
		return nil, refuse(CodeInvalid, "%v", err)
	}
	a.machine.Expires, a.machine.Overdue = cert.NotAfter, overdueAt(cert)
	if err := s.commit(a, now); err != nil {
		return nil, err
	}
	m := a.machine
	s.opts.Log.Info("machine joined", "role", m.Role, "name", m.Name, "services", m.Services, "from", m.Address, "token", m.Token)
	key := string(machineKey(m.Identity))
	s.opts.Audit(httpapi.Change{Caller: fmt.Sprintf("token %q", m.Token), From: from.String(), Action: "join", Key: key})
	answer.Certificate = string(pki.EncodeCerts(cert, s.opts.CA.Cert))
	return answer, nil
}

// admit returns what a join would do, or why it is refused.
func (s *Service) admit(req *joinRequest, from netip.Addr, now time.Time) (*admission, error) {
	secret, err := ParseSecret(req.Token)
	if err != nil || !secret.Role.IsMachine() {
		return nil, refuse(CodeInvalid, "invalid join token")
	}
	a := &admission{}
	if a.token, err = s.ledger.token(secret, now); err != nil {
		return nil, err
	}
	if a.csr, err = x509.ParseCertificateRequest(req.CSR); err == nil {
		err = cmp.Or(a.csr.CheckSignature(), CheckName("name", req.Name))
	}
	if err != nil {
		return nil, refuse(CodeInvalid, "%v", err)
	}
	id := req.identity(a.token)
	id.ID = pki.Fingerprint(a.csr.RawSubjectPublicKeyInfo)
	from = sourceOf(id, from)
	known, isKnown := read[inventory.Machine](s.ledger, machineKey(id))
	if err := cmp.Or(s.checkToken(a.token, id), s.checkEntry(id, known, from)); err != nil {
		return nil, err
	}
	a.machine = inventory.Machine{
		Identity: id, Address: from.String(), Token: a.token.ID, Joined: now, Sources: known.Sources,
		Interfaces: known.Interfaces,
	}
	a.machine.IsAutoscaled = isForTemplate(a.token)
	a.machine.IsSuccessor = known.IsSuccessor || s.ledger.isSuccessor(id)
	noteSource(&a.machine, from)
	if isKnown {
		a.machine.Joined = known.Joined
	}
	services := slices.Concat(known.Services, id.Services)
	for _, other := range req.Others {
		one := pki.Identity{Role: id.Role, Name: id.Name, Services: []string{other}}
		if id.Role == pki.Host && slices.Contains(a.token.Services, other) && s.checkEntry(one, known, from) == nil {
			services = append(services, other)
		}
	}
	a.machine.Services = slices.Compact(slices.Sorted(slices.Values(services)))
	a.replaces, err = s.claimName(a.token, id, isKnown, from)
	return a, err
}

// checkToken returns why a valid token does not admit this machine.
func (s *Service) checkToken(t inventory.Token, id pki.Identity) error {
	if id.Role == pki.Host && !slices.Contains(t.Services, id.Services[0]) {
		return refuse(CodeService, "token %s is for the services %s, not %.80q", t.ID, strings.Join(t.Services, ", "), id.Services[0])
	}
	if err := s.ledger.checkRevoked(id); err != nil {
		if r, ok := read[revocation](s.ledger, revokedDir.Child(id.ID)); ok && t.Created.After(r.At) {
			return refuse(CodeNeedsNewKey, "the machine's key is revoked; it needs a new one")
		}
		return err
	}
	if user, used := s.ledger.value(usedDir.Child(t.ID)); used && user != machineKey(id).Name() {
		return refuse(CodeUsed, `token %s is for one machine and was used; create another with "registry token create", `+
			"and add --reusable for pods or a launch template", t.ID)
	}
	return nil
}

// checkEntry protects the entries of a host that has registered without joining, or whose agent is restarting. That host itself may join.
func (s *Service) checkEntry(id pki.Identity, known inventory.Machine, from netip.Addr) error {
	for _, service := range id.Services {
		if slices.Contains(known.Services, service) {
			continue
		}
		for _, entry := range s.ledger.listOf(ServicesDir.Child(service), id.Name) {
			if server, err := hoststate.Parse(entry.Value); err != nil || server.Addr.Addr() != from {
				return refuse(CodeNameTaken, "%s is registered with another address than %s; choose another --name, or stop that host. "+
					"If it is this one, join at a node's address in the entry's network", entry.Key, from)
			}
		}
	}
	return nil
}

// commit writes the records of an admission. After a failure the same machine can repeat the join.
func (s *Service) commit(a *admission, now time.Time) error {
	key := machineKey(a.machine.Identity)
	record, _ := json.Marshal(a.machine) // The write reports a failure.
	if err := s.charge(a.token, key, string(record)); err != nil {
		return err
	}
	if !a.token.Reusable {
		if err := s.ledger.put(usedDir.Child(a.token.ID), key.Name(), 0); err != nil {
			return err
		}
	}
	if err := s.ledger.noteRealIP(a.realIP); err != nil {
		return err
	}
	if err := s.ledger.noteService(a.service); err != nil {
		return err
	}
	if s.ledger.isSuccessor(a.machine.Identity) {
		if err := s.ledger.endDeparture(a.machine.Name, now); err != nil {
			return err
		}
	}
	for _, old := range a.replaces {
		if err := s.takeName(old, a.token, now); err != nil {
			return err
		}
	}
	if err := write(s.ledger, key, a.machine); err != nil {
		return err
	}
	return errors.Join(s.ledger.undrainSuccessor(a.machine), s.ledger.endRefusals(a.machine), s.ledger.setOnline(a.machine.ID))
}

// tokenBudget bounds the records of the machines that join with one token.
var tokenBudget = quota.Budget{Bytes: 128 << 20, Keys: 200_000}

// charge returns a refusal if a token has no room for another record.
func (s *Service) charge(t inventory.Token, key registry.Key, value string) error {
	err := s.opts.Quota.Charge(key, value, quota.Account{Name: "join token " + t.ID, Budget: tokenBudget})
	if limit, isLimit := errors.AsType[*registry.Error](err); isLimit {
		return refuse(CodeLimit, "%s", limit.Cause)
	}
	return err
}
