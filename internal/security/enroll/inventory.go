package enroll

import (
	"context"
	"errors"
	"slices"

	"rollcall/internal/fleet/snapshot"
	"rollcall/internal/security/pki"
	"rollcall/registry"
)

// An Inventory is what has joined a cluster, and what can. It is empty for a cluster without a CA.
type Inventory struct {
	Machines []MachineState
	Tokens   []Token
	// DefaultService gets the requests that match no route; empty for unknown.
	DefaultService string
}

// Inventory reads it through the keys API. It leaves the tokens out if the caller may not read them.
func (a Admin) Inventory(ctx context.Context) (all Inventory, err error) {
	all.Machines, err = a.Machines(ctx)
	if err != nil {
		return Inventory{}, err
	}
	tokens, err := a.Tokens(ctx)
	if err != nil && !snapshot.IsDenied(err) {
		return Inventory{}, err
	}
	for _, t := range tokens {
		all.Tokens = append(all.Tokens, t.Token)
	}
	all.DefaultService, _, err = snapshot.Source{Client: a.Client}.Value(ctx, string(serviceKey))
	return all, err
}

// Inventory reads it from the node's store.
func (s *Service) Inventory() Inventory {
	l := s.ledger
	service, _ := l.value(serviceKey)
	marks := machineMarks{online: l.names(onlineDir), revoked: l.names(revokedDir), expired: l.names(expiredDir)}
	return Inventory{Machines: marks.states(l.machines("")), Tokens: l.tokens(), DefaultService: service}
}

func (l ledger) names(dir registry.Key) map[string]bool {
	names := map[string]bool{}
	for _, entry := range l.list(dir) {
		names[entry.Key.Name()] = true
	}
	return names
}

// machineMarks are the IDs in the directories that give machines their states.
type machineMarks struct{ online, revoked, expired map[string]bool }

func (marks machineMarks) states(machines []Machine) []MachineState {
	all := make([]MachineState, len(machines))
	for i, m := range machines {
		switch {
		case marks.revoked[m.ID]:
			all[i] = MachineState{Machine: m, State: Revoked}
		case marks.online[m.ID]:
			all[i] = MachineState{Machine: m, State: Online}
		default:
			all[i] = MachineState{Machine: m, State: Offline, IsLockedOut: marks.expired[m.ID]}
		}
	}
	return all
}

// IsStaticBalancer reports whether a load balancer has joined, and not with a token for a launch template.
func (s *Service) IsStaticBalancer(name string) bool {
	return slices.ContainsFunc(s.ledger.machines(machinePrefix(pki.Balancer, name)), func(m Machine) bool {
		t, _ := read[Token](s.ledger, tokensDir.Child(m.Token)) // Tokens for single machines are long gone.
		return s.ledger.checkRevoked(m.Identity) == nil && (!t.Reusable || t.Description == InitDescription)
	})
}

// IsOnlineBalancer reports whether a load balancer has lately shown a valid certificate.
func (s *Service) IsOnlineBalancer(name string) bool {
	return slices.ContainsFunc(s.ledger.machines(machinePrefix(pki.Balancer, name)), func(m Machine) bool { return s.ledger.isOnline(m.ID) })
}

// ForgetNode records that an operator no longer expects a node. Its next check-in undoes that.
func (s *Service) ForgetNode(name string) (err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, m := range s.ledger.machines(machinePrefix(pki.Node, name)) {
		m.IsForgotten = true
		err = errors.Join(err, write(s.ledger, machineKey(m.Identity), m))
	}
	return err
}
