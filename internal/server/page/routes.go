package page

import (
	"slices"
	"strings"
	"time"

	"rollcall/internal/base/text"
	"rollcall/internal/fleet/status"
	"rollcall/internal/model/route"
)

// A lane is the routes that have one target.
type lane struct {
	// Names are the first of them, and More is how many others there are.
	Names []routeName
	More  int

	sides  []status.Side // An invalid route has one that is empty.
	health status.Health // the worst
}

// A routeName is what the page shows of a route.
type routeName struct {
	Name string
	// Health and Note are empty if there is nothing to say.
	Health, Note string
	Tone         tone
	FromHost     bool
	Certificate  certificate
}

// A certificate is the HTTPS of a route. It is zero without one.
type certificate struct {
	State, Issuer string
	Tone          tone
}

// lanes groups the routes that a lower-case search finds, the worst first. Each lane names at most so many.
func (l *look) lanes(query string, most int) (all []*lane) {
	byTarget := map[route.Target]*lane{}
	for i := range l.status.Routes {
		r := &l.status.Routes[i]
		if query != "" && !hasText(r, query) {
			continue
		}
		one := byTarget[r.Shown()]
		if one == nil {
			one = l.newLane(r)
			byTarget[r.Shown()] = one
			all = append(all, one)
		}
		if len(one.Names) < most {
			one.Names = append(one.Names, l.nameOf(r))
		} else {
			one.More++
		}
	}
	return all
}

func (l *look) newLane(worst *status.Route) *lane {
	one := &lane{sides: l.status.SidesOf(worst), health: worst.Health}
	if len(one.sides) == 0 {
		one.sides = []status.Side{{}}
	}
	slices.SortStableFunc(one.sides, func(a, b status.Side) int { return b.Share - a.Share })
	return one
}

// hasText reports whether a route's name, health or service has a text in lower case.
func hasText(r *status.Route, query string) bool {
	target := r.Shown()
	return slices.ContainsFunc([]string{string(r.Name), healthWord(r.Health), target.First, target.Second}, func(word string) bool {
		return strings.Contains(strings.ToLower(word), query)
	})
}

func (l *look) nameOf(r *status.Route) routeName {
	name := routeName{Name: string(r.Name), Tone: tones[r.Health], FromHost: r.FromHost}
	if r.Health != status.OK && !r.IsHealthOfSite { // The certificate says that.
		name.Health = healthWord(r.Health)
		name.Note = r.Note
	}
	if r.Site != nil {
		name.Certificate = certificate{State: stateOf(r.Site), Issuer: r.Site.Issuer, Tone: siteTones[r.Site.State]}
	}
	return name
}

// siteTones has the states of certificates that need an operator.
var siteTones = map[status.SiteState]tone{
	status.SiteFailed: toneWarn, status.SiteMissing: toneWarn, status.SiteRevoked: toneWarn, status.SiteOverdue: toneWarn,
	status.SiteUntrusted: toneWarn, status.SiteExpired: toneOutage,
}

// stateOf returns the state of a certificate with its last day.
func stateOf(s *status.Site) string {
	day := s.Expires.UTC().Format(time.DateOnly)
	switch {
	case s.Expires.IsZero() || s.State == status.SiteOff:
		return string(s.State)
	case s.State == status.SiteValid:
		return "valid until " + day
	case s.State == status.SiteExpired:
		return "expired on " + day
	}
	return string(s.State) + ", expires " + day
}

// countRoutes returns a text such as "3 ok, 1 outage".
func countRoutes(all []status.Route) string {
	byHealth := map[string]int{}
	for i := range all {
		byHealth[healthWord(all[i].Health)]++
	}
	return text.Counts(byHealth, string(status.OK))
}
