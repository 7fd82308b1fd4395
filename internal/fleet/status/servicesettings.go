package status

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"rollcall/internal/base/text"
	"rollcall/internal/model/pool"
	"rollcall/internal/model/reports"
	"rollcall/internal/model/setting"
	"rollcall/internal/model/traffic"
)

// notice is the severity of what needs no operator, and leaves the health as it is.
const notice = NoBalancer

// A settingFault is a problem without the names of its services. The action is for the first of them.
type settingFault struct {
	severity     Health
	what, action string
}

// settingFaults collect the services with the same fault.
type settingFaults struct {
	services groups[settingFault, string] // by the faults without their actions
	actions  map[settingFault]string
}

// add ignores the zero fault.
func (all *settingFaults) add(f settingFault, services ...string) {
	if f.what == "" {
		return
	}
	key := settingFault{severity: f.severity, what: f.what}
	all.actions[key] = cmp.Or(all.actions[key], f.action)
	for _, service := range services {
		all.services.add(key, service)
	}
}

// addServiceSettings adds the problems with what "registry service set" sets. They change the health of no service. A load balancer that
// merely has another value than the registry has no problem: the change is on its way.
func (s *Status) addServiceSettings() {
	if s.snap.Settings == nil {
		return
	}
	s.addInvalidSettings()
	faults := &settingFaults{actions: map[settingFault]string{}}
	prefixes := s.servicePrefixes()
	asked := askedOfLocations(s.snap.Settings.Entries)
	for _, c := range s.cohorts(prefixes) {
		for _, name := range setting.Names {
			entry, exists := c.entries.Find(c.services[0], name)
			faults.add(c.stuck(name, entry.Value), c.services...)
			if entry.Value != "" {
				faults.add(c.ignored(name, entry.Value), c.services...)
			} else {
				faults.add(c.difference(name, asked), c.services...)
			}
			if !exists {
				faults.add(c.lost(name), c.services...)
			}
		}
	}
	s.findOlder(faults, prefixes)
	for f, services := range faults.services.all {
		services = slices.Compact(slices.Sorted(slices.Values(services)))
		p := Problem{Severity: f.severity, Kind: OfBalancer, Text: "Service ", Action: faults.actions[f]}
		if len(services) > 1 {
			p.Text = "Services "
		}
		p.Text += Some(services) + ": " + f.what
		s.add(p)
	}
}

// addInvalidSettings adds the entries that no load balancer of this version can use. It never quotes their values.
func (s *Status) addInvalidSettings() {
	var invalid groups[string, setting.Entry]
	for _, e := range s.snap.Settings.Entries {
		if e.Err == nil {
			continue
		}
		var kept []stance
		isFollowed := false // by a newer lbsync
		for _, r := range s.snap.Settings.Reports {
			state := r.StatesOf(e.Service)[e.Name]
			if state.Kept {
				kept = append(kept, stance{state, &treatment{report: &r}})
			}
			isFollowed = isFollowed || errors.Is(e.Err, setting.ErrUnknown) && state.Source == setting.FromRegistry && !state.Kept
		}
		switch {
		case isFollowed:
		case kept != nil:
			invalid.add(e.Err.Error()+"; the last good value is in use: "+describeStances(kept), e)
		default:
			invalid.add(e.Err.Error(), e)
		}
	}
	for why, entries := range invalid.all {
		var keys []string
		for _, e := range entries {
			keys = append(keys, text.Printable(e.Key))
		}
		s.add(Problem{Severity: Degraded, Text: "Load balancers ignore " + Some(keys) + ": " + why, Action: invalidAction(entries[0])})
	}
}

func invalidAction(e setting.Entry) string {
	if !slices.Contains(setting.Names, e.Name) || !pool.IsServiceName(e.Service) {
		return `Remove the key with "registry rm ` + text.ShellWord(e.Key) + `". If a newer version has set it, finish the upgrade.`
	}
	return "Run " + setCommand(e.Service, e.Name, "") + ", or " + unsetCommand(e.Service, e.Name) + "."
}

// findOlder adds the services with settings that a load balancer with an older lbsync has.
func (s *Status) findOlder(faults *settingFaults, prefixes prefixesByFile) {
	for _, e := range s.snap.Settings.Entries {
		var names []string
		for _, m := range s.snap.Settings.Others {
			if e.Value != "" && prefixes[balancerFile{m.Name, m.Config}][e.Service] != "" {
				names = append(names, m.Name)
			}
		}
		if names != nil {
			what := "the lbsync on " + Some(slices.Compact(names)) + " is too old to follow the registry's settings"
			faults.add(settingFault{Degraded, what, "Upgrade Rollcall there. See docs/upgrade.md."}, e.Service)
		}
	}
}

