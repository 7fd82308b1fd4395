package certs

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"rollcall/internal/fleet/snapshot"
	"rollcall/internal/fleet/status"
	"rollcall/internal/model/dirs"
	"rollcall/internal/model/https"
	"rollcall/internal/model/route"
)

// noteTimeout limits the time that HTTPS may cost a command that does not depend on it.
const noteTimeout = 2 * time.Second

// A RouteChange is a run of "registry route set".
type RouteChange struct {
	Name route.Name
	// Previous is zero for a new route.
	Target, Previous route.Target
	// Mode is empty if it stays.
	Mode https.Mode
	// Began is the time before the route was written.
	Began time.Time
}

func (c RouteChange) domain() https.Name { return https.Name(c.Name.Host()) }

func (c RouteChange) isNew() bool { return c.Previous == route.Target{} }

// movesTraffic reports whether the change may be a rollback, which nothing about HTTPS may fail.
func (c RouteChange) movesTraffic() bool { return !c.isNew() && c.Previous != c.Target }

// BeforeRoute stores the mode, so that no node orders a certificate for an exempt name. It returns what it has stored.
func (o Operator) BeforeRoute(ctx context.Context, c RouteChange) (https.Mode, error) {
	if c.Mode == "" {
		return "", nil
	}
	edits := []edit{{c.domain().Key(https.ModesDir), string(c.Mode)}}
	if c.Mode != https.Off {
		edits = append(edits, edit{key: c.domain().Key(https.IssuedDir)})
	}
	err := o.write(ctx, edits...)
	if err != nil && c.movesTraffic() {
		o.Printf("Warning:  --https %s is not stored: %v", c.Mode, err)
		return "", nil
	}
	return c.Mode, err
}

// AfterRoute waits for the certificate if the route is its domain's first, or if only a mode was asked for. Otherwise it at most warns.
// A repeated command does not wait either, because it may be the retry of a rollback.
func (o Operator) AfterRoute(ctx context.Context, c RouteChange, deadline time.Time) error {
	mayWait := o.Wait > 0 && !c.movesTraffic() && (c.isNew() || c.Mode != "")
	limit := noteTimeout
	if mayWait {
		limit = max(limit, time.Until(deadline))
	}
	limited, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	v, takesPart, err := readIfAsked(limited, o.Source, c.Mode)
	if err != nil && mayWait && (c.Mode != "" || !snapshot.IsDenied(err)) {
		o.Printf("Warning:  failed to read whether %s has HTTPS: %v", c.domain(), err)
		return ctx.Err()
	}
	if !takesPart {
		return nil
	}
	s := v.site(c.domain())
	isAsked := !c.movesTraffic() && (c.Mode != "" || o.isFirst(limited, c, s))
	if !s.Wanted.IsExpected {
		if s.Wanted.Mode != https.Off && (c.Mode != "" || isAsked && v.IsEnabled) {
			o.Printf("Note:  %s gets no certificate: %s", s.Name, v.whyUnmanaged(s.Wanted))
		}
		return nil
	}
	isRetried := o.retry(limited, v, c)
	if !isAsked || o.Wait == 0 {
		o.warnOfSite(v, c, isRetried)
		return nil
	}
	if !v.isValid(s.Wanted.Certificate) {
		o.Printf("Waiting for the certificate of %s", s.Name)
	}
	if err := o.await(ctx, v, []goal{{name: s.Name}}, max(noteTimeout, time.Until(deadline))); err != nil {
		const format = "%w\nThe route stays. To try again: %s"
		return fmt.Errorf(format, err, o.retryCommand(v, c))
	}
	return nil
}

// readIfAsked returns a view only if an operator has asked for HTTPS, by "registry https" or by a mode.
func readIfAsked(ctx context.Context, src snapshot.Source, mode https.Mode) (v view, isAsked bool, err error) {
	_, _, err = src.Get(ctx, dirs.HTTPS) // A cluster without HTTPS pays only this request.
	if !errors.Is(err, snapshot.ErrIsDir) {
		return v, false, err
	}
	stored, err := src.ReadHTTPS(ctx, nil)
	if err != nil || !stored.IsOptedIn() && mode == "" {
		return v, false, err
	}
	v, err = withRoutes(ctx, src, stored)
	return v, err == nil, err
}

