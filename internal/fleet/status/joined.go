package status

import (
	"fmt"
	"path"
	"slices"
	"strings"
	"time"

	"rollcall/internal/base/text"
	"rollcall/internal/fleet/snapshot"
	"rollcall/internal/model/dirs"
	"rollcall/internal/model/hoststate"
	"rollcall/internal/model/inventory"
	"rollcall/internal/model/pki"
	"rollcall/internal/model/reports"
	"rollcall/internal/model/route"
)

// addJoined adds what only a cluster with joined machines has.
func (s *Status) addJoined(machines []inventory.MachineState, tokens []inventory.Token) {
	machines = slices.DeleteFunc(slices.Clone(machines), func(m inventory.MachineState) bool { return m.State == inventory.Revoked })
	if len(machines) == 0 {
		return
	}
	latest := map[string]time.Time{} // An earlier certificate of a name was replaced.
	for _, m := range machines {
		if name := path.Join(string(m.Role), m.Name); m.Expires.After(latest[name]) {
			latest[name] = m.Expires
		}
	}
	for _, m := range machines {
		if isOnline := m.State == inventory.Online; isOnline || !m.IsLockedOut && m.Expires.Equal(latest[path.Join(string(m.Role), m.Name)]) {
			s.addMachine(m.Machine, isOnline)
		}
	}
	s.addLockedOut(machines)
	for _, t := range inventory.Expiring(tokens, s.snap.At) {
		verb := "expires"
		if s.snap.At.After(t.Expires) {
			verb = "expired"
		}
		s.add(Problem{
			Severity: Degraded, Text: fmt.Sprintf("The reusable %s token %s %s at %s", t.Role, t.ID, verb, t.Expires.UTC().Format(time.RFC3339)),
			Action: fmt.Sprintf(`Replace it with one from "registry token create", then run "registry token revoke %s".`, t.ID),
			Kind:   OfToken,
		})
	}
}

// addLockedOut adds the machines that run with an expired certificate.
func (s *Status) addLockedOut(machines []inventory.MachineState) {
	var byRole groups[pki.Role, string]
	for _, m := range machines {
		if m.IsLockedOut {
			byRole.add(m.Role, m.Name)
		}
	}
	for role, names := range byRole.all {
		retire := `"registry machines revoke ` + text.ShellWord(string(role)+"/"+names[0]) + `"`
		if role == pki.Balancer {
			retire += ` and "registry balancers --forget ` + text.ShellWord(names[0]) + `"`
		}
		action := `Repeat "registry join" there with a new token. If it is retired, stop it and run ` + retire + "."
		if role.IsHooks() {
			action = "Delete the pod, so that a new one joins."
		}
		s.add(Problem{
			Severity: Degraded, Kind: OfCertificate,
			Text:   fmt.Sprintf("The certificate of %s %s has expired, so the nodes refuse it", role, Some(names)),
			Action: action,
		}.at(origin{absentMachine, strings.Join(names, " ")}))
	}
}

// units are the systemd units of the roles. Each renews its machine's certificate.
var units = map[pki.Role]string{pki.Node: "rollcall-registry", pki.Host: "rollcall-host", pki.Balancer: "rollcall-lbsync"}

func (s *Status) addMachine(m inventory.Machine, isOnline bool) {
	if m.Role == pki.Balancer && isOnline && !slices.ContainsFunc(s.Balancers, func(b Balancer) bool { return b.Name == m.Name }) {
		s.addUnlisted(m)
	}
	if !m.Overdue.IsZero() && s.snap.At.After(m.Overdue) && (isOnline || s.isServing(m)) {
		logs := "journalctl -u " + units[m.Role]
		if m.Role.IsHooks() {
			logs = "kubectl logs " + text.ShellWord(m.Name)
		}
		s.add(Problem{
			Severity: Degraded, Text: fmt.Sprintf("The certificate of %s %s is overdue for renewal and expires soon", m.Role, m.Name),
			Action: fmt.Sprintf(`Run "%s" there. If it no longer uses it, run "registry machines revoke %s".`,
				logs, text.ShellWord(string(m.Role)+"/"+m.Name)),
			Kind: OfCertificate,
		})
	}
}

// addUnlisted adds a load balancer that is online and has never reported on hosts. That is normal for an lbsync with only feeds, and for any
// other until there is a host to serve.
func (s *Status) addUnlisted(m inventory.Machine) {
	name := m.Name
	if slices.ContainsFunc(s.routes.reports, func(r route.Report) bool { return r.Name == name && r.Kind == reports.KindFeed }) {
		s.addBalancer(snapshot.Balancer{Name: name, Kind: reports.KindFeed, Prefixes: []string{}})
		return
	}
	s.Balancers = append(s.Balancers, Balancer{snapshot.Balancer{Name: name, Prefixes: []string{}, Silent: true}, BalancerWaiting})
	if s.hasHosts() && !s.isComingOrGoing(m) {
		s.add(Problem{
			Severity: Unknown, Text: "Load balancer " + name + " has joined but does not report, so it is unknown which hosts it serves",
			Action: `Run "registry lbsync status" there, or "registry lbsync init" if it has no lbsync.yaml.`, Kind: OfBalancer,
		})
	}
}

// isServing reports whether a host is registered, or a load balancer reports. A node that runs is online.
func (s *Status) isServing(m inventory.Machine) bool {
	if m.Role == pki.Balancer {
		return slices.ContainsFunc(s.Balancers, func(b Balancer) bool { return b.Name == m.Name && !b.Silent })
	}
	for _, one := range s.snap.Services {
		if m.Role != pki.Host || path.Dir(one.Prefix) != dirs.Services || !slices.Contains(m.Services, path.Base(one.Prefix)) {
			continue
		}
		for name := range one.Entries {
			if machine, _, _ := strings.Cut(name, hoststate.ContainerSeparator); machine == m.Name {
				return true
			}
		}
	}
	return false
}

// addUnfollowed adds the services whose hosts send heartbeats and get no traffic. They may be there for another reader, such as Prometheus, so that
// is a fault only if load balancers follow a service of the same name.
func (s *Status) addUnfollowed() {
	if len(s.joined.Machines) == 0 {
		return
	}
	var followed []string
	for _, one := range s.snap.Services {
		if len(one.Balancers) > 0 {
			followed = append(followed, one.Prefix)
		}
	}
	for i, one := range s.snap.Services {
		if s.Services[i].Health == Outage { // Its load balancer is off.
			continue
		}
		if len(s.Balancers) == 0 || len(one.Balancers) > 0 || !slices.ContainsFunc(one.Hosts, func(h hoststate.Summary) bool { return h.Left > 0 }) ||
			slices.ContainsFunc(followed, func(prefix string) bool { return snapshot.IsAtOrBelow(prefix, one.Prefix) }) {
			continue
		}
		what := "No load balancer follows " + one.Label() + ", so its hosts get no traffic"
		p := ofService(one, NoBalancer, what, "If they should, add the service to lbsync.yaml.")
		meant := dirs.Services + one.Prefix
		if path.Dir(one.Prefix) == "/" {
			p.Action = "If they should, register them in " + meant + "."
		}
		if slices.Contains(followed, meant) {
			p.Severity = Degraded
		}
		s.add(p)
	}
}
