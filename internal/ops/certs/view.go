package certs

import (
	"cmp"
	"context"
	"time"

	"rollcall/internal/fleet/snapshot"
	"rollcall/internal/fleet/status"
	"rollcall/internal/model/https"
)

// A view is the registry at one time, with the verdict on each site.
type view struct {
	*snapshot.HTTPS
	routes *snapshot.Routes
	now    time.Time
	sites  []status.Site
}

// read takes a previous value to save work. It may be nil.
func read(ctx context.Context, src snapshot.Source, previous *snapshot.HTTPS) (view, error) {
	stored, err := src.ReadHTTPS(ctx, previous)
	if err != nil {
		return view{}, err
	}
	return withRoutes(ctx, src, stored)
}

func withRoutes(ctx context.Context, src snapshot.Source, stored *snapshot.HTTPS) (view, error) {
	routes, err := src.ReadRoutes(ctx)
	if err != nil {
		return view{}, err
	}
	return newView(stored, routes, src.Now()), nil
}

func newView(stored *snapshot.HTTPS, routes *snapshot.Routes, now time.Time) view {
	return view{stored, routes, now, status.Sites(stored, routes, now)}
}

// after returns the view that some edits lead to.
func (v view) after(edits ...edit) view {
	values := map[string]string{}
	for _, e := range edits {
		values[e.key] = e.value
	}
	next := *v.HTTPS
	next.State = v.With(values)
	return newView(&next, v.routes, v.now)
}

// site returns one without a certificate for an unknown name.
func (v view) site(name https.Name) status.Site {
	unknown := &status.Site{Name: name, State: status.SiteNone, Wanted: https.Site{Name: name, Mode: v.ModeOf(name)}}
	return *cmp.Or(status.FindSite(v.sites, name), unknown)
}

// visited returns the site whose certificate the visitors of a name get, which may be its wildcard.
func (v view) visited(name https.Name) status.Site {
	if status.FindSite(v.sites, name) == nil {
		return v.site(name.Wildcard())
	}
	return v.site(name)
}

func (v view) isValid(c *https.Certificate) bool { return c != nil && c.Validity().Contains(v.now) }

// hasIssued reports whether a name has a valid certificate from the CA. Once HTTPS is enabled, one from a previous CA does not count.
func (v view) hasIssued(name https.Name) bool {
	c := v.Issued[name].Certificate
	return v.isValid(c) && (!v.IsEnabled || v.CAOf(c) == v.CA)
}

func lists(c *https.Certificate, name https.Name) bool {
	return c != nil && https.Lists(c.Leaf(), name)
}

// idOf returns the empty string for nil.
func idOf(c *https.Certificate) string {
	if c == nil {
		return ""
	}
	return c.ID()
}
