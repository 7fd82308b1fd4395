package routes

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"path"
	"slices"
	"strings"
	"time"

	"rollcall/internal/base/sleep"
	"rollcall/internal/fleet/snapshot"
	"rollcall/internal/model/reports"
	"rollcall/internal/model/route"
	"rollcall/registry/client"
)

const (
	// claimTimeout bounds one attempt at one route.
	claimTimeout = 10 * time.Second
	// quietClaims is how many attempts fail without a log line for what needs a moment: a new service or a report on its way.
	quietClaims = 4
)

// ParseClaims returns the valid names among those that a host asks for, and an error for each other one.
func ParseClaims(texts []string) (names []route.Name, err error) {
	for _, text := range texts {
		if text = strings.TrimSpace(text); text == "" {
			continue
		}
		name, cause := route.ParseName(text)
		if _, isWildcard := name.Parent(); isWildcard {
			cause = errors.New(`hosts cannot create wildcard routes; use "registry route set"`)
		}
		if cause != nil {
			err = errors.Join(err, fmt.Errorf("invalid route %.100q: %w", text, cause))
		} else if !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	return names, err
}

// Claims creates the missing routes of a service for its hosts. It never changes or deletes a key. It is not safe for concurrent use.
type Claims struct {
	src snapshot.Source
	dir string
	log *slog.Logger
	all map[route.Name]*claim
}

// A claim is the state of one name.
type claim struct {
	// isSettled is true once the route has existed. With isLost it had another target, and is not claimed again: in a registry that has lost
	// its data, this service could come first.
	isSettled, isLost bool
	failures          int
	due               time.Time
	logged            string
}

// NewClaims returns the claims of the hosts whose entries are in a directory.
func NewClaims(src snapshot.Source, dir string, names []route.Name, log *slog.Logger) *Claims {
	c := &Claims{src: src, dir: dir, log: log}
	c.Want(names)
	return c
}

// Want replaces the names. The routes of previous ones stay.
func (c *Claims) Want(names []route.Name) {
	previous := c.all
	c.all = map[route.Name]*claim{}
	for _, name := range names {
		if c.all[name] = previous[name]; c.all[name] == nil {
			c.all[name] = &claim{}
		}
	}
}

// Reopen has the routes checked again, since the registry may have lost them.
func (c *Claims) Reopen() {
	for _, one := range c.all {
		*one = claim{isSettled: one.isLost, isLost: one.isLost, logged: one.logged}
	}
}

// Next returns when [Claims.Try] has work, which may be in the past. It reports false if all claims are settled.
func (c *Claims) Next() (due time.Time, isOpen bool) {
	for _, one := range c.all {
		if !one.isSettled && (!isOpen || one.due.Before(due)) {
			due, isOpen = one.due, true
		}
	}
	return due, isOpen
}

// Try makes the attempts that are due, and logs each cause of failure once. Call it only while a healthy host is registered.
func (c *Claims) Try(ctx context.Context) {
	for _, name := range slices.Sorted(maps.Keys(c.all)) {
		one := c.all[name]
		if one.isSettled || time.Now().Before(one.due) {
			continue
		}
		attempt, cancel := context.WithTimeout(ctx, claimTimeout)
		err := c.settle(attempt, name, one)
		cancel()
		if ctx.Err() != nil {
			return
		}
		if one.isSettled = err == nil; err != nil {
			c.noteFailure(ctx, name, one, err)
		}
	}
}

// An earlyClaimError is a refusal that usually ends within a second.
type earlyClaimError struct{ error }

var errUnknownService error = earlyClaimError{errors.New("no load balancer with routes has this host's service; see docs/routes.md")}

func (c *Claims) noteFailure(ctx context.Context, name route.Name, one *claim, err error) {
	one.failures++
	one.due = time.Now().Add(sleep.Backoff(one.failures, 250*time.Millisecond, time.Minute))
	if _, isEarly := errors.AsType[earlyClaimError](err); isEarly && one.failures <= quietClaims {
		return
	}
	cause := err.Error()
	if refusal, is := errors.AsType[*client.Error](err); is {
		cause = refusal.Cause // The index changes.
	} else if client.IsUnavailable(err) {
		cause = "unavailable"
	}
	if cause = "cause: " + cause; cause != one.logged {
		c.log.WarnContext(ctx, "failed to create route; retrying", "route", name, "error", err)
	}
	one.logged = cause
}

// settle creates a route unless it exists. The operator's route counts too: a key below it would appear when that is deleted.
func (c *Claims) settle(ctx context.Context, name route.Name, one *claim) error {
	for _, key := range []string{name.Key(), name.HostKey()} {
		f, exists, err := c.src.Get(ctx, key)
		switch {
		case exists:
			return c.compare(ctx, name, one, f.Value)
		case err != nil && !errors.Is(err, snapshot.ErrIsDir): // A directory is no route.
			return err
		}
	}
	balancers, err := c.readBalancers(ctx)
	if err != nil {
		return err
	}
	service, err := acceptedService(name, balancers)
	if err != nil {
		return err
	}
	_, err = c.src.Client.Set(ctx, name.HostKey(), service, client.SetOptions{PrevExist: client.PrevAbsent})
	if client.IsExists(err) {
		return earlyClaimError{err} // The next attempt compares the targets.
	}
	if err == nil {
		c.log.InfoContext(ctx, "route created", "route", name, "target", service)
	}
	return err
}

// compare notes whether an existing route leads elsewhere.
func (c *Claims) compare(ctx context.Context, name route.Name, one *claim, value string) error {
	if value == path.Base(c.dir) {
		return nil
	}
	balancers, err := c.readBalancers(ctx)
	if err != nil {
		return err
	}
	if !slices.ContainsFunc(balancers, func(b claimBalancer) bool { return b.service != "" }) {
		return errUnknownService // Its name may be this value.
	}
	if one.isLost = !slices.ContainsFunc(balancers, func(b claimBalancer) bool { return b.service == value }); one.isLost {
		c.log.WarnContext(ctx, `route exists with another target; change it with "registry route set"`, "route", name, "target", fmt.Sprintf("%.200s", value))
	}
	return nil
}

// A claimBalancer is a load balancer with routes, and its name for the hosts' service. That is empty if it does not follow them.
type claimBalancer struct {
	route.Report
	service string
}

// readBalancers returns the load balancers, each as often as it has names for the service.
func (c *Claims) readBalancers(ctx context.Context) (balancers []claimBalancer, err error) {
	routeReports, err := c.src.List(ctx, reports.Routes.Dir(c.src.Reports))
	if err != nil || len(routeReports) == 0 {
		return nil, err
	}
	hostReports, err := c.readHostReports(ctx)
	for _, f := range routeReports {
		r, invalid := route.ParseReport(f.Value)
		if invalid != nil {
			continue
		}
		before := len(balancers)
		for _, hosts := range hostReports {
			if hosts.Name == r.Name && (hosts.Config == r.Config || r.Kind == reports.KindFeed) {
				balancers = append(balancers, claimBalancer{r, hosts.Service})
			}
		}
		switch {
		case len(balancers) > before:
		case r.Kind == reports.KindFeed: // It need not report hosts.
			balancers = append(balancers, claimBalancer{r, path.Base(c.dir)})
		default:
			balancers = append(balancers, claimBalancer{Report: r})
		}
	}
	return balancers, err
}

// readHostReports returns those about the directory, or else about the nearest one above it: entries may be in subdirectories of a prefix.
func (c *Claims) readHostReports(ctx context.Context) (found []reports.Report, err error) {
	for prefix := c.dir; prefix != "/" && len(found) == 0; prefix = path.Dir(prefix) {
		files, err := c.src.List(ctx, reports.Dir(c.src.Reports, prefix))
		if err != nil {
			return nil, err
		}
		for _, f := range files {
			if r, err := reports.Parse(f.Value); err == nil {
				found = append(found, r)
			}
		}
	}
	return found, nil
}

// acceptedService returns the service for a route that a load balancer would serve. Any other key would only block the rightful service.
func acceptedService(name route.Name, balancers []claimBalancer) (service string, err error) {
	err = errUnknownService
	for _, b := range balancers {
		if !b.Has(b.service) {
			continue
		}
		fault := b.Limits.Check(route.Route{Name: name, Target: route.To(b.service), FromHost: true})
		if fault == (route.Fault{}) {
			service = b.service
			break
		}
		err = fmt.Errorf("%s refuses it: %s", b.Balancer(), fault)
	}
	if service == "" {
		return "", err
	}
	return service, checkKept(name, service, balancers)
}

// checkKept refuses to take a name that a load balancer still serves from another target, after the registry has lost the route.
func checkKept(name route.Name, service string, balancers []claimBalancer) error {
	for _, b := range balancers {
		for _, p := range b.Problems {
			if p.Name == name && p.Reason == route.NotInRegistry && p.Target != route.To(service) {
				return fmt.Errorf("%s still routes it to %s: %s", b.Balancer(), p.Target, p.Fault)
			}
		}
	}
	return nil
}