// stuck finds the load balancers that lack a change, and say why. Their errors may name secret services.
func (c *cohort) stuck(name setting.Name, wanted string) settingFault {
	var names []string
	for _, at := range c.stances(name) {
		lacksValue := wanted != "" && at.Value != wanted && at.Ignored != wanted
		lacksRemoval := wanted == "" && at.Source == setting.FromRegistry && !at.Kept
		if at.report.Error != "" && (lacksValue || lacksRemoval) {
			names = append(names, at.report.Balancer())
		}
	}
	if names == nil {
		return settingFault{}
	}
	return settingFault{Degraded, "lbsync failed to apply the registry's settings on " + Some(names), actionLbsync}
}

// ignored finds the load balancers that do not run the registry's value. An override in lbsync.yaml is a fault only if it sets joined load
// balancers apart. A feed may have no reader.
func (c *cohort) ignored(name setting.Name, wanted string) settingFault {
	all := c.stances(name)
	var ignoring []stance
	severity := notice
	for _, at := range all {
		differs := func(other stance) bool { return at.isJoined && other.isJoined && other.Value != at.Value }
		if at.Ignored != wanted || at.Source == setting.FromYAML && !slices.ContainsFunc(all, differs) {
			continue
		}
		ignoring = append(ignoring, at)
		if at.report.Kind != reports.KindFeed {
			severity = Degraded
		}
	}
	if ignoring == nil {
		return settingFault{}
	}
	first := ignoring[0]
	return settingFault{
		severity, fmt.Sprintf("%s is %s in the registry, but %s", name, wanted, describeStances(ignoring)),
		fmt.Sprintf("On %s: %s. Or run %s.", first.report.Name, first.Help, unsetCommand(c.services[0], name)),
	}
}

// lost finds the values that load balancers keep of a setting without a key. One that joins later would lack them.
func (c *cohort) lost(name setting.Name) settingFault {
	kept := slices.DeleteFunc(c.stances(name), func(at stance) bool { return !at.Kept })
	if len(kept) == 0 {
		return settingFault{}
	}
	set := setCommand(c.services[0], name, cmp.Or(kept[0].Ignored, kept[0].Value))
	return settingFault{
		Degraded, fmt.Sprintf("the registry has lost %s, which is still %s", name, describeStances(kept)),
		"Set it again with " + set + ", or run " + unsetCommand(c.services[0], name) + ".",
	}
}

// askedOfLocations returns the registry's values that nginx needs in a location. All services of that location get them too.
func askedOfLocations(entries setting.Entries) map[string]bool {
	asked := map[string]bool{}
	for _, e := range entries {
		if e.Name == setting.ResponseTimeout || e.Name == setting.IdleTimeout || e.Name == setting.RetryOn {
			asked[e.Value] = true
		}
	}
	return asked
}

// difference compares the joined load balancers in a setting that the registry lacks.
func (c *cohort) difference(name setting.Name, asked map[string]bool) settingFault {
	all, severity := c.differing(name, asked)
	if severity == OK {
		return settingFault{}
	}
	what := fmt.Sprintf("load balancers differ in %s: %s", name, describeStances(all))
	value, err := name.Parse(valueForAll(name, all))
	if err != nil {
		return settingFault{severity, what, "Give their files the same value."}
	}
	flags := "--wait 30s"
	if value == setting.Cookie && slices.ContainsFunc(all, stance.isNginx) {
		flags = "--balance source " + flags
	}
	set := setCommand(c.services[0], name, value, flags)
	return settingFault{severity, what, "Set it for all with " + set + ", which names any file that needs an edit."}
}

// valueForAll prefers a value that an operator has chosen, and then the longest timeout.
func valueForAll(name setting.Name, all []stance) string {
	chosen := slices.DeleteFunc(slices.Clone(all), func(at stance) bool { return !at.isChosen(name) })
	if len(chosen) == 0 {
		chosen = all
	}
	value := slices.MaxFunc(chosen, func(a, b stance) int { return cmp.Compare(a.timeout(), b.timeout()) }).Value
	if name == setting.Sticky {
		value, _, _ = strings.Cut(value, " ") // The registry chooses the cookie's name.
	}
	return value
}

// timeout is zero for other settings.
func (at stance) timeout() time.Duration {
	timeout, _ := setting.ParseTimeout(at.Value)
	return timeout
}

func (at stance) isNginx() bool { return at.report.Kind == "nginx" }

// differing returns the load balancers that have a part in a difference, and the worst severity.
func (c *cohort) differing(name setting.Name, asked map[string]bool) (all []stance, severity Health) {
	known := slices.DeleteFunc(c.stances(name), func(at stance) bool {
		isForAnotherService := at.isNginx() && at.Source == setting.FromBalancer && asked[at.Value]
		return !at.isJoined || at.Value == "" || at.Source == setting.FromRegistry || isForAnotherService
	})
	severity = OK
	for _, a := range known {
		own := OK
		for _, b := range known {
			own = own.orWorse(weighDifference(name, a, b))
		}
		if own != OK {
			all = append(all, a)
		}
		severity = severity.orWorse(own)
	}
	return all, severity
}

