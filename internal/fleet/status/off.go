package status

import (
	"slices"
	"time"

	"rollcall/internal/base/text"
	"rollcall/internal/model/hoststate"
	"rollcall/internal/model/inventory"
	"rollcall/internal/model/pki"
	"rollcall/internal/model/reports"
)

// An OffMachine is a node or a load balancer that belongs to the cluster, and has shut down.
type OffMachine struct {
	Role pki.Role `json:"role"`
	Name string   `json:"name"`
	// Since is zero if it is not known.
	Since time.Time `json:"since,omitzero"`
}

// StateOff is the state that people see for an [OffMachine].
const StateOff = "off"

// OffNames returns the machines with a role that are off.
func (s *Status) OffNames(role pki.Role) (names []string) {
	for _, m := range s.Off {
		if m.Role == role {
			names = append(names, m.Name)
		}
	}
	return names
}

// expectedNodes returns those that have joined and are not revoked, forgotten or autoscaled, sorted.
func (s *Status) expectedNodes() (names []string) {
	for i := range s.joined.Machines {
		if m := &s.joined.Machines[i]; m.Role == pki.Node && m.State != inventory.Revoked && !m.IsForgotten && !m.IsAutoscaled {
			names = append(names, m.Name)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// isJoined reports whether a machine has joined, and is not revoked.
func (s *Status) isJoined(role pki.Role, name string) bool {
	return slices.ContainsFunc(s.joined.Machines, func(m inventory.MachineState) bool {
		return m.Role == role && m.Name == name && m.State != inventory.Revoked
	})
}

// isRevoked reports whether a machine is revoked, and no other has taken its name.
func (s *Status) isRevoked(role pki.Role, name string) (isRevoked bool) {
	for i := range s.joined.Machines {
		switch m := &s.joined.Machines[i]; {
		case m.Role != role || m.Name != name:
		case m.State != inventory.Revoked:
			return false
		default:
			isRevoked = true
		}
	}
	return isRevoked
}

// ofOffMachine returns a problem that ends when a machine is started, or retired with a command.
func ofOffMachine(severity Health, what string, role pki.Role, name, command string) Problem {
	retire := ` If it is retired, run "` + command + `".`
	p := Problem{Severity: severity, Kind: OfBalancer, Text: what, Action: "Start " + name + "." + retire}
	p.advice = adviseStart(units[role], name) + retire
	if role == pki.Node {
		p.Kind = OfNode
	}
	return p.at(origin{absentMachine, name})
}

func revokeCommand(role pki.Role, name string) string {
	return "registry machines revoke " + text.ShellWord(string(role)+"/"+name)
}

// addOffNodes adds the joined nodes that have left. They are a problem if only one node runs, as are those that went missing long ago.
func (s *Status) addOffNodes() {
	expected := s.expectedNodes()
	var running, absent []string
	for _, n := range s.Nodes {
		switch {
		case n.MissingSince.IsZero():
			running = append(running, n.Name)
		case s.snap.At.Sub(n.MissingSince) >= reports.AbsenceTTL && slices.Contains(expected, n.Name):
			absent = append(absent, n.Name)
		}
	}
	if len(expected) <= len(running) { // A node may run under another name than it joined with.
		return
	}
	for _, name := range expected {
		if !slices.ContainsFunc(s.Nodes, func(n Node) bool { return n.Name == name }) {
			s.Off = append(s.Off, OffMachine{Role: pki.Node, Name: name})
			absent = append(absent, name)
		}
	}
	if len(running) == 1 && len(absent) > 0 {
		what := "Only node " + running[0] + " is running, so the registry has no redundancy: " + areOff(absent)
		s.add(ofOffMachine(Degraded, what, pki.Node, absent[0], revokeCommand(pki.Node, absent[0])))
	}
}

func areOff(names []string) string {
	if len(names) == 1 {
		return names[0] + " is off"
	}
	return Some(names) + " are off"
}

// An offBalancer has shut down, and still belongs to the cluster.
type offBalancer struct {
	hoststate.Shutdown
	hasJoined bool
}

// retireCommand returns the command that removes it from the cluster.
func (b offBalancer) retireCommand() string {
	if b.hasJoined {
		return revokeCommand(pki.Balancer, b.Name)
	}
	return "registry balancers --forget " + text.ShellWord(b.Name)
}

// hasServed reports whether it has followed a service, or held its hosts under a wrong prefix.
func (b offBalancer) hasServed(one *Service) bool {
	_, hasFollowed := slices.BinarySearch(b.Prefixes, one.Prefix)
	return hasFollowed || slices.ContainsFunc(b.Members, func(m reports.Member) bool { return holdsElsewhere(m, one.Of) })
}

// offBalancers returns them with the latest first.
func (s *Status) offBalancers() (all []offBalancer) {
	for _, b := range s.snap.Off {
		i := slices.IndexFunc(s.joined.Machines, func(m inventory.MachineState) bool {
			return m.Role == pki.Balancer && m.Name == b.Name && m.State != inventory.Revoked
		})
		switch {
		case i < 0 && (b.IsStatic || s.isRevoked(pki.Balancer, b.Name)): // It is retired.
		case i < 0:
			all = append(all, offBalancer{Shutdown: b.Shutdown})
		default:
			b.IsStatic = !s.joined.Machines[i].IsAutoscaled
			all = append(all, offBalancer{Shutdown: b.Shutdown, hasJoined: true})
		}
	}
	slices.SortStableFunc(all, func(a, b offBalancer) int { return b.Since.Compare(a.Since) })
	return all
}

// addOffBalancers adds the load balancers that have shut down, and what their services have lost by that.
func (s *Status) addOffBalancers() {
	off := s.offBalancers()
	for _, b := range off {
		s.Off = append(s.Off, OffMachine{Role: pki.Balancer, Name: b.Name, Since: b.Since})
	}
	if len(off) > 0 && len(s.snap.Balancers) == 0 {
		s.addBlackout(off)
	} else {
		s.addLosses(off)
	}
}

// addBlackout adds that all load balancers are off.
func (s *Status) addBlackout(off []offBalancer) {
	what := "All requests fail, because no load balancer is running: " + areOff(s.OffNames(pki.Balancer))
	s.add(ofOffMachine(Outage, what, pki.Balancer, off[0].Name, off[0].retireCommand()))
	for _, one := range s.Services {
		if slices.ContainsFunc(off, func(b offBalancer) bool { return b.hasServed(one) }) {
			one.Health = Outage
		}
	}
	for i := range s.Routes {
		s.Routes[i].Health = Outage
		s.Routes[i].Note = noBalancerRuns
	}
}

// addLosses adds the services that are left with one load balancer or none.
func (s *Status) addLosses(off []offBalancer) {
	type loss struct {
		left         int
		first, cause string
	}
	var losers groups[loss, string]
	for _, one := range s.Services {
		names := missedBy(one, off)
		if len(names) == 0 || one.IsUnused || one.Balancers > 1 || s.isHeldElsewhere(one.Of) {
			continue
		}
		losers.add(loss{one.Balancers, names[0], areOff(names)}, one.Prefix)
		if one.Balancers == 0 {
			one.Health = Outage
		}
	}
	for l, prefixes := range losers.all {
		what := "Only one load balancer is left for " + Some(prefixes) + ": " + l.cause
		p := ofOffMachine(Degraded, what, pki.Balancer, l.first, revokeCommand(pki.Balancer, l.first))
		if l.left == 0 {
			p.Severity = Outage
			p.Text = "Requests to " + Some(prefixes) + " fail, because no load balancer is left for them: " + l.cause
		}
		s.add(p)
	}
}

// missedBy returns the load balancers whose absence may be a loss for a service. An autoscaler decides how many of its own it needs, as long
// as there is one. Pods do not count: they are replaced in order to stop following a service.
func missedBy(one *Service, off []offBalancer) (names []string) {
	for _, b := range off {
		if b.hasServed(one) && (b.IsStatic || b.hasJoined && one.Balancers == 0) {
			names = append(names, b.Name)
		}
	}
	return names
}

// hasHosts reports whether some host is ready for requests.
func (s *Status) hasHosts() bool {
	return slices.ContainsFunc(s.Services, func(one *Service) bool { return one.Hosts[hoststate.WordUp] > 0 })
}
