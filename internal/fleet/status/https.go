package status

import (
	"maps"
	"slices"
	"time"

	"rollcall/internal/fleet/snapshot"
	"rollcall/internal/model/https"
	"rollcall/internal/model/reports"
)

const (
	// maxSitesAge is how long the verdicts on sites are kept while nothing changes or expires.
	maxSitesAge = 5 * time.Second
	// firstReportTime is how long an lbsync may take to report on certificates, after its start or the cluster's first certificate.
	firstReportTime = time.Minute
)

// A siteList has the result of [Sites], with what it was made of.
type siteList struct {
	https  *snapshot.HTTPS
	routes *snapshot.Routes
	until  time.Time

	all, expected []Site
}

func (l *siteList) update(snap *snapshot.Snapshot) {
	if l.https == snap.HTTPS && l.routes == snap.Routes && snap.At.Before(l.until) {
		return
	}
	*l = siteList{https: snap.HTTPS, routes: snap.Routes, until: snap.At.Add(maxSitesAge), all: Sites(snap.HTTPS, snap.Routes, snap.At)}
	for _, site := range l.all {
		if site.Wanted.IsExpected {
			l.expected = append(l.expected, site)
		}
		if site.Expires.After(snap.At) && site.Expires.Before(l.until) {
			l.until = site.Expires
		}
	}
}

// addHTTPS adds the certificates for visitors. They change the health of routes, but of no service, and no advice to roll back.
func (s *Status) addHTTPS(l *siteList) {
	if s.snap.HTTPS == nil {
		return
	}
	s.Sites = l.expected
	found := siteFindings{now: s.snap.At, isDown: s.downBalancers(), health: map[https.Name]Health{}}
	for i := range s.Sites {
		found.addSite(&s.Sites[i], hasVisitors(&s.Sites[i], l.all))
	}
	found.addLost(s.snap.HTTPS, l.all)
	s.add(found.problems()...)
	s.addHTTPSErrors(&found)
	s.addMissingHTTPSReports(found.isDown)

	isChanged := false
	for i := range s.Routes {
		r := &s.Routes[i]
		name := https.Name(r.Name.Host())
		r.Site = FindSite(l.all, name)
		if health := found.health[name]; health != notice && health.Rank() > r.Health.Rank() {
			r.Health = health
			r.IsHealthOfSite = true
			isChanged = true
		}
	}
	if isChanged {
		sortRoutes(s.Routes)
	}
}

// addLost adds the names that are redirected to a certificate which only load balancers still have, as after the restore of an old backup.
// In a cluster that still has HTTPS it must be overdue, because a removal looks the same for a moment.
func (f *siteFindings) addLost(v *snapshot.HTTPS, all []Site) {
	lost := map[https.Name]Health{}
	for _, r := range v.Reports {
		for name, served := range r.Sites {
			canWait := v.IsUsed() && f.now.Unix() < served.Overdue
			if canWait || !served.Redirects || served.ID == "" || served.IsForeign {
				continue
			}
			if site := FindSite(all, name); site != nil && site.State != SiteNone {
				continue
			}
			lost[name] = lost[name].orWorse(Degraded)
			if f.now.Unix() >= served.Expires {
				lost[name] = Outage
			}
		}
	}
	for _, name := range slices.Sorted(maps.Keys(lost)) {
		fault := siteFault{
			severity: lost[name], site: &Site{Name: name}, what: "The registry has lost the HTTPS certificate for %s",
			detail: "visitors are redirected to it, and nothing renews it",
			action: `Repeat "registry https enable", "add" or "set". If the name needs none, run "registry https rm NAME --force".`,
		}
		f.faults.add([3]string{fault.what}, fault)
		f.health[name] = fault.severity
	}
}

// hasVisitors is false for a name that only an uploaded certificate lists.
func hasVisitors(site *Site, all []Site) bool {
	if site.Wanted.IsAdded || len(site.Wanted.Routes) > 0 {
		return true
	}
	wildcard := FindSite(all, site.Name.Wildcard())
	return wildcard != nil && len(wildcard.Wanted.Routes) > 0
}

// downBalancers returns the names of those that are already listed as stopped or silent. Clones share a name, and must all be down.
func (s *Status) downBalancers() map[string]bool {
	isDown := map[string]bool{}
	for _, b := range s.Balancers {
		name := nameOf(reports.Member{Name: b.Name, Config: b.Config}).Full
		wasDown, isKnown := isDown[name]
		isDown[name] = b.State != BalancerReporting && (wasDown || !isKnown)
	}
	return isDown
}

// addHTTPSErrors adds the load balancers that serve all certificates, and would miss the next one.
func (s *Status) addHTTPSErrors(found *siteFindings) {
	for _, r := range s.snap.HTTPS.Reports {
		name := r.Balancer()
		isDown := found.isDown[r.BalancerName().Full]
		isServed := func(site Site) bool { return r.Takes(site.Wanted) && site.atReporting(r).State == Serves }
		if r.Error == "" || r.IsStopped || isDown || found.mentions(name) || !slices.ContainsFunc(s.Sites, isServed) {
			continue
		}
		s.add(Problem{
			Severity: Degraded, Kind: OfSite, Text: "Load balancer " + name + " has a problem with HTTPS: " + r.Error,
			Action: balancerAction(SiteBalancer{Lines: r.Lines}), brief: "Load balancer " + name + " has a problem with HTTPS",
		})
	}
}

// addMissingHTTPSReports adds the load balancers that report on hosts, and should long have reported on certificates.
func (s *Status) addMissingHTTPSReports(isDown map[string]bool) {
	isOld := func(t time.Time) bool { return s.snap.At.Sub(t) > firstReportTime }
	hasOldCertificate := func(site Site) bool { return site.Wanted.Certificate != nil && isOld(site.Wanted.Certificate.Stored) }
	for _, m := range s.snap.HTTPS.Silent {
		if isOld(m.Started) && !isDown[nameOf(m).Full] && slices.ContainsFunc(s.Sites, hasOldCertificate) {
			what := "Load balancer " + nameOf(m).String() + " does not report its HTTPS certificates"
			s.add(Problem{Severity: Unknown, Kind: OfSite, Text: what, Action: actionLbsyncLog}.at(origin{absentMachine, m.Name}))
		}
	}
}
