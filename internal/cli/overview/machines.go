package overview

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"time"

	"rollcall/internal/base/text"
	"rollcall/internal/fleet/roster"
	"rollcall/internal/security/enroll"
	"rollcall/internal/security/pki"
	"rollcall/lbsync/fleet"
	"rollcall/lbsync/pool"
	"rollcall/registry/client"
)

// readMachines returns the machines that have joined, without those that are revoked or replaced. A cluster without a CA has none.
func (s *Status) readMachines(ctx context.Context, c *client.Client) ([]enroll.MachineState, error) {
	all, err := enroll.Admin{Client: c}.Machines(ctx)
	switch {
	case errors.Is(err, enroll.ErrNoCA):
		return nil, nil
	case isDenied(err):
		s.Denied = append(s.Denied, string(enroll.Dir))
		return nil, nil
	}
	type name struct {
		role pki.Role
		name string
	}
	all = slices.DeleteFunc(all, func(m enroll.MachineState) bool { return m.State == enroll.Revoked })
	latest := map[name]time.Time{}
	for _, m := range all {
		if n := (name{m.Role, m.Name}); m.Expires.After(latest[n]) {
			latest[n] = m.Expires
		}
	}
	return slices.DeleteFunc(all, func(m enroll.MachineState) bool {
		return m.State != enroll.Online && m.Expires.Before(latest[name{m.Role, m.Name}])
	}), err
}

// addMachine adds what only the record of a joined machine shows. Nodes and load balancers are added before.
func (s *Status) addMachine(m enroll.MachineState, snapshot *Snapshot) {
	isListed := slices.ContainsFunc(s.Balancers, func(b Balancer) bool { return b.Name == m.Name })
	if m.Role == pki.Balancer && m.State == enroll.Online && !isListed {
		s.addWaiting(m.Name)
	}
	if !m.Overdue.IsZero() && snapshot.at.After(m.Overdue) && (m.State == enroll.Online || s.isServing(m.Machine, snapshot)) {
		s.add(Problem{
			Severity: Degraded, Text: fmt.Sprintf("The certificate of %s %s is overdue for renewal and expires soon", m.Role, m.Name),
			Action: fmt.Sprintf(`Run "journalctl -u %s" there. If it no longer uses it, run "registry machines revoke %s".`,
				renewers[m.Role], text.ShellWord(string(m.Role)+"/"+m.Name)),
		})
	}
}

// renewers are the units that renew certificates.
var renewers = map[pki.Role]string{pki.Node: "rollcall-registry", pki.Host: "rollcall-host", pki.Balancer: "rollcall-lbsync"}

// addWaiting adds a load balancer that is online and has never reported. That is normal until there is a host to serve.
func (s *Status) addWaiting(name string) {
	s.Balancers = append(s.Balancers, Balancer{roster.Entry{Name: name, Prefixes: []string{}, Silent: true}, "waiting"})
	if slices.ContainsFunc(s.Services, func(one Service) bool { return one.Hosts[string(pool.Up)] > 0 }) {
		s.add(Problem{
			Severity: Unknown, Text: "Load balancer " + name + " has joined but does not report, so it is unknown which hosts it serves",
			Action: `Run "registry lbsync status" there, or "registry lbsync init" if it has no lbsync.yaml.`,
		})
	}
}

// isServing reports whether a host is registered, or a load balancer reports. A node that runs is online.
func (s *Status) isServing(m enroll.Machine, snapshot *Snapshot) bool {
	if m.Role == pki.Balancer {
		return slices.ContainsFunc(s.Balancers, func(b Balancer) bool { return b.Name == m.Name && !b.Silent })
	}
	return m.Role == pki.Host && slices.ContainsFunc(snapshot.services, func(one *service) bool {
		isOwn := func(name string) bool { return enroll.MachineOf(name) == m.Name }
		return slices.ContainsFunc(m.Services, func(name string) bool { return one.prefix == string(enroll.ServicesDir.Child(name)) }) &&
			slices.ContainsFunc(slices.Collect(maps.Keys(one.Entries)), isOwn)
	})
}

// addTokens adds those that are about to expire.
func (s *Status) addTokens(ctx context.Context, c *client.Client, now time.Time) error {
	states, err := enroll.Admin{Client: c}.Tokens(ctx)
	tokens := make([]enroll.Token, len(states))
	for i, state := range states {
		tokens[i] = state.Token
	}
	for _, t := range enroll.Expiring(tokens, now) {
		verb := "expires"
		if now.After(t.Expires) {
			verb = "expired"
		}
		s.add(Problem{
			Severity: Degraded, Text: fmt.Sprintf("The reusable %s token %s %s at %s", t.Role, t.ID, verb, t.Expires.UTC().Format(time.RFC3339)),
			Action: fmt.Sprintf(`Replace it with one from "registry token create", then run "registry token revoke %s".`, t.ID),
		})
	}
	if isDenied(err) {
		return nil
	}
	return err
}

// addUnfollowed adds the services whose hosts send heartbeats and get no traffic. They may be there for another reader, such as Prometheus, so that
// is a fault only if load balancers follow a service of the same name.
func (s *Status) addUnfollowed(snapshot *Snapshot) {
	followed := snapshot.filter(func(one *service) bool { return len(one.balancers) > 0 })
	for _, one := range snapshot.services {
		isCovered := slices.ContainsFunc(followed, func(other *service) bool { return isAtOrBelow(other.prefix, one.prefix) })
		if len(s.Balancers) == 0 || isCovered || !slices.ContainsFunc(one.hosts, func(h fleet.Host) bool { return h.Left > 0 }) {
			continue
		}
		p := Problem{NoBalancer, one.prefix, "No load balancer follows " + one.prefix + ", so its hosts get no traffic", "If they should, add the service to lbsync.yaml."}
		meant := string(enroll.ServicesDir) + one.prefix
		if path.Dir(one.prefix) == "/" {
			p.Action = "If they should, register them in " + meant + "."
		}
		if slices.ContainsFunc(followed, func(other *service) bool { return other.prefix == meant }) {
			p.Severity = Degraded
		}
		s.add(p)
	}
}
