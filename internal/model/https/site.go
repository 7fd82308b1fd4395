package https

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"rollcall/internal/model/route"
)

// A Site is a name, and what the cluster should do about it.
type Site struct {
	Name Name
	Mode Mode
	// Routes are the valid routes with this domain name.
	Routes []route.Route
	// Certificate is the one to serve, and Key is where the registry has it. It is nil for none, and has expired only if no other is valid.
	Certificate *Certificate
	Key         string
	// HasSuccessor is true if another certificate is ready to take over before that one expires.
	HasSuccessor bool
	// Err says why a stored value is unusable.
	Err error
	// IsAdded is true if an operator has asked for its certificate by name, so that it needs no route.
	IsAdded bool
	// IsManaged is true if nodes order and renew its certificate, and load balancers answer its challenges.
	IsManaged bool
	// IsExpected is true if visitors should get HTTPS, so that a missing or expired certificate is a problem.
	IsExpected bool
	// Redirects is true if a load balancer that serves it should redirect plain HTTP.
	Redirects bool
	// IsHeldBack is true if nodes must not confirm it, because a redirect would send its visitors to a suspect certificate.
	IsHeldBack bool

	// hasUpload is true if some upload covers the name, even if the CA's certificate has taken over.
	hasUpload bool
}

// Sites are sorted by name.
type Sites []Site

// Find returns the site with exactly that name.
func (all Sites) Find(name Name) (Site, bool) {
	i, found := slices.BinarySearchFunc(all, name, func(s Site, name Name) int { return cmp.Compare(s.Name, name) })
	if !found {
		return Site{}, false
	}
	return all[i], true
}

// Sites returns each name that has a route or a certificate, or was added. It returns none in a cluster without HTTPS.
func (s *State) Sites(routes route.Entries, now time.Time) Sites {
	if !s.IsUsed() {
		return nil
	}
	routed := map[Name][]route.Route{}
	for e := range routes.Visible {
		if e.Fault == (route.Fault{}) {
			name := Name(e.Name.Host())
			routed[name] = append(routed[name], e.Route)
		}
	}
	uploads := s.uploadsByName()
	names := slices.Collect(maps.Keys(routed))
	names = slices.AppendSeq(names, maps.Keys(uploads))
	names = slices.AppendSeq(names, maps.Keys(s.Uploaded))
	names = slices.AppendSeq(names, maps.Keys(s.Issued))
	names = slices.AppendSeq(names, maps.Keys(s.Added))
	slices.Sort(names)

	var all Sites
	for _, name := range slices.Compact(names) {
		site := Site{Name: name, Mode: s.ModeOf(name), Routes: routed[name], Err: cmp.Or(s.Uploaded[name].Err, s.Issued[name].Err)}
		covering := withoutSuspectSuccessors(slices.Concat(uploads[name], uploads[name.Wildcard()]))
		site.hasUpload = len(covering) > 0
		s.chooseCertificate(&site, covering, now)
		s.decide(&site, covering, now)
		all = append(all, site)
	}
	return all
}

// A candidate is a certificate with its key in the registry.
type candidate struct {
	*Certificate
	key string
}

// uploadsByName returns the uploads that list each name, the latest first.
func (s *State) uploadsByName() map[Name][]candidate {
	var all []candidate
	for name, stored := range s.Uploaded {
		if stored.Certificate != nil {
			all = append(all, candidate{stored.Certificate, name.Key(UploadedDir)})
		}
	}
	slices.SortFunc(all, func(a, b candidate) int { return cmp.Or(b.Stored.Compare(a.Stored), cmp.Compare(a.key, b.key)) })
	byName := map[Name][]candidate{}
	for _, c := range all {
		for _, name := range NamesOf(c.Leaf()) {
			byName[name] = append(byName[name], c)
		}
	}
	return byName
}

// withoutSuspectSuccessors keeps a suspect upload from following a sound one, whose visitors would then get an error.
func withoutSuspectSuccessors(uploads []candidate) []candidate {
	if len(uploads) == 0 || uploads[0].IsSuspect {
		return uploads
	}
	return slices.DeleteFunc(uploads, func(c candidate) bool { return c.IsSuspect })
}

