package enroll

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"
	"time"

	"rollcall/internal/fleet/snapshot"
	"rollcall/internal/model/dirs"
	"rollcall/internal/model/drain"
	"rollcall/internal/model/inventory"
	"rollcall/internal/model/pki"
	"rollcall/registry"
	"rollcall/registry/client"
)

// RevokeMachine revokes all machines with a name, or with ROLE/NAME, and returns them. It refuses a node that runs: that has the CA key
// and the gossip key, so it would lose nothing but its own administrator's access.
//
// It also revokes those that the cluster has no record of. If there is no other, that is an error, since a name is more often misspelled
// than lost. Only for ROLE/NAME, and with a sign that the record is lost, is the result a machine without an ID.
func (a Admin) RevokeMachine(ctx context.Context, name string) ([]inventory.MachineState, error) {
	roles := []pki.Role{pki.Node, pki.Host, pki.Balancer, pki.Sync, pki.Forget}
	if role, rest, ok := strings.Cut(name, "/"); ok && pki.Role(role).IsMachine() {
		roles, name = []pki.Role{pki.Role(role)}, rest
	}
	unknown := fmt.Errorf(`machine %.80q %w; "registry machines" shows all`, name, ErrNotFound)
	all, err := a.Machines(ctx)
	if err != nil || CheckName("name", name) != nil {
		return nil, cmp.Or(err, unknown)
	}
	found := slices.DeleteFunc(all, func(m inventory.MachineState) bool { return m.Name != name || !slices.Contains(roles, m.Role) })
	if len(found) == 0 && len(roles) == 1 {
		found = []inventory.MachineState{{Role: roles[0], Name: name}}
	}
	if err := a.checkStopped(ctx, found); err != nil {
		return nil, err
	}
	var keys []registry.Key
	for i, m := range found {
		if found[i].State = inventory.Revoked; m.ID != "" && m.State != inventory.Revoked {
			keys = append(keys, revokedDir.Child(m.ID))
		}
	}
	for _, role := range roles {
		keys = append(keys, revokedNameKey(role, name))
	}
	for _, key := range keys {
		if err := set(ctx, a.Client, key, revocation{At: a.Client.Now().UTC()}); err != nil {
			return nil, err
		}
	}
	if len(found) == 0 {
		return nil, fmt.Errorf(`%w. If a restore has lost its record, it is locked out now; for a host, also revoke host/%s to end its traffic`, unknown, name)
	}
	if exists, err := a.mayExist(ctx, found[0].Machine); !exists {
		return nil, cmp.Or(err, fmt.Errorf("%w. If only its record is lost, it is locked out now", unknown))
	}
	return found, a.takeOutOfService(ctx, found)
}

// mayExist reports whether a machine has a record or entries, or a restore may have lost both.
func (a Admin) mayExist(ctx context.Context, m inventory.Machine) (bool, error) {
	if m.ID != "" {
		return true, nil
	}
	if m.Role == pki.Host {
		if entries, err := a.entriesOf(ctx, m); len(entries) > 0 || err != nil {
			return len(entries) > 0, err
		}
	}
	return a.mayLackRecords(ctx)
}

// checkStopped returns an error if one of the machines is a node that runs.
func (a Admin) checkStopped(ctx context.Context, machines []inventory.MachineState) error {
	i := slices.IndexFunc(machines, func(m inventory.MachineState) bool { return m.Role == pki.Node && m.State != inventory.Revoked })
	if i < 0 {
		return nil
	}
	name := machines[i].Name
	cluster, err := a.Client.Members(ctx)
	if err != nil || !slices.ContainsFunc(cluster.Members, func(m client.Member) bool { return m.Name == name && m.MissingSince.IsZero() }) {
		return err
	}
	var others []string
	for _, m := range machines {
		if m.Role != pki.Node {
			others = append(others, string(m.Role)+"/"+m.Name)
		}
	}
	if others != nil {
		return fmt.Errorf("node %s is running; stop it first, or revoke only %s", name, strings.Join(others, " or "))
	}
	return fmt.Errorf("node %s is running; stop it first, or if it has just died, try again in 10 seconds", name)
}

