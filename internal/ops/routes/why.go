package routes

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/url"
	"reflect"
	"slices"
	"strings"

	"rollcall/internal/fleet/snapshot"
	"rollcall/internal/fleet/wait"
	"rollcall/internal/model/hoststate"
	"rollcall/internal/model/reports"
	"rollcall/internal/model/route"
	"rollcall/internal/ops/certs"
)

// A Request is what routes are matched against: the Host header, and the path as a client sends it.
type Request struct {
	Host string `json:"host"`
	Path string `json:"path"`
}

// IsURL reports whether an argument is meant as the URL of a request.
func IsURL(arg string) bool {
	arg = strings.ToLower(arg)
	return strings.HasPrefix(arg, "http://") || strings.HasPrefix(arg, "https://")
}

// ParseRequest reads a URL.
func ParseRequest(arg string) (Request, error) {
	u, err := url.Parse(arg)
	if invalid, ok := errors.AsType[*url.Error](err); ok {
		return Request{}, fmt.Errorf("invalid URL %q: %w", arg, invalid.Err)
	}
	if u.Hostname() == "" {
		return Request{}, fmt.Errorf("invalid URL %q: host name required, like https://shop.example.com/api", arg)
	}
	return Request{u.Host, cmp.Or(u.RawPath, u.EscapedPath(), "/")}, nil
}

// An Explanation says where the load balancers send a request.
type Explanation struct {
	Request
	// Decisions has one element for all load balancers that do the same.
	Decisions []Decision `json:"decisions"`
	// Silent are the load balancers that take routes and do not report.
	Silent []Silence `json:"silent,omitempty"`
	// HTTPS is nil in a cluster without it.
	HTTPS *certs.Site `json:"https,omitempty"`
}

// A Silence names a load balancer that does not report, and the ID to forget it by.
type Silence struct {
	Balancer reports.BalancerName `json:"balancer"`
	ID       string               `json:"id"`
}

// A Decision is what some load balancers do with a request.
type Decision struct {
	Balancers []reports.BalancerName `json:"balancers"`
	// Route is the one that matches. Without one, the operator's own configuration decides.
	Route    route.Name   `json:"route,omitempty"`
	Target   route.Target `json:"target,omitzero"`
	FromHost bool         `json:"from_host,omitempty"`
	// Unavailable is true if the request gets 503.
	Unavailable bool `json:"unavailable,omitempty"`
	// Services are the sides of the target.
	Services []Destination `json:"services,omitempty"`
	// Problems are those of the route, and of refused routes that would match before it.
	Problems []route.State `json:"problems,omitempty"`
	// Stopped, Error and Feed say why the load balancers may not act on the decision, see [route.Report].
	Stopped bool   `json:"stopped,omitempty"`
	Error   string `json:"error,omitempty"`
	Feed    bool   `json:"feed,omitempty"`
}

// A Destination is one service of a route.
type Destination struct {
	Service string `json:"service"`
	// Share is the percentage of the clients that it gets now.
	Share int `json:"share"`
	// Fault says why it cannot serve, or only as a last resort.
	route.Fault
	Hosts []Host `json:"hosts,omitempty"`
}

// A Host is what a load balancer does with one host of a service.
type Host struct {
	Name    string           `json:"name"`
	Address string           `json:"address"`
	State   hoststate.State  `json:"state"`
	Reason  hoststate.Reason `json:"reason"`
	Text    string           `json:"text"`
}

// Explain returns where a request goes.
func Explain(ctx context.Context, src snapshot.Source, req Request) (Explanation, error) {
	v, err := src.ReadMatchingRoutes(ctx, req.Host, req.Path)
	if err != nil {
		return Explanation{}, err
	}
	pools, err := src.AllBalancers(ctx)
	if err != nil {
		return Explanation{}, err
	}
	domain, _, _ := strings.Cut(req.Host, ":")
	e := Explanation{Request: req, Decisions: []Decision{}, HTTPS: certs.Find(ctx, src, domain)}
	for _, b := range v.Reports {
		e.add(b.BalancerName(), decide(b, v.Entries, req, pools))
	}
	for _, m := range v.Silent {
		e.Silent = append(e.Silent, Silence{wait.Silent(m).Name, m.Label()})
	}
	return e, nil
}

func (e *Explanation) add(balancer reports.BalancerName, d Decision) {
	i := slices.IndexFunc(e.Decisions, func(other Decision) bool {
		other.Balancers = nil
		return reflect.DeepEqual(other, d)
	})
	if i < 0 {
		i, e.Decisions = len(e.Decisions), append(e.Decisions, d)
	}
	e.Decisions[i].Balancers = append(e.Decisions[i].Balancers, balancer)
}

func decide(b route.Report, entries route.Entries, req Request, pools []hoststate.Balancer) Decision {
	rule, matches := b.Table(entries).Match(req.Host, req.Path)
	d := Decision{
		Route: rule.Name, Target: rule.Target, FromHost: rule.FromHost, Unavailable: matches && !b.Stopped && !b.CanServe(rule.To),
		Problems: problemsUpTo(b, entries, req, rule), Stopped: b.Stopped, Error: b.Error, Feed: b.Kind == reports.KindFeed,
	}
	for side := range rule.Target.Sides {
		to := Destination{Service: side.Service, Share: rule.To.ShareOf(side.Service), Hosts: hostsOf(b, side.Service, pools)}
		if !b.Has(side.Service) {
			to.Fault = route.Fault{Reason: route.UnknownService, Detail: side.Service}
		} else if fault := (route.Route{Target: route.To(side.Service)}).HealthFault(b.ReadinessOf); blocks(b, fault) {
			to.Fault = fault
		}
		if to.Reason != "" && b.ReadinessOf(side.Service) == route.Unready {
			to.Share = 0
		}
		d.Services = append(d.Services, to)
	}
	return d
}

// problemsUpTo returns why the routes that would match before a rule are not used, and why the rule is not that of the registry.
func problemsUpTo(b route.Report, entries route.Entries, req Request, rule route.Rule) (problems []route.State) {
	for name := range route.Candidates(req.Host, req.Path) {
		fault := b.FaultOf(name)
		if fault.Reason == "" && b.AnswersItself(name) {
			fault = route.Fault{Reason: route.Answered, Detail: b.Answered[name]}
		}
		e, found := entries.Find(name)
		if found && fault.Reason == "" {
			fault = b.Limits.Apply(e).Fault
		}
		if isOfSide := fault.Reason == route.UnknownService && e.Route == rule.Route; fault.Reason != "" && !isOfSide {
			problems = append(problems, route.State{Name: name, Target: e.Target, Fault: fault})
		}
		if name == rule.Name {
			break
		}
	}
	return problems
}

// hostsOf returns the hosts that a load balancer has for a service, sorted.
func hostsOf(b route.Report, service string, pools []hoststate.Balancer) (hosts []Host) {
	for _, p := range pools {
		if p.Service != service || p.Name != b.Name || p.Config != b.Config || p.Member != b.Member {
			continue
		}
		for _, h := range p.Hosts {
			verdict := p.At(h.Addr)
			hosts = append(hosts, Host{h.Key, h.Addr.String(), verdict.State(), verdict.Reason, verdict.String()})
		}
	}
	slices.SortFunc(hosts, func(a, b Host) int { return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.Address, b.Address)) })
	return slices.Compact(hosts)
}
