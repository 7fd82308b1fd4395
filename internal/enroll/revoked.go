package enroll

import (
	"context"
	"errors"
	"time"

	"rollcall/internal/pki"
	"rollcall/lbsync/drain"
	"rollcall/registry"
)

// Load balancers hold the last host of a service when its entry goes, and others after an outage. Only a manual drain ends that, also for
// an lbsync that starts later. So a revoked host is drained until another machine has its name.

const (
	// revokedReason marks the drains of revoked hosts.
	revokedReason = "machine revoked"
	// revokedDrainLife is how long a stopped lbsync has to learn of a revocation.
	revokedDrainLife = 7 * 24 * time.Hour
)

// takeOutOfService drains revoked machines, and deletes their entries.
func (a Admin) takeOutOfService(ctx context.Context, machines []MachineState) (err error) {
	for _, m := range machines {
		for _, service := range m.Services {
			entry := EntryKey(service, m.Name)
			err = errors.Join(err, a.drainRevoked(ctx, entry), a.remove(ctx, entry))
		}
	}
	return err
}

// drainRevoked keeps an operator's drain that has no end: it has the same effect, and is meant for the next machine, too.
func (a Admin) drainRevoked(ctx context.Context, entry registry.Key) error {
	mark, drained, err := drain.Get(ctx, a.Client, string(entry))
	if err != nil || drained && mark.IsOrder() && mark.Until.IsZero() {
		return err
	}
	_, err = drain.Set(ctx, a.Client, string(entry), drain.Mark{Reason: revokedReason, Down: true}, revokedDrainLife)
	return err
}

// undrainSuccessor ends the drains that a host has inherited from a revoked one with its name.
func (l ledger) undrainSuccessor(m Machine) (err error) {
	if m.Role != pki.Host || l.checkRevoked(m.Identity) != nil {
		return nil //nolint:nilerr // A revoked machine stays drained.
	}
	for _, service := range m.Services {
		key := registry.Key(drain.Key(string(EntryKey(service, m.Name))))
		if value, drained := l.value(key); drained && isRevocation(drain.Parse(value)) {
			err = errors.Join(err, l.remove(key))
		}
	}
	return err
}

// isRevocation reports whether a mark has no other reason than a revocation.
func isRevocation(m drain.Mark) bool { return m.Reason == revokedReason && m.Parts == "" }
