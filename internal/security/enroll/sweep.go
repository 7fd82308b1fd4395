package enroll

import (
	"cmp"
	"errors"
	"slices"
	"strings"
	"time"

	"rollcall/internal/model/inventory"
	"rollcall/internal/model/pki"
)

// conflictGrace is how long two machines with one name must both be online. A restart, a restore or the loss of a node can keep a dead
// machine online for up to twice onlineTTL, and it must not displace a living one.
const conflictGrace = 3 * onlineTTL

// sweep removes the records that no certificate needs any more, and settles conflicts of names.
func (s *Service) sweep(now time.Time) error {
	var errs []error
	holders := map[string][]inventory.Machine{}
	for _, m := range s.ledger.machines("") {
		switch name := machinePrefix(m.Role, m.Name); {
		case s.ledger.isObsolete(m, now):
			errs = append(errs, s.ledger.remove(machineKey(m.Identity)))
		case m.Role != pki.Node && s.ledger.isOnline(m.ID) && s.ledger.checkRevoked(m.Identity) == nil: // Gossip settles the names of nodes.
			holders[name] = append(holders[name], m)
			errs = append(errs, s.ledger.undrainSuccessor(m)) // The node that it joined may not have had the drain.
		}
	}
	for _, entry := range s.ledger.list(revokedDir) {
		r, _ := read[revocation](s.ledger, entry.Key)
		end := r.ReplacedUntil
		if isOfName := strings.HasSuffix(entry.Key.Name(), ":"); isOfName { // Its certificates have long expired by then.
			end = r.At.Add(2 * max(s.opts.Lifetime, DefaultLifetime))
		}
		if !end.IsZero() && now.After(end) {
			errs = append(errs, s.ledger.remove(entry.Key))
		}
	}
	return errors.Join(append(errs, s.settle(holders, now))...)
}

// isObsolete reports whether a machine's record can go. The status misses a node or a static load balancer for longer than a short
// certificate lasts.
func (l ledger) isObsolete(m inventory.Machine, now time.Time) bool {
	if !now.After(m.Expires) || l.isLockedOut(m.ID) {
		return false
	}
	isExpected := m.Role != pki.Host && !m.Role.IsHooks() && !m.IsAutoscaled && !m.IsForgotten && l.checkRevoked(m.Identity) == nil
	return !isExpected || now.Sub(m.Expires) > DefaultLifetime
}

// settle leaves a name to the machine that joined first. Two nodes can give it to two machines in a network partition.
func (s *Service) settle(holders map[string][]inventory.Machine, now time.Time) (err error) {
	since := s.conflicts
	s.conflicts = map[string]time.Time{}
	for name, machines := range holders {
		if len(machines) == 1 {
			continue
		}
		s.conflicts[name] = cmp.Or(since[name], now)
		if now.Sub(s.conflicts[name]) < conflictGrace {
			continue
		}
		slices.SortStableFunc(machines, func(a, b inventory.Machine) int { return a.Joined.Compare(b.Joined) })
		for _, m := range machines[1:] {
			s.opts.Log.Warn("two machines have one name; revoking the one that joined later", "role", m.Role, "name", m.Name, "address", m.Address)
			err = errors.Join(err, s.ledger.replace(m, now, s.opts.Lifetime))
		}
	}
	return err
}
