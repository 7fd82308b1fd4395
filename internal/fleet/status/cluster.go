package status

import (
	"cmp"
	"fmt"
	"path"
	"slices"
	"strings"
	"time"

	"rollcall/internal/base/text"
	"rollcall/internal/fleet/hoststate"
	"rollcall/internal/fleet/route"
	"rollcall/internal/fleet/snapshot"
	"rollcall/internal/security/enroll"
	"rollcall/internal/security/pki"
	"rollcall/lbsync/config"
	"rollcall/lbsync/reports"
	"rollcall/registry/client"
)

// A Node is one registry process.
type Node struct {
	Name string   `json:"name"`
	URLs []string `json:"urls"`
	// State is ready, not_ready, missing, or unreachable if other nodes see it and the caller does not. The judge sets it.
	State        string    `json:"state"`
	MissingSince time.Time `json:"missing_since,omitzero"`

	// Readiness is what the node says about itself, and Err why it has not answered.
	Readiness client.Readiness `json:"-"`
	Err       error            `json:"-"`
}

// The normal states of a node and of a load balancer.
const (
	NodeReady         = "ready"
	BalancerReporting = "reporting"
)

func (s *Status) addNodes() {
	for i := range s.Nodes {
		s.addNode(&s.Nodes[i])
	}
	s.compareNodes("secret prefixes", "Set the same secret_prefix in /etc/rollcall/registry.yaml on all nodes, and restart those that change.",
		func(r client.Readiness) string { return cmp.Or(strings.Join(r.SecretPrefixes, ", "), "none") })
	s.compareNodes("access rules", "Copy the right /etc/rollcall/access.yaml to all nodes.", func(r client.Readiness) string { return r.Rules })
}

func (s *Status) addNode(n *Node) {
	const actionLog = `Check its log: "journalctl -u rollcall-registry". See docs/troubleshooting.md.`
	add := func(severity Health, what, action string) {
		s.add(Problem{Severity: severity, Text: "Node " + n.Name + what, Action: action, Kind: OfNode, Subject: n.Name})
	}
	switch n.State = NodeReady; {
	case !n.MissingSince.IsZero():
		if n.State = "missing"; s.snap.At.Sub(n.MissingSince) < reports.AbsenceTTL {
			add(Degraded, " is missing since "+text.Clock(n.MissingSince, s.snap.At)+" UTC",
				`Start it. If it is retired, run "registry members --forget `+text.ShellWord(n.Name)+`".`)
		}
	case n.Err != nil:
		n.State = "unreachable"
		add(Unknown, " is unreachable from here: "+n.Err.Error(), "Check that it runs, the firewall, and its --advertise URL.")
	case len(n.Readiness.Failures) > 0:
		n.State = "not_ready"
		add(Degraded, " is not ready: "+strings.Join(n.Readiness.Failures, "; "), actionLog)
	}
	for _, warning := range n.Readiness.Warnings {
		if !strings.HasPrefix(warning, "members:") { // A missing node is listed once.
			add(Degraded, ": "+warning, actionLog)
		}
	}
}

// compareNodes adds an access setting in which the nodes differ. A client that one node refuses asks the next, so the laxest one decides.
func (s *Status) compareNodes(what, action string, setting func(client.Readiness) string) {
	var holders groups[string, string]
	for _, n := range s.Nodes {
		if n.Readiness.Rules != "" { // Otherwise it does not tell.
			holders.add(setting(n.Readiness), n.Name)
		}
	}
	var parts []string
	for value, names := range holders.all {
		parts = append(parts, value+" on "+strings.Join(names, ", "))
	}
	if slices.Sort(parts); len(parts) > 1 {
		s.add(Problem{Severity: Degraded, Text: "Nodes differ in their " + what + ": " + strings.Join(parts, "; "), Action: action, Kind: OfNode})
	}
}

// A Balancer is a load balancer with its state.
type Balancer struct {
	snapshot.Balancer
	// State is reporting, silent, stopped if lbsync reports that HAProxy or nginx is not running, or waiting if it has joined and has
	// had no host yet.
	State string `json:"state"`
}

func (s *Status) addBalancer(b snapshot.Balancer) {
	state := BalancerReporting
	switch {
	case b.Silent:
		state = "silent"
		s.add(Problem{
			Severity: Unknown, Text: "Load balancer " + b.String() + " does not report, so it is unknown which hosts it serves",
			Action: `Start its lbsync. If it is retired, run "registry balancers --forget ` + text.ShellWord(cmp.Or(b.ID, b.Name)) + `".`,
			Kind:   OfSilentBalancer, Subject: b.Keys[0],
		})
	case b.Stopped:
		state = "stopped"
	}
	s.Balancers = append(s.Balancers, Balancer{b, state})
}

