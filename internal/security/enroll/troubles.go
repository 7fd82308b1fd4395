package enroll

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"rollcall/internal/base/text"
	"rollcall/internal/model/inventory"
	"rollcall/internal/model/pki"
	"rollcall/registry"
	"rollcall/registry/client"
)

// A machine without an entry is invisible in its service. So the nodes keep each [inventory.Trouble] in a lease, which the status reads.

const (
	// replacedTTL covers some of the retries of a machine whose check-ins are refused.
	replacedTTL = 3 * retryInterval
	// refusedTTL is how long a failed join is reported. Nobody reads the output of a launch template.
	refusedTTL = time.Hour
	// maxDetail is the length of the longest detail in characters.
	maxDetail = 300
)

// agentTroubles are those that only a host's agent knows.
var agentTroubles = []inventory.TroubleKind{inventory.InvalidSettings, inventory.Clone, inventory.Denied}

// A troubleRecord is the value of a lease in troublesDir.
type troubleRecord struct {
	inventory.Trouble
	// Reporter stands for the agent, and Interfaces for its machine. Several agents can share a certificate, and none ends the trouble of
	// another.
	Reporter   string       `json:"reporter,omitempty"`
	Interfaces []netip.Addr `json:"interfaces,omitempty"`
}

// hasSameReporter reports whether two records are from one agent. Its machine may have gained or lost addresses between them.
func (r troubleRecord) hasSameReporter(other troubleRecord) bool {
	isShared := func(ip netip.Addr) bool { return slices.Contains(other.Interfaces, ip) }
	return r.Reporter == other.Reporter && (slices.Equal(r.Interfaces, other.Interfaces) || slices.ContainsFunc(r.Interfaces, isShared))
}

func troubleKey(kind inventory.TroubleKind, role pki.Role, name string) registry.Key {
	return troublesDir.Child(string(kind) + ":" + string(role) + ":" + name)
}

func (r troubleRecord) key() registry.Key { return troubleKey(r.Kind, r.Role, r.Name) }

func (r troubleRecord) value() string {
	r.Detail = fmt.Sprintf("%.*s", maxDetail, text.Printable(r.Detail))
	value, _ := json.Marshal(r) // Strings and addresses always have a JSON form.
	return string(value)
}

// Report checks in once with a trouble, for an agent that cannot start. See [Renewer] for its name.
func Report(ctx context.Context, files client.TLSFiles, agent string, kind inventory.TroubleKind, detail string) error {
	req := checkInRequest{
		Addresses: OwnAddresses(), Version: noVersion, Agent: agent, Troubles: map[inventory.TroubleKind]string{kind: detail},
	}
	_, err := req.send(ctx, files, Endpoints(files.Cert, nil))
	return err
}

// noteTroubles records the troubles in an agent's check-in, and ends those that it no longer has. The next check-in repairs a failure.
func (s *Service) noteTroubles(id pki.Identity, req checkInRequest, from netip.Addr) {
	if id.Role != pki.Host {
		return
	}
	reporter := pki.Fingerprint([]byte(req.Agent))
	interfaces := globalIPs(req.Addresses)
	for _, kind := range agentTroubles {
		trouble := inventory.Trouble{Kind: kind, Role: id.Role, Name: id.Name, Address: from.String(), Detail: req.Troubles[kind]}
		r := troubleRecord{Trouble: trouble, Reporter: reporter, Interfaces: interfaces}
		present, _ := read[troubleRecord](s.ledger, r.key())
		switch {
		case r.Detail != "" && !req.IsLast:
			_ = s.ledger.put(r.key(), r.value(), onlineTTL)
		case present.hasSameReporter(r):
			_ = s.ledger.remove(r.key())
		}
	}
}

// noteReplaced records that a machine still runs, if another one has taken its name.
func (s *Service) noteReplaced(id pki.Identity, from netip.Addr) {
	revoked, _ := read[revocation](s.ledger, revokedDir.Child(id.ID))
	if revoked.ReplacedUntil.IsZero() {
		return
	}
	r := troubleRecord{Kind: inventory.Replaced, Role: id.Role, Name: id.Name, Address: from.String()}
	_ = s.ledger.put(r.key(), r.value(), replacedTTL) // The machine retries.
}

// noteRefusal records why a join has failed, if its token is valid and for a launch template.
func (s *Service) noteRefusal(req *joinRequest, from netip.Addr, err error) {
	refusal, isRefusal := errors.AsType[*RefusedError](err)
	secret, _ := ParseSecret(req.Token) // An invalid one is unknown.
	t, invalid := s.ledger.token(secret, time.Now())
	if !isRefusal || refusal.Code == CodeNeedsNewKey || invalid != nil || !isForTemplate(t) || CheckName("name", req.Name) != nil {
		return
	}
	from = sourceOf(req.identity(t), from)
	trouble := inventory.Trouble{Kind: inventory.Refused, Role: t.Role, Name: req.Name, Address: from.String(), Detail: refusal.Message}
	r := troubleRecord{Trouble: trouble}
	if s.charge(t, r.key(), r.value()) == nil {
		_ = s.ledger.put(r.key(), r.value(), refusedTTL) // The join's own error matters more.
	}
}

// endRefusals ends the troubles of a machine that has now joined, perhaps under another name.
func (l ledger) endRefusals(m inventory.Machine) (err error) {
	for _, r := range readAll[troubleRecord](l, troublesDir, "") {
		if r.Role == m.Role && r.Address == m.Address && (r.Kind == inventory.Refused || r.Kind == inventory.Replaced) {
			err = errors.Join(err, l.remove(r.key()))
		}
	}
	return err
}

func troublesOf(records []troubleRecord) (all []inventory.Trouble) {
	for _, r := range records {
		all = append(all, r.Trouble)
	}
	return all
}
