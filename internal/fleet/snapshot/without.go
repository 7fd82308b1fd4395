package snapshot

import (
	"slices"

	"rollcall/internal/model/hoststate"
	"rollcall/internal/model/https"
	"rollcall/internal/model/reports"
	"rollcall/internal/model/route"
	"rollcall/internal/model/setting"
)

// WithoutReportsOf returns a copy that neither has nor misses the reports of some load balancers.
// It cannot tell whether a host is safe to stop.
func (s *Snapshot) WithoutReportsOf(names map[string]bool) *Snapshot {
	if len(names) == 0 {
		return s
	}
	isNamed := func(m reports.Member) bool { return names[m.Name] }
	rest := *s
	rest.Off = without(s.Off, func(b OffBalancer) bool { return names[b.Name] })
	rest.Services = nil
	for _, one := range s.Services {
		service := one.Service
		service.Balancers = without(one.Balancers, func(b hoststate.Balancer) bool { return names[b.Name] })
		rest.Services = append(rest.Services, &Service{Service: service, Hosts: service.Summarize(s.At)})
	}
	routes := *s.Routes
	routes.Reports = without(routes.Reports, func(r route.Report) bool { return names[r.Name] })
	routes.Members = without(routes.Members, isNamed)
	routes.Silent = without(routes.Silent, isNamed)
	rest.Routes = &routes
	if s.HTTPS != nil {
		sites := *s.HTTPS
		sites.Reports = without(sites.Reports, func(r https.Report) bool { return names[r.Name] })
		sites.Silent = without(sites.Silent, isNamed)
		rest.HTTPS = &sites
	}
	if s.Settings != nil {
		settings := *s.Settings
		settings.Reports = without(settings.Reports, func(r setting.Report) bool { return names[r.Name] })
		settings.Members = without(settings.Members, isNamed)
		settings.Silent = without(settings.Silent, isNamed)
		rest.Settings = &settings
	}
	return &rest
}

func without[T any](all []T, matches func(T) bool) []T {
	return slices.DeleteFunc(slices.Clone(all), matches)
}