// addJoined adds what only a cluster with joined machines has.
func (s *Status) addJoined(machines []enroll.MachineState, tokens []enroll.Token) {
	machines = slices.DeleteFunc(slices.Clone(machines), func(m enroll.MachineState) bool { return m.State == enroll.Revoked })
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
		if isOnline := m.State == enroll.Online; isOnline || m.Expires.Equal(latest[path.Join(string(m.Role), m.Name)]) {
			s.addMachine(m.Machine, isOnline)
		}
	}
	s.addUnfollowed()
	for _, t := range enroll.Expiring(tokens, s.snap.At) {
		verb := "expires"
		if s.snap.At.After(t.Expires) {
			verb = "expired"
		}
		s.add(Problem{
			Severity: Degraded, Text: fmt.Sprintf("The reusable %s token %s %s at %s", t.Role, t.ID, verb, t.Expires.UTC().Format(time.RFC3339)),
			Action: fmt.Sprintf(`Replace it with one from "registry token create", then run "registry token revoke %s".`, t.ID),
		})
	}
}

// renewers are the units that renew certificates.
var renewers = map[pki.Role]string{pki.Node: "rollcall-registry", pki.Host: "rollcall-host", pki.Balancer: "rollcall-lbsync"}

func (s *Status) addMachine(m enroll.Machine, isOnline bool) {
	if m.Role == pki.Balancer && isOnline && !slices.ContainsFunc(s.Balancers, func(b Balancer) bool { return b.Name == m.Name }) {
		s.addUnlisted(m.Name)
	}
	if !m.Overdue.IsZero() && s.snap.At.After(m.Overdue) && (isOnline || s.isServing(m)) {
		s.add(Problem{
			Severity: Degraded, Text: fmt.Sprintf("The certificate of %s %s is overdue for renewal and expires soon", m.Role, m.Name),
			Action: fmt.Sprintf(`Run "journalctl -u %s" there. If it no longer uses it, run "registry machines revoke %s".`,
				renewers[m.Role], text.ShellWord(string(m.Role)+"/"+m.Name)),
		})
	}
}

// addUnlisted adds a load balancer that is online and has never reported on hosts. That is normal for an lbsync with only feeds, and for any
// other until there is a host to serve.
func (s *Status) addUnlisted(name string) {
	if slices.ContainsFunc(s.routes.reports, func(r route.Report) bool { return r.Name == name && r.Kind == route.KindFeed }) {
		s.addBalancer(snapshot.Balancer{Name: name, Kind: route.KindFeed, Prefixes: []string{}})
		return
	}
	s.Balancers = append(s.Balancers, Balancer{snapshot.Balancer{Name: name, Prefixes: []string{}, Silent: true}, "waiting"})
	if slices.ContainsFunc(s.Services, func(one *Service) bool { return one.Hosts[hoststate.WordUp] > 0 }) {
		s.add(Problem{
			Severity: Unknown, Text: "Load balancer " + name + " has joined but does not report, so it is unknown which hosts it serves",
			Action: `Run "registry lbsync status" there, or "registry lbsync init" if it has no lbsync.yaml.`, Kind: OfBalancer,
		})
	}
}

// isServing reports whether a host is registered, or a load balancer reports. A node that runs is online.
func (s *Status) isServing(m enroll.Machine) bool {
	if m.Role == pki.Balancer {
		return slices.ContainsFunc(s.Balancers, func(b Balancer) bool { return b.Name == m.Name && !b.Silent })
	}
	for _, one := range s.snap.Services {
		if m.Role != pki.Host || path.Dir(one.Prefix) != config.ServicesDir || !slices.Contains(m.Services, path.Base(one.Prefix)) {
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
	var followed []string
	for _, one := range s.snap.Services {
		if len(one.Balancers) > 0 {
			followed = append(followed, one.Prefix)
		}
	}
	for _, one := range s.snap.Services {
		if len(s.Balancers) == 0 || len(one.Balancers) > 0 || !slices.ContainsFunc(one.Hosts, func(h hoststate.Summary) bool { return h.Left > 0 }) ||
			slices.ContainsFunc(followed, func(prefix string) bool { return snapshot.IsAtOrBelow(prefix, one.Prefix) }) {
			continue
		}
		p := ofService(one, NoBalancer, "No load balancer follows "+one.Prefix+", so its hosts get no traffic", "If they should, add the service to lbsync.yaml.")
		meant := config.ServicesDir + one.Prefix
		if path.Dir(one.Prefix) == "/" {
			p.Action = "If they should, register them in " + meant + "."
		}
		if slices.Contains(followed, meant) {
			p.Severity = Degraded
		}
		s.add(p)
	}
}