// isFirst is false for a route that was removed within a day: restoring it may be a rollback.
func (o Operator) isFirst(ctx context.Context, c RouteChange, s status.Site) bool {
	if !c.isNew() || slices.ContainsFunc(s.Wanted.Routes, func(r route.Route) bool { return r.Name != c.Name }) {
		return false
	}
	tombstone, _, _ := o.Get(ctx, c.Name.TombstoneKey()) // The wait reports a failure to read.
	return route.TombstoneTTL-tombstone.Left > 24*time.Hour
}

// retry ends the back-off for a missing certificate, and reports whether it has. Deployments do not: they would exhaust the CA's limits.
func (o Operator) retry(ctx context.Context, v view, c RouteChange) bool {
	s := v.site(c.domain()).Wanted
	order, wasOrdered := v.Orders[s.Name]
	hasOwnOrder := c.isNew() && !wasOrdered || order.Started.After(c.Began) && order.Started.Before(v.now)
	if c.movesTraffic() || !s.IsManaged || v.isValid(s.Certificate) || hasOwnOrder || order.KeepsFailing() {
		return false
	}
	err := o.write(ctx, request(s.Name, ""))
	if err != nil {
		o.Printf("Warning:  the certificate is not ordered again: %v", err)
	}
	return err == nil
}

func (o Operator) warnOfSite(v view, c RouteChange, isRetried bool) {
	s := v.site(c.domain())
	switch {
	case s.State == status.SiteOrdering:
		o.Printf("Note:  %s has no HTTPS yet; its certificate is being ordered", s.Name)
	case s.State == status.SiteFailed && isRetried:
		o.Printf("Warning:  %s has no HTTPS yet; the nodes were asked to try again after this earlier failure:", s.Name)
	case s.State == status.SiteFailed:
		o.Printf("Warning:  %s has no HTTPS, because its latest order has failed", s.Name)
	case s.State == status.SiteExpired, s.State == status.SiteMissing, s.State == status.SiteRevoked:
		o.Printf("Warning:  the certificate of %s is %s", s.Name, s.State)
	default:
		return
	}
	if isRetried {
		s.RetryAt = time.Time{}
	}
	for _, note := range v.listed(s).notes(nil) {
		o.Printf("  %s", note)
	}
	if isRetried && s.State != status.SiteFailed {
		o.Printf("  the nodes were asked to try again")
	}
	o.Printf("  To wait for HTTPS: %s", o.retryCommand(v, c))
}

// retryCommand returns a command that has the nodes order immediately, and waits for HTTPS.
func (o Operator) retryCommand(v view, c RouteChange) string {
	if v.Orders[c.domain()].KeepsFailing() {
		return o.waitingCommand("https", "renew", string(c.domain()))
	}
	args := append([]string{"route", "set", string(c.Name)}, strings.Fields(c.Target.String())...)
	return o.waitingCommand(append(args, "--https="+string(v.ModeOf(c.domain())))...)
}

// AfterRouteRemoval says what becomes of a domain's certificate without its last route.
func (o Operator) AfterRouteRemoval(ctx context.Context, name route.Name) {
	s := Find(ctx, o.Source, name.Host())
	switch {
	case s == nil || s.Wanted.Certificate == nil || s.IsUploaded:
	case s.Wanted.IsManaged && len(s.Wanted.Routes) == 0:
		o.Printf(`Note:  the certificate of %s was added by name, and is renewed until "registry https rm %[1]s"`, s.Name)
	case !s.Wanted.IsManaged:
		o.Printf("Note:  the certificate of %s is no longer renewed, and expires on %s", s.Name, day(s.Expires))
	}
}

// Find returns the site that the visitors of a domain get, for a note. It returns nil for none, without HTTPS, and after an error.
func Find(ctx context.Context, src snapshot.Source, domain string) *Site {
	ctx, cancel := context.WithTimeout(ctx, noteTimeout)
	defer cancel()
	name, err := https.ParseName(domain)
	if err != nil {
		return nil
	}
	v, isAsked, _ := readIfAsked(ctx, src, "")
	if !isAsked || status.FindSite(v.sites, v.visited(name).Name) == nil {
		return nil
	}
	site := v.listed(v.visited(name))
	return &site
}

// Lines describe the site below the answer of another command.
func (s Site) Lines() []string {
	lines := []string{fmt.Sprintf("HTTPS for %s: %s", s.Name, s.State)}
	if s.Wanted.Certificate != nil {
		lines[0] += "; it has " + describe(s.Site)
	}
	for _, note := range s.notes(nil) {
		lines = append(lines, "  "+note)
	}
	return lines
}
