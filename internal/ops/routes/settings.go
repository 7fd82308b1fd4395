package routes

import (
	"context"
	"slices"
	"time"

	"rollcall/internal/model/route"
	"rollcall/internal/ops/services"
)

// compareTimeout limits the time that a warning may cost.
const compareTimeout = 2 * time.Second

// warnOfSettings compares the settings of the services that gain clients with those of the service that had most of them.
func (o Operator) warnOfSettings(ctx context.Context, c Change) {
	ctx, cancel := context.WithTimeout(ctx, compareTimeout)
	defer cancel()
	settings := services.Operator{Session: o.Session}
	for _, sw := range switches(c, o.fallbacks(ctx, c)) {
		settings.WarnOfDifferences(ctx, sw)
	}
}

func switches(c Change, fallbacks []string) []services.Switch {
	var all []services.Switch
	from := mainSide(c.Previous)
	if from == "" { // The sides of a first split are compared with each other.
		from = mainSide(c.Target)
		for side := range c.Target.Sides {
			if slices.Contains(fallbacks, side.Service) {
				from = side.Service
			}
		}
	}
	for _, fallback := range fallbacks {
		if !slices.Contains(fallbacks, from) {
			all = append(all, services.Switch{From: fallback, To: from, MayBeUnrelated: true})
		}
	}
	for side := range c.Target.Sides {
		isNew := side.Service != c.Previous.First && side.Service != c.Previous.Second
		if side.Service != from && (isNew || side.Share > c.Previous.ShareOf(side.Service)) {
			all = append(all, services.Switch{From: from, To: side.Service})
		}
	}
	return all
}

// mainSide returns the service with the larger share.
func mainSide(t route.Target) string {
	if t.IsSplit() && t.ShareOf(t.Second) > t.Share {
		return t.Second
	}
	return t.First
}

// fallbacks returns the services that have served a domain before its first route: that of a wildcard, or else the only one that a load
// balancer's own rules lead to. A first route for a path has none, because it usually leads to another application.
func (o Operator) fallbacks(ctx context.Context, c Change) []string {
	if c.Previous != (route.Target{}) || c.Name.Path() != "" {
		return nil
	}
	v, err := o.ReadMatchingRoutes(ctx, c.Name.Host(), "")
	if err != nil {
		return nil
	}
	others := slices.DeleteFunc(v.Entries, func(e route.Entry) bool { return e.Name == c.Name })
	var services []string
	for _, b := range v.Reports {
		switch rule, matches := b.Table(others).Match(c.Name.Host(), ""); {
		case b.Limits.Check(route.Route{Name: c.Name, Target: c.Target}) != route.Fault{}:
		case matches && rule.Name != c.Name:
			services = append(services, mainSide(rule.Target))
		case len(b.Direct) == 1 && b.CanServe(route.To(b.Direct[0])):
			services = append(services, b.Direct[0])
		}
	}
	slices.Sort(services)
	return slices.Compact(services)
}
