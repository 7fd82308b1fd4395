package enroll

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"rollcall/internal/fleet/snapshot"
	"rollcall/internal/model/drain"
	"rollcall/internal/model/inventory"
	"rollcall/internal/model/pki"
	"rollcall/registry"
	"rollcall/registry/client"
)

// A name belongs to a machine while that machine lives. Clouds name machines after their addresses, so the next one with a name may be
// of any service.

// rebootTime is how long a machine may take to reboot.
const rebootTime = 10 * time.Minute

// claimName returns the machines that lose their name to one that joins from an address.
func (s *Service) claimName(t inventory.Token, id pki.Identity, isKnown bool, from netip.Addr) ([]inventory.Machine, error) {
	isRunningNode := func(m Member) bool { return m.Name == id.Name && !m.Missing }
	if id.Role == pki.Node && !isKnown && slices.ContainsFunc(s.opts.Members(), isRunningNode) {
		return nil, refuse(CodeNameTaken, "a running node is named %s; stop it, or choose another --name", id.Name)
	}
	others := slices.DeleteFunc(s.ledger.machines(machinePrefix(id.Role, id.Name)), func(m inventory.Machine) bool {
		return m.ID == id.ID || s.ledger.checkRevoked(m.Identity) != nil
	})
	for _, m := range others {
		if why := s.ledger.whyKeepsName(m, t, from, len(id.Declared) > 0); why != "" {
			const advice = `choose another --name, or run "registry machines revoke %[2]s" on a node`
			return nil, refuse(CodeNameTaken, "another %s is named %s and %s; "+advice, id.Role, id.Name, why)
		}
	}
	return others, nil
}

// whyKeepsName says why a machine keeps its name from one that joins with a token from an address; empty if it does not. At a shared URL
// the address is only declared.
func (l ledger) whyKeepsName(m inventory.Machine, t inventory.Token, from netip.Addr, isDeclared bool) string {
	isCovered := !slices.ContainsFunc(m.Services, func(service string) bool { return !slices.Contains(t.Services, service) })
	isSilent := !l.hasHeartbeats(m)
	hasLostAddress := isSilent && hadAddress(m, from)
	switch {
	case hasLostAddress && !isDeclared && len(m.Interfaces) > 0:
		return ""
	case l.isOnline(m.ID):
		return fmt.Sprintf("was online in the last %v", onlineTTL)
	case hasLostAddress && isCovered: // It has rebooted into a new installation.
		return ""
	case l.isRebooting(m.ID):
		return "is rebooting"
	case isCovered, isSilent && !m.Departed.IsZero(), hasLostAddress && !overlap(m.Services, t.Services):
		return ""
	}
	return "is in services that the token is not for"
}

// hadAddress reports whether nodes have seen a machine at an address, unless its interfaces show that this is a NAT gateway's.
func hadAddress(m inventory.Machine, ip netip.Addr) bool {
	wasSeenAt := slices.Contains(m.Sources, ip) || m.Address == ip.String()
	isGateway := len(m.Interfaces) > 0 && !slices.Contains(m.Interfaces, ip)
	return ip.IsGlobalUnicast() && wasSeenAt && !isGateway
}

// hasHeartbeats reports whether a host or one of its containers has an entry with a TTL.
func (l ledger) hasHeartbeats(m inventory.Machine) bool {
	return slices.ContainsFunc(m.Services, func(service string) bool {
		return slices.ContainsFunc(l.listOf(ServicesDir.Child(service), m.Name), func(e registry.Listing) bool { return e.HasLease() })
	})
}

func (l ledger) isRebooting(id string) bool {
	_, exists := l.value(rebootingDir.Child(id))
	return exists
}

// IsRebooting reports whether a machine with a certificate has checked out, and is going to return.
func IsRebooting(ctx context.Context, c *client.Client, cert string) (bool, error) {
	id, _ := Joined(cert)
	_, exists, err := snapshot.Source{Client: c}.Get(ctx, string(rebootingDir.Child(id.ID)))
	return exists, err
}

// checkOut notes that a machine has stopped in good order. That frees its name, unless it is going to return.
func (s *Service) checkOut(id pki.Identity, willReturn bool, now time.Time) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	var err error
	m, isKnown := read[inventory.Machine](s.ledger, machineKey(id))
	switch {
	case !isKnown || id.Role == pki.Node: // Other programs use the certificate of a node.
	case willReturn:
		err = s.ledger.put(rebootingDir.Child(id.ID), "", rebootTime)
	case m.Departed.IsZero():
		m.Departed = now
		err = write(s.ledger, machineKey(id), m)
	}
	return errors.Join(err, s.ledger.remove(onlineDir.Child(id.ID)))
}

// takeName ends the record of a machine whose name goes to one that joins with a token. It locks that machine out only if they might
// write the same entries. A host of other services that returns after all keeps its rights.
func (s *Service) takeName(old inventory.Machine, t inventory.Token, now time.Time) error {
	if len(old.Services) == 0 || overlap(old.Services, t.Services) {
		return s.ledger.replace(old, now, s.opts.Lifetime)
	}
	return s.ledger.remove(machineKey(old.Identity))
}

func overlap(a, b []string) bool {
	return slices.ContainsFunc(a, func(service string) bool { return slices.Contains(b, service) })
}

// replace revokes a machine whose name goes to another one.
func (l ledger) replace(old inventory.Machine, now time.Time, lifetime time.Duration) error {
	if err := write(l, revokedDir.Child(old.ID), revocation{At: now, ReplacedUntil: lastExpiry(old, now, lifetime)}); err != nil {
		return err
	}
	return l.remove(machineKey(old.Identity))
}

// lastExpiry returns when a revoked machine has no valid certificate any more. A node that does not know of the revocation yet may renew it
// once more.
func lastExpiry(m inventory.Machine, now time.Time, lifetime time.Duration) time.Time {
	if m.Expires.After(now) {
		return m.Expires.Add(lifetime)
	}
	return now.Add(lifetime)
}

// isSuccessor reports whether a host that joins is new, and takes the name of a previous one. Otherwise a drain of the name is meant for
// this very machine, which can be terminated before or between its joins.
func (l ledger) isSuccessor(id pki.Identity) bool {
	_, isKnown := l.value(machineKey(id))
	return id.Role == pki.Host && !isKnown && len(l.machines(machinePrefix(id.Role, id.Name))) > 0
}

// endDeparture ends the drain with which a machine was terminated. An operator's drain stays. So does a departure with a reason, such as
// a new root volume: the cloud hooks end that when the machine is in service again.
func (l ledger) endDeparture(name string, now time.Time) error {
	key := registry.Key(drain.Key(name))
	value, _ := l.value(key)
	mark := drain.Parse(value)
	if mark.IsOrder() || mark.Reason != "" {
		return nil
	}
	order := drain.Parse(mark.Order)
	if mark.Order == "" || order.Over(now) {
		return l.remove(key)
	}
	return l.put(key, mark.Order, drain.TTL(order, now))
}
