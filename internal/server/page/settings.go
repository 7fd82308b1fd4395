package page

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"rollcall/internal/fleet/status"
	"rollcall/internal/model/dirs"
	"rollcall/internal/model/setting"
)

// settingsOf lists the settings that somebody has chosen for a service, such as "sticky cookie; balance source on lb2".
func (l *look) settingsOf(s *status.Service) string {
	if l.snap.Settings == nil {
		return ""
	}
	services := s.Names
	if len(services) == 0 {
		services = []string{dirs.ServiceName(s.Prefix)}
	}
	var all []string
	for _, service := range services {
		wanted := l.snap.Settings.Entries.Values(service)
		for _, name := range setting.Names {
			values := l.valuesOf(service, name, wanted[name])
			if values == "" {
				continue
			}
			if len(services) > 1 {
				values += " for " + service
			}
			all = append(all, string(name)+" "+values)
		}
	}
	return strings.Join(all, "; ")
}

// valuesOf returns the registry's value of a setting, and those that load balancers run instead.
func (l *look) valuesOf(service string, name setting.Name, wanted string) string {
	balancers := map[string][]string{}
	for _, r := range l.snap.Settings.Reports {
		state := r.StatesOf(service)[name]
		isOwn := state.Source == setting.FromYAML || state.Ignored != "" || state.Kept
		if isOwn && state.Value != wanted {
			balancers[state.Value] = append(balancers[state.Value], r.Balancer())
		}
	}
	var own []string
	for _, value := range slices.Sorted(maps.Keys(balancers)) {
		own = append(own, cmp.Or(value, "not")+" on "+status.Some(balancers[value]))
	}
	if wanted != "" && len(own) > 0 {
		wanted += ", but "
	}
	return wanted + strings.Join(own, " and ")
}