// chooseCertificate takes the first valid one: an upload with the name, an uploaded wildcard, and then the CA's. One that is in its last
// minutes gives way to the next.
func (s *State) chooseCertificate(site *Site, uploads []candidate, now time.Time) {
	candidates := uploads
	if issued := s.Issued[site.Name].Certificate; issued != nil {
		candidates = append(candidates, candidate{issued, site.Name.Key(IssuedDir)})
	}
	if len(candidates) == 0 {
		return
	}
	isValid := func(c candidate) bool { return c.Validity().Contains(now) }
	first := slices.IndexFunc(candidates, func(c candidate) bool { return isValid(c) && now.Before(c.handoverAt()) })
	if first < 0 {
		first = max(slices.IndexFunc(candidates, isValid), 0)
	}
	chosen := candidates[first]
	site.Certificate = chosen.Certificate
	site.Key = chosen.key
	outlasts := func(c candidate) bool { return isValid(c) && c.Validity().End.After(chosen.Validity().End) }
	site.HasSuccessor = slices.ContainsFunc(candidates[first+1:], outlasts)
}

// maxHandover leaves time for an installation with a reload, and for visitors whose clocks are ahead.
const maxHandover = 10 * time.Minute

// handoverAt returns when a certificate gives way to another one. It is served for most of its time, however short that is.
func (c *Certificate) handoverAt() time.Time {
	end := c.Validity().End
	return end.Add(-min(max(end.Sub(c.Stored), 0)/4, maxHandover))
}

// NextChange returns when the age of an upload next changes the result of [State.Sites], but at most the time latest.
func (s *State) NextChange(now, latest time.Time) time.Time {
	next := latest
	for _, stored := range s.Uploaded {
		c := stored.Certificate
		if c == nil {
			continue
		}
		for _, at := range []time.Time{c.Validity().OverdueAt(), c.handoverAt()} {
			if at.After(now) && at.Before(next) {
				next = at
			}
		}
	}
	return next
}

func (s *State) decide(site *Site, uploads []candidate, now time.Time) {
	if site.Mode == Off {
		return
	}
	issued := s.Issued[site.Name]
	hasCertificate := site.Certificate != nil
	isUploaded := hasCertificate && site.Certificate.IsUploaded
	// An operator's ACME client renews an upload before it is overdue. After that, the CA's certificate has to be ready in time.
	isFresh := func(c candidate) bool { return c.Validity().Contains(now) && now.Before(c.Validity().OverdueAt()) }
	isCovered := slices.ContainsFunc(uploads, isFresh)
	site.IsAdded = !issued.IsRemoved && (s.Added[site.Name] || issued.Certificate != nil && !issued.Certificate.IsForRoute)
	isForRoute := s.IsEnabled && site.routesAskForCertificate() && !isCovered && !issued.IsRemoved
	site.IsManaged = (site.IsAdded || isForRoute) && s.CanOrder() && site.Name.CheckOrderable(s.CA) == nil
	site.IsExpected = site.IsManaged || isUploaded || hasCertificate && len(site.Routes) > 0
	site.IsHeldBack = isUploaded && site.Certificate.IsSuspect && !s.Confirmed[site.Name]
	if hasCertificate && site.IsExpected && site.Mode == On {
		site.Redirects = s.Confirmed[site.Name] || site.Certificate.IsFromScript()
	}
}

// routesAskForCertificate is false for hosts' routes, which could exhaust the CA's limits, and if another ACME client gets the challenges.
func (s Site) routesAskForCertificate() bool {
	isOperators := func(r route.Route) bool { return !r.FromHost }
	isChallenge := func(r route.Route) bool { return !r.FromHost && r.Name.IsChallenge() }
	return slices.ContainsFunc(s.Routes, isOperators) && !slices.ContainsFunc(s.Routes, isChallenge)
}

// IsFor reports whether a load balancer with some limits has the site. One that refuses all of its routes does not, so that it needs
// nothing of an internal name. But an uploaded or added certificate needs no route, so only a route for the whole name takes that away:
// the default backend may serve the rest.
func (s Site) IsFor(limits route.Limits) bool {
	isAllowed := func(r route.Route) bool { return limits.Check(r) == route.Fault{} }
	if len(limits) == 0 || len(s.Routes) == 0 || slices.ContainsFunc(s.Routes, isAllowed) {
		return true
	}
	// Any host can ask for a route, so a host's counts only where the limits leave out the domain itself.
	takesName := func(r route.Route) bool {
		return r.Name.Path() == "" && (!r.FromHost || limits.Check(r).Reason == route.OtherDomain)
	}
	return (s.hasUpload || s.IsAdded) && !slices.ContainsFunc(s.Routes, takesName)
}
