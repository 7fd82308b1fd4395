package routes

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"rollcall/internal/base/spelling"
	"rollcall/internal/fleet/snapshot"
	"rollcall/internal/fleet/wait"
	"rollcall/internal/model/route"
)

// The checks before a route is written.

const (
	// DocTurnOn is where the manual says how to turn routes on.
	DocTurnOn = "docs/routes.md#turn-routes-on"
	docLimits = "docs/routes.md#limits"

	howToTurnOn = `in lbsync.yaml, add "routes", and "routes_map" for HAProxy or "routes: true" for nginx; ` +
		"HAProxy must be 2.6 or later (" + DocTurnOn + ")"
)

// An objection is a cause with its fix. The zero value means no objection.
type objection struct {
	text string
	// fix is left out while the command waits, since the cause usually ends by itself.
	fix string
	// lasts is true if waiting does not help.
	lasts bool
	// passes is true if a first check ends it, so that even a command without a wait waits for that.
	passes bool
	// isRoutine is true if every wait begins with it, so that it is not worth a line.
	isRoutine bool
}

// object returns why a route should not be written now. With all, each load balancer for its domain must be ready for it.
func (o Operator) object(ctx context.Context, v *snapshot.Routes, wanted route.Route, all bool) (objection, error) {
	allowing := slices.DeleteFunc(slices.Clone(v.Reports), func(b route.Report) bool { return b.Limits.Check(wanted) != route.Fault{} })
	if len(allowing) == 0 {
		return nobodyAllows(v, wanted), nil
	}
	for side := range wanted.Target.Sides {
		if !slices.ContainsFunc(allowing, func(b route.Report) bool { return b.Has(side.Service) }) {
			return unknownService(allowing, wanted.Name, side.Service), nil
		}
	}
	if wanted.Name.IsChallenge() {
		return notReady(allowing, wanted, all), nil
	}
	if outage, err := o.outage(ctx, allowing, wanted); err != nil || outage != "" {
		return objection{text: outage}, err
	}
	if found := notReady(allowing, wanted, all); found.text != "" {
		return found, nil
	}
	current, _ := v.Entries.Find(wanted.Name)
	if cause := unchecked(v, allowing, current.Target, wanted.Target); all && cause != "" {
		return objection{text: cause}, nil
	}
	failing, err := o.failingSide(ctx, allowing, current.Target, wanted.Target)
	return objection{text: failing}, err
}

func nobodyAllows(v *snapshot.Routes, wanted route.Route) objection {
	var causes []string
	for _, b := range v.Reports {
		causes = append(causes, b.Balancer()+": "+b.Limits.Check(wanted).String())
	}
	for _, m := range v.Silent {
		causes = append(causes, wait.Silent(m).String())
	}
	switch list := strings.Join(causes, "; "); {
	case len(causes) == 0:
		return objection{text: "no load balancer takes routes; " + howToTurnOn}
	case len(v.Reports) == 0:
		return objection{text: "no load balancer that takes routes is reporting (" + list + ")"}
	default:
		return objection{text: "no load balancer allows it (" + list + "); add a rule to routes in lbsync.yaml (" + docLimits + ")", lasts: len(v.Silent) == 0}
	}
}

func unknownService(balancers []route.Report, name route.Name, service string) objection {
	var known []string
	for _, b := range balancers {
		known = append(known, b.Services...)
	}
	slices.Sort(known)
	cause := fmt.Sprintf("no load balancer for %s has an HTTP service %s", name.Host(), service)
	if near := spelling.Nearest(slices.Compact(known), service); near != "" {
		cause += " (did you mean " + near + "?)"
	}
	return objection{text: cause, fix: `; register a host of it, or check "registry services" and services in lbsync.yaml`}
}

// outage says where requests that are served now would get 503. They may match a shorter path or a wildcard so far.
func (o Operator) outage(ctx context.Context, balancers []route.Report, wanted route.Route) (string, error) {
	failing := slices.DeleteFunc(slices.Clone(balancers), func(b route.Report) bool { return b.Stopped || b.CanServe(wanted.Target) })
	if len(failing) == 0 {
		return "", nil
	}
	host, path := wanted.Name.Host(), wanted.Name.Path()
	v, err := o.ReadMatchingRoutes(ctx, host, path)
	if err != nil {
		return "", err
	}
	for _, b := range failing {
		now, _ := b.Table(v.Entries).Match(host, path)
		fault := b.Check(wanted)
		if stays := fault.Reason == route.UnknownService && now.Name == wanted.Name; b.CanServe(now.To) && !stays {
			return fmt.Sprintf(`requests that %s serves now would get 503 on %s: %s; check "registry hosts %s"`, now.To, b.Balancer(), fault, fault.Detail), nil
		}
	}
	return "", nil
}

// notReady names the load balancers that would send requests to hosts that have not passed a check. With all, it names each one that could
// not confirm the route.
func notReady(balancers []route.Report, wanted route.Route, all bool) objection {
	var causes []string
	o := objection{passes: true}
	for _, b := range balancers {
		used := route.Route{Name: wanted.Name, Target: wanted.Target.Among(b.Has).Favor(b.ReadinessOf)}
		fault := used.HealthFault(b.ReadinessOf)
		if all {
			fault = b.Check(wanted)
		}
		if blocks(b, fault) {
			causes, o.passes = append(causes, b.Balancer()+": "+fault.String()), o.passes && fault.Reason == route.NotChecked
		}
	}
	if len(causes) > 0 {
		o.text = "not all load balancers are ready (" + strings.Join(causes, "; ") + ")"
		o.fix = `; check "registry hosts" and services in lbsync.yaml`
	}
	return o
}

// unchecked names a service that would get its first clients, although only a silent load balancer may have a health check for it. A
// HAProxy speaks for a silent one, and so does one with the same file, so that one dead machine of several blocks no rollback.
func unchecked(v *snapshot.Routes, balancers []route.Report, current, wanted route.Target) string {
	for _, m := range v.Silent {
		if slices.ContainsFunc(balancers, func(b route.Report) bool { return !b.Stopped && (b.Kind == "haproxy" || b.Config == m.Config) }) {
			continue
		}
		for side := range wanted.Sides {
			if side.Share > 0 && current.ShareOf(side.Service) == 0 {
				return fmt.Sprintf("the health of service %s is unknown on %s", side.Service, wait.Silent(m))
			}
		}
	}
	return ""
}

// failingSide names a service that would get more clients although most of its requests fail now. Only HAProxy counts requests.
func (o Operator) failingSide(ctx context.Context, balancers []route.Report, current, wanted route.Target) (string, error) {
	counted, _, err := o.ReadTraffic(ctx)
	for _, b := range balancers {
		for side := range wanted.Sides {
			if !b.Stopped && side.Share > current.ShareOf(side.Service) && counted.At(b.Name, b.Config, b.Member)[side.Service].FailsNow() {
				return fmt.Sprintf(`most requests to service %s fail or hang on %s; check "registry status"`, side.Service, b.Balancer()), nil
			}
		}
	}
	return "", err
}

// blocks reports whether a fault keeps a wait from ending. A stopped load balancer knows nothing of health.
func blocks(b route.Report, fault route.Fault) bool {
	return fault.Reason != "" && (!b.Stopped || fault.Reason != route.NoHealthyHost)
}
