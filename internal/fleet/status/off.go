package status

import (
	"fmt"
	"slices"
	"time"

	"rollcall/internal/base/text"
	"rollcall/internal/fleet/hoststate"
	"rollcall/internal/fleet/snapshot"
	"rollcall/internal/security/enroll"
	"rollcall/internal/security/pki"
	"rollcall/lbsync/reports"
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

// scaleInNotice is how long an autoscaled load balancer is listed as off, unless visitors miss it.
const scaleInNotice = time.Hour

// OffNames returns the machines with a role that are off.
func (s *Status) OffNames(role pki.Role) (names []string) {
	for _, m := range s.Off {
		if m.Role == role {
			names = append(names, m.Name)
		}
	}
	return names
}

// expected returns the machines with a role that have joined and are neither revoked nor forgotten, sorted.
func (s *Status) expected(role pki.Role) (names []string) {
	for i := range s.joined.Machines {
		if m := &s.joined.Machines[i]; m.Role == role && m.State != enroll.Revoked && !m.IsForgotten {
			names = append(names, m.Name)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// isRevoked reports whether a machine is revoked, and no other has taken its name.
func (s *Status) isRevoked(role pki.Role, name string) (isRevoked bool) {
	for i := range s.joined.Machines {
		switch m := &s.joined.Machines[i]; {
		case m.Role != role || m.Name != name:
		case m.State != enroll.Revoked:
			return false
		default:
			isRevoked = true
		}
	}
	return isRevoked
}

func actionRevoke(role pki.Role, name string) string {
	return fmt.Sprintf(`Start %s. If it is retired, run "registry machines revoke %s".`, name, text.ShellWord(string(role)+"/"+name))
}

// addOffNodes adds the joined nodes that have left. They are a problem if only one node runs, as are those that went missing long ago.
func (s *Status) addOffNodes() {
	expected := s.expected(pki.Node)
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
		s.add(Problem{Severity: Degraded, Kind: OfNode, Text: what, Action: actionRevoke(pki.Node, absent[0])})
	}
}

func areOff(names []string) string {
	if len(names) == 1 {
		return names[0] + " is off"
	}
	return Some(names) + " are off"
}

// addOffBalancers adds the load balancers that have shut down, and what their services have lost by that.
func (s *Status) addOffBalancers() {
	expected := s.expected(pki.Balancer)
	off := slices.DeleteFunc(slices.Clone(s.snap.Off), func(b snapshot.OffBalancer) bool {
		return !slices.Contains(expected, b.Name) && (b.IsStatic || s.isRevoked(pki.Balancer, b.Name))
	})
	slices.SortStableFunc(off, func(a, b snapshot.OffBalancer) int { return b.Since.Compare(a.Since) })
	isDark := !slices.ContainsFunc(s.Balancers, func(b Balancer) bool { return b.State != BalancerWaiting })
	for _, b := range off {
		if b.IsStatic || isDark || s.snap.At.Sub(b.Since) < scaleInNotice {
			s.Off = append(s.Off, OffMachine{Role: pki.Balancer, Name: b.Name, Since: b.Since})
		}
	}
	switch {
	case isDark && len(off) > 0:
		s.addBlackout(off, slices.Contains(expected, off[0].Name))
	case len(s.Balancers) == 0 && len(expected) > 0 && s.hasHosts(): // Nobody has seen how it ended.
		what := "No load balancer reports, so it is unknown whether visitors are served: " + Some(expected) + " had joined"
		s.add(Problem{Severity: Unknown, Kind: OfLostBalancers, Text: what, Action: actionRevoke(pki.Balancer, expected[0])})
	default:
		s.addLosses(off)
	}
}

// addBlackout adds that all load balancers are off. The latest comes first.
func (s *Status) addBlackout(off []snapshot.OffBalancer, hasJoined bool) {
	name := off[0].Name
	action := actionRevoke(pki.Balancer, name)
	if !hasJoined {
		action = fmt.Sprintf(`Start %s. If it is retired, run "registry balancers --forget %s".`, name, text.ShellWord(name))
	}
	what := "All requests fail, because no load balancer is running: " + areOff(s.OffNames(pki.Balancer))
	s.add(Problem{Severity: Outage, Kind: OfBalancer, Text: what, Action: action})
	for _, one := range s.Services {
		if slices.ContainsFunc(off, func(b snapshot.OffBalancer) bool { return slices.Contains(b.Prefixes, one.Prefix) }) {
			one.Health = Outage
		}
	}
	for i := range s.Routes {
		s.Routes[i].Health = Outage
		s.Routes[i].Note = noBalancerRuns
	}
}

// addLosses adds the services that are left with one load balancer or none. Only static machines count: an autoscaler decides how many
// of its own it needs, and their successors may follow other services.
func (s *Status) addLosses(off []snapshot.OffBalancer) {
	type loss struct {
		left         int
		first, cause string
	}
	var losers groups[loss, string]
	for _, one := range s.Services {
		names := staticFollowers(off, one.Prefix)
		if len(names) == 0 || one.IsUnused || one.Balancers > 1 {
			continue
		}
		losers.add(loss{one.Balancers, names[0], areOff(names)}, one.Prefix)
		if one.Balancers == 0 {
			one.Health = Outage
		}
	}
	for l, prefixes := range losers.all {
		p := Problem{Severity: Degraded, Kind: OfBalancer, Action: actionRevoke(pki.Balancer, l.first)}
		p.Text = "Only one load balancer is left for " + Some(prefixes) + ": " + l.cause
		if l.left == 0 {
			p.Severity = Outage
			p.Text = "Requests to " + Some(prefixes) + " fail, because no load balancer is left for them: " + l.cause
		}
		s.add(p)
	}
}

func staticFollowers(off []snapshot.OffBalancer, prefix string) (names []string) {
	for _, b := range off {
		if _, follows := slices.BinarySearch(b.Prefixes, prefix); follows && b.IsStatic {
			names = append(names, b.Name)
		}
	}
	return names
}

// hasHosts reports whether some host is ready for requests.
func (s *Status) hasHosts() bool {
	return slices.ContainsFunc(s.Services, func(one *Service) bool { return one.Hosts[hoststate.WordUp] > 0 })
}
