package snapshot

import (
	"slices"

	"rollcall/internal/model/hoststate"
)

// WithoutReportsOf returns a copy that neither has nor misses the reports of some load balancers.
// It cannot tell whether a host is safe to stop.
func (s *Snapshot) WithoutReportsOf(names map[string]bool) *Snapshot {
	if len(names) == 0 {
		return s
	}
	rest := *s
	rest.Off = without(s.Off, func(b OffBalancer) bool { return names[b.Name] })
	rest.Services = nil
	for _, one := range s.Services {
		service := one.Service
		service.Balancers = without(one.Balancers, func(b hoststate.Balancer) bool { return names[b.Name] })
		rest.Services = append(rest.Services, &Service{Service: service, Hosts: service.Summarize(s.At)})
	}
	routes := *s.Routes
	routes.Roll = routes.Without(names)
	rest.Routes = &routes
	if s.HTTPS != nil {
		sites := *s.HTTPS
		sites.Roll = sites.Without(names)
		rest.HTTPS = &sites
	}
	if s.Settings != nil {
		settings := *s.Settings
		settings.Roll = settings.Without(names)
		rest.Settings = &settings
	}
	return &rest
}

func without[T any](all []T, matches func(T) bool) []T {
	return slices.DeleteFunc(slices.Clone(all), matches)
}