// weighDifference is degraded if requests or sessions break for lack of an edit that another load balancer has. HAProxy and
// nginx differ by nature, and what Rollcall generates varies with the version and between a join and an import.
func weighDifference(name setting.Name, a, b stance) Health {
	isSameKind := a.report.Kind == b.report.Kind
	isChosen := a.isChosen(name) || b.isChosen(name)
	isGenerated := a.Source == setting.FromJoin || b.Source == setting.FromJoin
	isInYAML := a.Source == setting.FromYAML || b.Source == setting.FromYAML
	switch {
	case a.Value == b.Value:
		return OK
	case isSameKind && isChosen && breaksRequests(name, a, b):
		return Degraded
	case isSameKind && isChosen:
		return notice
	case name == setting.Sticky && (a.scattersClients() || b.scattersClients()):
		return Degraded
	case name == setting.Sticky, name == setting.HTTPCheck, name == setting.OutlierDetection: // nginx has its own way, or none.
		return OK
	case isChosen, isSameKind && (isInYAML || !isGenerated):
		return notice
	}
	return OK
}

// breaksRequests reports whether a difference can fail requests or sessions while all hosts work.
func breaksRequests(name setting.Name, a, b stance) bool {
	switch name {
	case setting.RetryOn, setting.FailOpen, setting.OutlierDetection, setting.HTTPCheck:
		return false
	case setting.Balance:
		return !ignoresClient(a.Value) || !ignoresClient(b.Value)
	default:
		return true
	}
}

func ignoresClient(balance string) bool {
	return slices.Contains([]string{setting.RoundRobin, setting.LeastConn, "random"}, balance)
}

// scattersClients reports whether one client's requests reach several hosts. nginx has no protocol for a service without a location.
func (t *treatment) scattersClients() bool {
	isUsed := t.states[setting.Protocol].Value != ""
	return isUsed && ignoresClient(t.states[setting.Balance].Value) && t.states[setting.Sticky].Value == setting.None
}

// stockValues are what the files of Debian, Red Hat and the manual amount to.
var stockValues = map[setting.Name][]string{
	setting.ResponseTimeout: {"30s", "50s", "1m"},
	setting.IdleTimeout:     {"30s", "50s", "1m", "1h"},
	setting.Protocol:        {setting.HTTP1},
	setting.Sticky:          {setting.None},
	setting.Balance:         {setting.RoundRobin},
	setting.RetryOn:         {setting.Connect, setting.None},
	setting.FailOpen:        {setting.True},
	setting.HTTPCheck:       {setting.None},
}

// importValues are what "registry lbsync init" writes into lbsync.yaml by itself.
var importValues = setting.Values{setting.FailOpen: setting.False, setting.RetryOn: setting.Connect}

// isChosen reports whether an operator has written the value.
func (at stance) isChosen(name setting.Name) bool {
	if at.Source == setting.FromYAML {
		return at.Value != importValues[name]
	}
	return at.Source == setting.FromBalancer && !slices.Contains(stockValues[name], at.Value)
}

// describeStances returns a text such as "5m on vm6 (lbsync.yaml); 50s on vm7 (balancer)".
func describeStances(all []stance) string {
	var holders groups[setting.State, string]
	for _, at := range all {
		holders.add(setting.State{Value: at.Value, Source: at.Source}, at.report.Balancer())
	}
	var parts []string
	for state, names := range holders.all {
		parts = append(parts, fmt.Sprintf("%s on %s (%s)", cmp.Or(state.Value, "unknown"), Some(names), state.Source))
	}
	return strings.Join(parts, "; ")
}

// protocolHint is for a service that fails most requests, while nobody has chosen its protocol.
func (j serviceJudge) protocolHint() string {
	if j.status.snap.Settings == nil || j.CountVerdicts(traffic.Failing) == 0 {
		return ""
	}
	for _, name := range j.Names() {
		for _, r := range j.status.snap.Settings.Reports {
			if r.StatesOf(name)[setting.Protocol] == (setting.State{Value: setting.HTTP1, Source: setting.FromDefault}) {
				return " If it is a gRPC server, run " + setCommand(name, setting.Protocol, setting.H2C) + "."
			}
		}
	}
	return ""
}

// setCommand has a placeholder for a value that the registry cannot hold.
func setCommand(service string, name setting.Name, value string, flags ...string) string {
	if _, err := name.Parse(value); err != nil {
		value = "VALUE"
	}
	separator := " "
	if name.IsBool() {
		separator = "="
	}
	words := []string{"registry service set", text.ShellWord(service), "--" + string(name) + separator + text.ShellWord(value)}
	return `"` + strings.Join(append(words, flags...), " ") + `"`
}

func unsetCommand(service string, name setting.Name) string {
	return fmt.Sprintf(`"registry service unset %s %s"`, text.ShellWord(service), name)
}
