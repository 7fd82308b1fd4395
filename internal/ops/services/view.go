package services

import (
	"context"
	"fmt"
	"path"
	"slices"

	"rollcall/internal/base/spelling"
	"rollcall/internal/fleet/snapshot"
	"rollcall/internal/fleet/wait"
	"rollcall/internal/model/hoststate"
	"rollcall/internal/model/pool"
	"rollcall/internal/model/reports"
	"rollcall/internal/model/route"
	"rollcall/internal/model/setting"
)

// A view is the settings of some services, with all load balancers. Only reports about hosts and routes show an older lbsync's services.
type view struct {
	*snapshot.Settings
	hostReports  []hoststate.Balancer
	routeReports []route.Report
}

func read(ctx context.Context, src snapshot.Source, services ...string) (view, error) {
	hostReports, err := src.AllBalancers(ctx)
	if err != nil {
		return view{}, err
	}
	routes, err := src.ReadNamedRoutes(ctx)
	if err != nil {
		return view{}, err
	}
	settings, err := src.ReadSettings(ctx, services...)
	return view{settings, hostReports, routes.Reports}, err
}

// valuesOf returns the registry's valid values, and those that load balancers keep in place of lost or invalid ones.
func valuesOf(v *snapshot.Settings, service string) setting.Values {
	values := v.Entries.Values(service)
	for _, r := range v.Reports {
		for name, s := range r.StatesOf(service) {
			e, exists := v.Entries.Find(service, name)
			kept, err := name.Parse(s.Value)
			if s.Source == setting.FromRegistry && err == nil && (!exists || e.Err != nil) {
				values[name] = kept
			}
		}
	}
	return values
}

// Services returns the valid names that load balancers use, sorted.
func Services(ctx context.Context, src snapshot.Source) ([]string, error) {
	v, err := read(ctx, src)
	if err != nil {
		return nil, err
	}
	return slices.DeleteFunc(v.services(), func(name string) bool { return !pool.IsServiceName(name) }), nil
}

func (v view) services() []string {
	var names []string
	for _, r := range v.Reports {
		for _, g := range r.Groups {
			names = append(names, g.Services...)
		}
	}
	for _, r := range v.routeReports {
		names = append(names, r.Services...)
	}
	for _, b := range v.hostReports {
		if b.Reports() {
			names = append(names, b.Service)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

func (v view) has(service string) bool { return slices.Contains(v.services(), service) }

// unknownService says that no load balancer has a service, and which one may be meant.
func (v view) unknownService(service string) string {
	cause := "no load balancer reports a service " + service
	for _, b := range v.hostReports {
		if b.Reports() && path.Base(b.Prefix) == service && b.Service != service {
			return fmt.Sprintf("%s (did you mean %s? That is the name of %s in lbsync.yaml on %s)", cause, b.Service, b.Prefix, b.Name)
		}
	}
	near := spelling.Nearest(v.services(), service)
	if v.has(service + importedSuffix) {
		near = service + importedSuffix
	}
	if near != "" && near != service {
		cause += " (did you mean " + near + "?)"
	}
	return cause
}

// importedSuffix ends the name of an imported backend that could not keep its own.
const importedSuffix = "-hosts"

// isSame also recognises a load balancer whose report is from before it became a member.
func isSame(a, b wait.Identity) bool {
	if a.Label != "" && b.Label != "" {
		return a.Label == b.Label
	}
	return a.Name.Full == b.Name.Full
}

// silent returns the load balancers that may have a service, and do not report.
func (v view) silent(service string) (answers []wait.Answer) {
	for _, m := range v.Silent {
		answers = append(answers, wait.Silent(m))
	}
	return append(answers, v.silentOlder(service)...)
}

// silentOlder returns those of them that are not known to take settings.
func (v view) silentOlder(service string) []wait.Answer {
	var answers []wait.Answer
	for _, b := range v.hostReports {
		if b.Reports() || !v.mayBePrefixOf(service, b.Prefix) {
			continue
		}
		who := wait.Identity{Name: reports.NameOf(&b.Report), Label: b.Label}
		isListed := slices.ContainsFunc(answers, func(a wait.Answer) bool { return isSame(a.Identity, who) })
		if !isListed && !v.knowsSettings(who) {
			answers = append(answers, wait.Answer{Identity: who, Outcome: wait.Unknown, Text: b.Blindness().String()})
		}
	}
	return answers
}

func (v view) mayBePrefixOf(service, prefix string) bool {
	isNamed := func(b hoststate.Balancer) bool { return b.Service == service && b.Prefix == prefix }
	return path.Base(prefix) == service || slices.ContainsFunc(v.hostReports, isNamed)
}

func (v view) knowsSettings(who wait.Identity) bool {
	return slices.ContainsFunc(v.Reports, func(r setting.Report) bool { return isSame(wait.IdentityOf(r.Header), who) }) ||
		slices.ContainsFunc(v.Silent, func(m reports.Member) bool { return isSame(wait.Silent(m).Identity, who) })
}