// Load balancers hold the last host of a service when its entry goes, and others after an outage. Only a manual drain ends that, also for
// an lbsync that starts later. So a revoked host is drained until another machine has its name.

const (
	// revokedReason marks the drains of revoked hosts.
	revokedReason = "machine revoked"
	// revokedDrainLife is how long a stopped lbsync has to learn of a revocation.
	revokedDrainLife = 7 * 24 * time.Hour
)

// takeOutOfService drains revoked machines, and deletes their entries.
func (a Admin) takeOutOfService(ctx context.Context, machines []inventory.MachineState) (err error) {
	for _, m := range machines {
		if m.Role == pki.Balancer {
			err = errors.Join(err, a.forgetShutdown(ctx, m.Name))
		}
		if m.Role != pki.Host {
			continue
		}
		entries, failure := a.entriesOf(ctx, m.Machine)
		err = errors.Join(err, failure)
		for _, entry := range entries {
			err = errors.Join(err, a.drainRevoked(ctx, entry), a.remove(ctx, entry))
		}
	}
	return err
}

// forgetShutdown forgets a load balancer that is off. Any other stays a member, because it may still serve.
func (a Admin) forgetShutdown(ctx context.Context, name string) error {
	off, err := snapshot.Source{Client: a.Client, Reports: dirs.Reports}.OffBalancers(ctx)
	if i := slices.IndexFunc(off, func(b snapshot.OffBalancer) bool { return b.Name == name }); i >= 0 {
		for _, key := range off[i].Keys {
			err = errors.Join(err, a.remove(ctx, registry.Key(key)))
		}
	}
	return err
}

// entriesOf returns the keys of a host and of its containers, also those that have expired and that a load balancer still holds. Without
// a record of the host, any service may have them.
func (a Admin) entriesOf(ctx context.Context, m inventory.Machine) (keys []registry.Key, err error) {
	add := func(key string) {
		service := path.Base(path.Dir(key))
		if MachineOf(key) == m.Name && path.Dir(path.Dir(key)) == dirs.Services && (m.ID == "" || slices.Contains(m.Services, service)) {
			keys = append(keys, registry.Key(key))
		}
	}
	balancers, err := snapshot.Source{Client: a.Client, Reports: dirs.Reports}.AllBalancers(ctx)
	for i := range balancers {
		for name := range balancers[i].Addresses {
			add(path.Join(balancers[i].Prefix, name))
		}
	}
	switch all, failure := a.Client.Get(ctx, dirs.Services, client.GetOptions{Recursive: true}); {
	case failure == nil:
		for _, dir := range all.Node.Nodes {
			for _, entry := range dir.Nodes {
				add(entry.Key)
			}
		}
	case !client.IsNotFound(failure):
		err = failure
	}
	for _, service := range m.Services {
		keys = append(keys, EntryKey(service, m.Name))
	}
	slices.Sort(keys)
	return slices.Compact(keys), err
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
func (l ledger) undrainSuccessor(m inventory.Machine) (err error) {
	if m.Role != pki.Host || l.checkRevoked(m.Identity) != nil {
		return nil //nolint:nilerr // A revoked machine stays drained.
	}
	for _, service := range m.Services {
		for _, mark := range l.listOf(registry.Key(drain.Key(string(ServicesDir.Child(service)))), m.Name) {
			if isRevocation(drain.Parse(mark.Value)) {
				err = errors.Join(err, l.remove(mark.Key))
			}
		}
	}
	return err
}

// IsRevokedEntry reports whether a key belongs to a revoked host, and nobody has taken its place by joining or registering.
func (s *Service) IsRevokedEntry(key registry.Key) bool {
	_, isRevoked := s.ledger.value(revokedNameKey(pki.Host, MachineOf(string(key))))
	if !isRevoked || s.IsHostEntry(key) {
		return false
	}
	_, isRegistered := s.ledger.value(key)
	mark, _ := s.ledger.value(registry.Key(drain.Key(string(key))))
	return !isRegistered || strings.Contains(mark, revokedReason) // A node that is cut off may still take its heartbeats.
}

// isRevocation reports whether a mark has no other reason than a revocation.
func isRevocation(m drain.Mark) bool { return m.Reason == revokedReason && m.Parts == "" }
