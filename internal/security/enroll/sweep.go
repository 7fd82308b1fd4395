package enroll

import (
	"cmp"
	"errors"
	"slices"
	"strings"
	"time"

	"rollcall/internal/model/dirs"
	"rollcall/internal/model/drain"
	"rollcall/internal/model/inventory"
	"rollcall/internal/model/pki"
	"rollcall/registry"
)

const (
	// conflictGrace is how long two machines with one name must both be online. A restart, a restore or the loss of a node can keep a
	// dead machine online for up to twice onlineTTL, and it must not displace a living one.
	conflictGrace = 3 * onlineTTL
	// longSilence is how long a machine that has not checked out must be offline until it counts as departed.
	longSilence = 24 * time.Hour
	// keepDeparted is how long an autoscaled machine stays listed after its departure.
	keepDeparted = 7 * 24 * time.Hour
	// forgetGrace is how long a record must have been out of date until it is removed.
	forgetGrace = time.Hour
)

// A stopwatch tells for how long conditions have held. It uses the monotonic clock, so setting the date does not affect it.
type stopwatch struct {
	since, previous map[string]time.Time // by the subject, in this round and the one before
}

// newRound begins a round. A condition that is not observed in it has ended.
func (w *stopwatch) newRound() {
	w.previous = w.since
	w.since = map[string]time.Time{}
}

// hasHeld notes that the condition of a subject holds, and reports whether it has done so for a duration.
func (w *stopwatch) hasHeld(subject string, d time.Duration) bool {
	w.since[subject] = cmp.Or(w.previous[subject], time.Now())
	return time.Since(w.since[subject]) >= d
}

// sweep settles conflicts of names, and removes the records that are no longer needed.
//
// A wrong date must not end a revocation. So nothing is removed unless a host or a load balancer is online all the while: its certificate
// is valid by this node's clock, and the node's by its own. A clock that is far enough ahead to end a revocation would refuse them all.
func (s *Service) sweep(now time.Time) error {
	s.stopwatch.newRound()
	var errs []error
	machines := s.ledger.machines("")
	holders := map[string][]inventory.Machine{}
	for _, m := range machines {
		isHolder := m.Role != pki.Node && s.ledger.isOnline(m.ID) && s.ledger.checkRevoked(m.Identity) == nil // Gossip settles nodes.
		if isHolder {
			name := machinePrefix(m.Role, m.Name)
			holders[name] = append(holders[name], m)
			errs = append(errs, s.ledger.undrainSuccessor(m)) // The node that it joined may not have had the drain.
		}
	}
	if len(holders) == 0 {
		return nil
	}
	for _, m := range machines {
		errs = append(errs, s.sweepMachine(m, now))
	}
	for _, entry := range s.ledger.list(revokedDir) {
		errs = append(errs, s.sweepRevocation(entry.Key, now))
	}
	for name, machines := range holders {
		errs = append(errs, s.settle(name, machines, now))
	}
	return errors.Join(errs...)
}

// sweepMachine notes that a machine has long been silent, or removes its record.
func (s *Service) sweepMachine(m inventory.Machine, now time.Time) error {
	if s.ledger.isOnline(m.ID) || s.ledger.isLockedOut(m.ID) {
		return nil
	}
	key := machineKey(m.Identity)
	if s.ledger.isObsolete(m, now) && s.stopwatch.hasHeld("obsolete "+m.ID, forgetGrace) {
		return errors.Join(s.limitRevocation(m, now), s.ledger.remove(key))
	}
	if m.Role != pki.Node && m.Departed.IsZero() && s.stopwatch.hasHeld("silent "+m.ID, longSilence) {
		m.Departed = now
		return write(s.ledger, key, m)
	}
	return nil
}

// isObsolete reports whether the record of an offline machine can go. It comes back if the machine does. The status misses a node or a
// static load balancer for longer than a short certificate lasts.
func (l ledger) isObsolete(m inventory.Machine, now time.Time) bool {
	isRevoked := l.checkRevoked(m.Identity) != nil
	if isRevoked && m.Role == pki.Node { // It renews its own certificate, so it can return at any time.
		return false
	}
	if l.isDrained(m) { // The next machine with its name has to know that it inherits the drain.
		return false
	}
	isAutoscaled := m.Role.IsHooks() || l.isAutoscaled(m)
	if isAutoscaled && !m.Departed.IsZero() && now.Sub(m.Departed) > keepDeparted {
		return true
	}
	if !now.After(m.Expires) {
		return false
	}
	isExpected := m.Role != pki.Host && !isAutoscaled && !m.IsForgotten && !isRevoked
	return !isExpected || now.Sub(m.Expires) > DefaultLifetime
}

// isDrained reports whether a host, or one of its entries, has a drain mark.
func (l ledger) isDrained(m inventory.Machine) bool {
	_, hasOwnMark := l.value(registry.Key(drain.Key(m.Name)))
	return m.Role == pki.Host && (hasOwnMark || slices.ContainsFunc(m.Services, func(service string) bool {
		return len(l.listOf(dirs.Drains+ServicesDir.Child(service), m.Name)) > 0
	}))
}

// limitRevocation gives the revocation of a machine an end, which only its record knows.
func (s *Service) limitRevocation(m inventory.Machine, now time.Time) error {
	key := revokedDir.Child(m.ID)
	r, isRevoked := read[revocation](s.ledger, key)
	if !isRevoked {
		return nil
	}
	r.Until = lastExpiry(m, now, s.opts.Lifetime)
	return write(s.ledger, key, r)
}

// sweepRevocation removes a revocation whose certificates have all expired.
func (s *Service) sweepRevocation(key registry.Key, now time.Time) error {
	r, _ := read[revocation](s.ledger, key)
	end := cmp.Or(r.ReplacedUntil, r.Until)
	if isOfName := strings.HasSuffix(key.Name(), ":"); isOfName {
		end = r.At.Add(2 * max(s.opts.Lifetime, DefaultLifetime))
	}
	if end.IsZero() || !now.After(end) || !s.stopwatch.hasHeld(string(key), forgetGrace) {
		return nil
	}
	return s.ledger.remove(key)
}

// settle leaves a name to the machine that joined first. Two nodes can give it to two machines in a network partition. Hosts without a
// common service both keep it, and the status reports them.
func (s *Service) settle(name string, holders []inventory.Machine, now time.Time) (err error) {
	if len(holders) == 1 || !s.stopwatch.hasHeld("conflict "+name, conflictGrace) {
		return nil
	}
	slices.SortStableFunc(holders, func(a, b inventory.Machine) int { return a.Joined.Compare(b.Joined) })
	var kept []string // the services of those that stay
	for i, m := range holders {
		if i == 0 || len(m.Services) > 0 && !overlap(m.Services, kept) {
			kept = append(kept, m.Services...)
			continue
		}
		s.opts.Log.Warn("two machines have one name; revoking the one that joined later",
			"role", m.Role, "name", m.Name, "address", m.Address)
		err = errors.Join(err, s.ledger.replace(m, now, s.opts.Lifetime))
	}
	return err
}
