package certs

import (
	"context"
	"slices"

	"rollcall/internal/model/https"
	"rollcall/internal/model/route"
	"rollcall/internal/ops"
)

// Remove takes a certificate off the load balancers for each name: the upload that lists it, or else the CA's. Unless force is true, it
// refuses an unknown name, and to leave redirected visitors of a route, or any name that was not given, without a certificate.
func (o Operator) Remove(ctx context.Context, names []https.Name, force bool) error {
	v, err := read(ctx, o.Source, nil)
	if err != nil {
		return err
	}
	p := newPlan("rm")
	for _, name := range names {
		if keys := v.uploadsOf(name); len(keys) > 0 {
			p.set(keys[0], https.Removed)
			continue
		}
		if err := v.checkExists(name); err != nil && !force {
			return err
		}
		p.set(name.Key(https.IssuedDir), https.Removed)
		if v.Added[name] {
			p.set(name.Key(https.AddedDir), https.No)
		}
	}
	next := v.after(p.edits...)
	if stranded := v.stranded(next); len(stranded) > 0 && !force {
		const format = "nothing removed: visitors of %s are redirected to HTTPS, which browsers remember, and would get no certificate. " +
			"%s. Use --force to remove it anyway"
		return ops.Refuse(format, list(stranded), o.wayWithoutGap(v, stranded))
	}
	if others := v.othersLosing(next, names); len(others) > 0 && !force {
		return ops.Refuse("nothing removed: the same upload is the only certificate of %s. Use --force to remove it anyway", list(others))
	}
	p.addRemoved(v, next, names)
	return o.apply(ctx, v, p)
}

// uploadsOf returns the keys of the uploads that list a name, or are unusable under it. The one that it is served with comes first.
func (v view) uploadsOf(name https.Name) (keys []string) {
	for place, stored := range v.Uploaded {
		if lists(stored.Certificate, name) || place == name && stored.Err != nil {
			keys = append(keys, place.Key(https.UploadedDir))
		}
	}
	slices.Sort(keys)
	return keys[max(slices.Index(keys, v.site(name).Wanted.Key), 0):]
}

func (v view) checkExists(name https.Name) error {
	_, hasKey := v.Issued[name]
	switch {
	case hasKey, v.Uploaded[name].IsRemoved, v.Added[name], v.site(name).Wanted.IsManaged:
		return nil
	case v.visited(name).Wanted.Certificate != nil:
		return ops.Refuse("nothing removed: %s has no certificate of its own; to remove its wildcard, name '%s'", name, name.Wildcard())
	}
	return ops.Refuse(`nothing removed: %s has no certificate; run "registry https ls" for a list`, name)
}

// stranded returns the names with a route and a redirect that lose their usable certificate.
func (v view) stranded(next view) (names []https.Name) {
	for _, s := range v.sites {
		if v.loses(next, s.Wanted) && s.Wanted.Redirects && v.isRouted(s.Wanted) {
			names = append(names, s.Name)
		}
	}
	return names
}

// othersLosing returns the names besides the given ones that lose their usable certificate.
func (v view) othersLosing(next view, given []https.Name) (names []https.Name) {
	for _, s := range v.sites {
		mayHaveVisitors := v.isRouted(s.Wanted) || s.Wanted.IsAdded || lists(s.Wanted.Certificate, s.Name)
		if mayHaveVisitors && v.loses(next, s.Wanted) && !slices.Contains(given, s.Name) {
			names = append(names, s.Name)
		}
	}
	return names
}

// loses reports whether a site has a usable certificate now, and none in the next view.
func (v view) loses(next view, s https.Site) bool {
	isUsable := func(c *https.Certificate) bool { return v.isValid(c) && !isStaging(v.CAOf(c)) }
	return isUsable(s.Certificate) && !isUsable(next.visited(s.Name).Wanted.Certificate)
}

// isRouted also counts the routes of wildcards.
func (v view) isRouted(s https.Site) bool {
	for candidate := range route.Candidates(string(s.Name), "") {
		if len(v.site(https.Name(candidate.Host())).Wanted.Routes) > 0 {
			return true
		}
	}
	return len(s.Routes) > 0
}

func (o Operator) wayWithoutGap(v view, stranded []https.Name) string {
	for _, name := range stranded {
		switch {
		case !v.site(name).Wanted.Certificate.IsUploaded:
			return `To replace it without a gap, use "registry https renew" or "registry https set"; to end the site, remove its route first`
		case name.CheckOrderable(v.CA) != nil:
			return `To replace it without a gap, use "registry https set"; to end the site, remove its route first`
		}
	}
	first := `"` + o.waitingCommand(append([]string{"https", "add"}, words(stranded)...)...) + `"`
	if !v.CanOrder() || isStaging(v.CA) {
		first = `"registry https enable EMAIL" and ` + first
	}
	return "To change to the CA's certificate without a gap, run " + first + ", and then this command"
}

// addRemoved says what visitors get, for the given names and for all others that lose a certificate.
func (p *plan) addRemoved(v, next view, given []https.Name) {
	names := slices.Clone(given)
	for _, s := range v.sites {
		if idOf(s.Wanted.Certificate) != idOf(next.visited(s.Name).Wanted.Certificate) {
			names = append(names, s.Name)
		}
	}
	slices.Sort(names)
	for _, name := range slices.Compact(names) {
		p.expect(goal{name: name, isRemoval: true})
		if v.site(name).Wanted.Certificate == nil {
			p.Unchanged = append(p.Unchanged, name)
		}
		switch s := next.visited(name); {
		case v.isValid(s.Wanted.Certificate):
			p.remarks.add(name, "removed; visitors get "+describe(s))
		case s.Wanted.IsManaged:
			p.remarks.add(name, "removed; visits by HTTPS fail until the CA has issued a certificate")
		default:
			p.remarks.add(name, "removed; visits by HTTPS fail, plain HTTP is not redirected, and nothing is ordered")
		}
	}
}
