package status

import (
	"fmt"
	"path"
	"slices"
	"strings"
	"time"

	"rollcall/internal/fleet/snapshot"
	"rollcall/internal/model/dirs"
	"rollcall/internal/model/hoststate"
	"rollcall/internal/model/inventory"
	"rollcall/internal/model/pki"
)

// These are the problems of machines that run and get no traffic, or will get none after their next start.

// addTroubles adds one problem for each kind of trouble and role. It has the details of the first machine.
func (s *Status) addTroubles() {
	type group struct {
		kind inventory.TroubleKind
		role pki.Role
	}
	var troubled groups[group, inventory.Trouble]
	for _, t := range s.joined.Troubles {
		troubled.add(group{t.Kind, t.Role}, t)
	}
	for _, all := range troubled.all {
		what, action := describeTrouble(all[0])
		if what == "" { // A later release has written it.
			continue
		}
		var others []string
		for _, t := range all[1:] {
			others = append(others, t.Name)
		}
		if others != nil {
			what += " (likewise " + Some(others) + ")"
		}
		s.add(Problem{Severity: Degraded, Kind: OfMachine, Text: what, Action: action})
	}
}

func describeTrouble(t inventory.Trouble) (what, action string) {
	switch t.Kind {
	case inventory.InvalidSettings:
		return fmt.Sprintf("Host %s: %s", t.Name, t.Detail),
			`"journalctl -u rollcall-host" there has the error. Correct it, and run "systemctl reload-or-restart rollcall-host".`
	case inventory.Clone:
		return fmt.Sprintf("Host %s was cloned: %s has its entry, and the machine at %s gets no traffic", t.Name, t.Detail, t.Address),
			"Stop rollcall-host on the copy, or join that under its own name. See docs/troubleshooting.md#a-host-was-cloned."
	case inventory.Denied:
		return fmt.Sprintf("Host %s cannot register %s", t.Name, t.Detail),
			`Check key and value in /etc/rollcall/register.d there, and run "systemctl reload rollcall-host".`
	case inventory.Replaced:
		return fmt.Sprintf("The %s %s at %s is locked out, because another machine has joined with its name", t.Role, t.Name, t.Address),
			"Stop it, or join it under another name. See docs/troubleshooting.md#rename-a-host."
	case inventory.Refused:
		return fmt.Sprintf("The machine %s at %s has failed to join as a %s: %s", t.Name, t.Address, t.Role, t.Detail),
			`Repeat "registry join" there, or replace the machine and correct its launch template. This is listed for an hour.`
	}
	return "", ""
}

// addDuplicateNames adds the hosts that run with the same name. A drain or a revocation of that name hits them all.
func (s *Status) addDuplicateNames() {
	var addresses groups[string, string]
	for i := range s.joined.Machines {
		m := &s.joined.Machines[i]
		if m.Role == pki.Host && m.State == inventory.Online && s.hasOwnEntry(&m.Machine) {
			addresses.add(m.Name, m.Address)
		}
	}
	for name, all := range addresses.all {
		distinct := slices.Compact(slices.Sorted(slices.Values(all)))
		if len(distinct) > 1 {
			s.add(Problem{
				Severity: Degraded, Kind: OfMachine, Text: "Several hosts are named " + name + ": " + Some(distinct),
				Action: "Give all but one another name. See docs/troubleshooting.md#rename-a-host.",
			})
		}
	}
}

// hasOwnEntry reports whether one of a host's services has an entry with its name and one of its addresses.
func (s *Status) hasOwnEntry(m *inventory.Machine) bool {
	return slices.ContainsFunc(m.Services, func(service string) bool {
		one := s.serviceAt(path.Join(dirs.Services, service))
		if one == nil {
			return false
		}
		server, err := hoststate.Parse(one.Entries[m.Name].Value)
		return err == nil && slices.Contains(m.Sources, server.Addr.Addr())
	})
}

// serviceAt returns the service with a prefix, or nil.
func (s *Status) serviceAt(prefix string) *snapshot.Service {
	i, exists := slices.BinarySearchFunc(s.snap.Services, prefix, func(one *snapshot.Service, prefix string) int {
		return strings.Compare(one.Prefix, prefix)
	})
	if !exists {
		return nil
	}
	return s.snap.Services[i]
}

// addInheritedDrains adds the healthy hosts whose drain is older than their join. That is only a notice unless they have taken another
// machine's name: an operator may drain a new host in advance.
func (s *Status) addInheritedDrains() {
	if len(s.snap.Marks) == 0 {
		return
	}
	joined := map[string]*inventory.Machine{}
	for i := range s.joined.Machines {
		m := &s.joined.Machines[i]
		if m.Role == pki.Host && m.State == inventory.Online && m.Token != "" { // Without a token, the time of the join is unknown.
			joined[m.Name] = &m.Machine
		}
	}
	for _, one := range s.snap.Services {
		var drained groups[Health, *hoststate.Summary]
		for i := range one.Hosts {
			h := &one.Hosts[i]
			name, _, _ := strings.Cut(h.Name, hoststate.ContainerSeparator)
			m := joined[name]
			switch {
			case m == nil || !s.hasInheritedDrain(one, h, m):
			case m.IsSuccessor:
				drained.add(Degraded, h)
			default:
				drained.add(NoBalancer, h)
			}
		}
		for severity, hosts := range drained.all {
			s.add(s.ofInheritedDrains(one, hosts, severity))
		}
	}
}

func (s *Status) hasInheritedDrain(one *snapshot.Service, h *hoststate.Summary, m *inventory.Machine) bool {
	isOwnService := path.Dir(one.Prefix) == dirs.Services && slices.Contains(m.Services, path.Base(one.Prefix))
	if !h.IsDrained || !isOwnService || !hoststate.WantsTraffic(one.Entries[h.Name].Value) {
		return false
	}
	mark, _ := s.snap.Marks.Of(one.Key(h.Name), h.Machine, s.snap.At)
	isRunningDeploy := s.snap.At.Before(mark.Turn)
	isOlder := !mark.At.IsZero() && m.Joined.Sub(mark.At) >= time.Second // A mark has whole seconds.
	return mark.IsOrder() && isOlder && !isRunningDeploy
}

func (s *Status) ofInheritedDrains(one *snapshot.Service, hosts []*hoststate.Summary, severity Health) Problem {
	first := hosts[0]
	j := serviceJudge{Service: one, now: s.snap.At}
	const action = `Run "registry undrain %s --all", or drain it again if it should stay out of service.`
	p := j.ofHosts(hosts, fmt.Sprintf(action, j.drainTarget(first)))
	p.Severity = severity
	p.Text += ": healthy, but out of service by a drain from before the machine joined, " + first.Note
	return p
}
