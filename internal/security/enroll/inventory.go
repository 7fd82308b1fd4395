package enroll

import (
	"context"
	"errors"
	"slices"

	"rollcall/internal/fleet/snapshot"
	"rollcall/internal/model/inventory"
	"rollcall/internal/model/pki"
	"rollcall/registry"
)

// Inventory reads it through the keys API. It leaves the tokens out if the caller may not read them.
func (a Admin) Inventory(ctx context.Context) (all inventory.Inventory, err error) {
	all.Machines, err = a.Machines(ctx)
	if err != nil {
		return inventory.Inventory{}, err
	}
	tokens, err := a.Tokens(ctx)
	if err != nil && !snapshot.IsDenied(err) {
		return inventory.Inventory{}, err
	}
	for _, t := range tokens {
		all.Tokens = append(all.Tokens, t.Token)
	}
	troubles, err := list[troubleRecord](ctx, a, troublesDir)
	if err != nil {
		return inventory.Inventory{}, err
	}
	all.Troubles = troublesOf(troubles)
	entries, err := a.entries(ctx, Dir)
	for _, e := range entries {
		all.DefaultHadHosts = all.DefaultHadHosts || e.Key == string(hadHostsKey)
		if e.Key == string(serviceKey) {
			all.DefaultService = e.Value
		}
	}
	return all, err
}

// Inventory reads it from the node's store.
func (s *Service) Inventory() inventory.Inventory {
	l := s.ledger
	service, _ := l.value(serviceKey)
	_, hadHosts := l.value(hadHostsKey)
	online := map[string]string{}
	for _, lease := range l.list(onlineDir) {
		online[lease.Key.Name()] = lease.Value
	}
	marks := machineMarks{online: online, revoked: l.names(revokedDir), expired: l.names(expiredDir)}
	return inventory.Inventory{
		Machines: marks.states(l.machines("")), Tokens: l.tokens(), Troubles: troublesOf(readAll[troubleRecord](l, troublesDir, "")),
		DefaultService: service, DefaultHadHosts: hadHosts,
	}
}

// noteFirstHost records that the default service has had a host. From then on, it is an outage if it has none.
func (l ledger) noteFirstHost() {
	service, isKnown := l.value(serviceKey)
	if _, isNoted := l.value(hadHostsKey); isKnown && !isNoted && len(l.list(ServicesDir.Child(service))) > 0 {
		_ = l.put(hadHostsKey, service, 0) // The next call tries again.
	}
}

func (l ledger) names(dir registry.Key) map[string]bool {
	names := map[string]bool{}
	for _, entry := range l.list(dir) {
		names[entry.Key.Name()] = true
	}
	return names
}

// machineMarks are the IDs in the directories that give machines their states.
type machineMarks struct {
	online           map[string]string // with the values of the leases
	revoked, expired map[string]bool
}

func (marks machineMarks) states(machines []inventory.Machine) []inventory.MachineState {
	all := make([]inventory.MachineState, len(machines))
	for i, m := range machines {
		_, isOnline := marks.online[m.ID]
		switch {
		case marks.revoked[m.ID]:
			all[i] = inventory.MachineState{Machine: m, State: inventory.Revoked}
		case isOnline:
			all[i] = inventory.MachineState{Machine: m, State: inventory.Online}
		default:
			all[i] = inventory.MachineState{Machine: m, State: inventory.Offline, IsLockedOut: marks.expired[m.ID]}
		}
	}
	addVersions(all, marks.online)
	return all
}

// isForTemplate reports whether a token is for a launch template of hosts or load balancers.
func isForTemplate(t inventory.Token) bool {
	return (t.Role == pki.Host || t.Role == pki.Balancer) && t.Reusable && t.Description != inventory.InitDescription
}

// isAutoscaled also looks at the token, because an older node does not write that into the machine's record.
func (l ledger) isAutoscaled(m inventory.Machine) bool {
	if m.IsAutoscaled || m.Token == "" {
		return m.IsAutoscaled
	}
	t, _ := read[inventory.Token](l, tokensDir.Child(m.Token))
	return isForTemplate(t)
}

// IsStaticBalancer reports whether a load balancer has joined, and is neither autoscaled nor revoked.
func (s *Service) IsStaticBalancer(name string) bool {
	return slices.ContainsFunc(s.ledger.machines(machinePrefix(pki.Balancer, name)), func(m inventory.Machine) bool {
		return s.ledger.checkRevoked(m.Identity) == nil && !s.ledger.isAutoscaled(m)
	})
}

// IsOnlineBalancer reports whether a load balancer has lately shown a valid certificate.
func (s *Service) IsOnlineBalancer(name string) bool {
	return slices.ContainsFunc(s.ledger.machines(machinePrefix(pki.Balancer, name)),
		func(m inventory.Machine) bool { return s.ledger.isOnline(m.ID) })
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
