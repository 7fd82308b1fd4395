package status

import (
	"cmp"
	"crypto/x509"
	"slices"
	"strings"
	"time"

	"rollcall/internal/fleet/snapshot"
	"rollcall/internal/model/https"
)

// A SiteState describes a name's HTTPS in one word.
type SiteState string

// The states of a site.
const (
	SiteOff        SiteState = "off"        // An operator has exempted it.
	SiteNone       SiteState = "none"       // It has no certificate, and none is ordered.
	SiteUnused     SiteState = "unused"     // Its certificate has outlived its routes.
	SiteForeign    SiteState = "foreign"    // Each load balancer has a valid certificate of its own.
	SiteOrdering   SiteState = "ordering"   // Its first certificate is not there yet.
	SiteFailed     SiteState = "failed"     // The order of its first certificate has failed.
	SiteExpired    SiteState = "expired"    // In the registry, or at some load balancer.
	SiteMissing    SiteState = "missing"    // Some load balancer cannot serve the registry's certificate.
	SiteRevoked    SiteState = "revoked"    // The CA wants it replaced immediately.
	SiteOverdue    SiteState = "overdue"    // In the registry, or at some load balancer.
	SiteUntrusted  SiteState = "untrusted"  // It is from a staging CA, for example.
	SiteInstalling SiteState = "installing" // Some load balancer is about to serve it.
	SiteValid      SiteState = "valid"
)

// A Site is the verdict on one name's HTTPS. Its JSON has no key material.
type Site struct {
	Name  https.Name `json:"name"`
	State SiteState  `json:"state"`
	// Issuer is of the registry's certificate. Expires is the earliest end of those that visitors get, or else of the registry's.
	Issuer  string    `json:"issuer,omitempty"`
	Expires time.Time `json:"expires,omitzero"`
	// Error says why the latest order has failed, or why the stored value is unusable. Cause is the likely cause with its remedy.
	Error   string    `json:"error,omitempty"`
	Cause   string    `json:"cause,omitempty"`
	RetryAt time.Time `json:"retry_at,omitzero"`
	// Balancers leave out those that are exempt, or whose limits refuse the name.
	Balancers []SiteBalancer `json:"balancers"`

	// Wanted is what the cluster should do about the name.
	Wanted https.Site `json:"-"`

	id        string // of the registry's certificate
	isRevoked bool
}

// Sites judges each name of [https.State.Sites], in that order. It returns none for nil, and in a cluster without HTTPS.
func Sites(v *snapshot.HTTPS, routes *snapshot.Routes, now time.Time) []Site {
	if v == nil {
		return nil
	}
	var all []Site
	for _, wanted := range v.Sites(routes.Entries, now) {
		s := Site{Name: wanted.Name, Wanted: wanted, Balancers: []SiteBalancer{}}
		if c := wanted.Certificate; c != nil {
			s.id = c.ID()
			s.Issuer = issuerOf(c.Leaf())
			s.isRevoked = v.Orders[s.Name].Revoked == s.id
		}
		s.addError(v.State, now)
		s.addBalancers(v, routes)
		s.Expires = s.earliestEnd()
		s.State = s.state(now)
		all = append(all, s)
	}
	return all
}

// FindSite returns the site with exactly that name from a result of [Sites]; nil if there is none.
func FindSite(all []Site, name https.Name) *Site {
	i, found := slices.BinarySearchFunc(all, name, func(s Site, name https.Name) int { return cmp.Compare(s.Name, name) })
	if !found {
		return nil
	}
	return &all[i]
}

func issuerOf(leaf *x509.Certificate) string {
	return cmp.Or(strings.Join(leaf.Issuer.Organization, ", "), leaf.Issuer.CommonName)
}

// maxOrderTime is how long an order may lack its outcome. Another node has taken over by then.
const maxOrderTime = 30 * time.Minute

// addError ignores an order from a previous CA, and one that another node's success has overtaken.
func (s *Site) addError(state *https.State, now time.Time) {
	order := state.Orders[s.Name]
	issued := state.Issued[s.Name].Certificate
	isCurrent := s.Wanted.IsManaged && order.CA == state.CA && (issued == nil || !issued.Stored.After(order.Started))
	switch {
	case isCurrent && order.Error != "":
		s.Error = order.Error
		s.Cause = order.Cause
		s.RetryAt = order.RetryAt
	case isCurrent && order.Ended.IsZero() && now.Sub(order.Started) > maxOrderTime:
		s.Error = "node " + order.Node + " has not finished its order"
	case s.Wanted.Err != nil:
		s.Error = "the stored certificate is unusable: " + s.Wanted.Err.Error()
	}
}

func (s *Site) earliestEnd() time.Time {
	var ends []time.Time
	for _, b := range s.Balancers {
		if !b.Expires.IsZero() && !b.IsStopped {
			ends = append(ends, b.Expires)
		}
	}
	switch {
	case len(ends) > 0:
		return slices.MinFunc(ends, time.Time.Compare)
	case s.Wanted.Certificate != nil:
		return s.Wanted.Certificate.Validity().End
	}
	return time.Time{}
}

func (s *Site) state(now time.Time) SiteState {
	c := s.Wanted.Certificate
	switch {
	case s.Wanted.Mode == https.Off:
		return SiteOff
	case !s.Wanted.IsExpected && c == nil:
		return SiteNone
	case !s.Wanted.IsExpected:
		return SiteUnused
	case s.hasExpired(now):
		return SiteExpired
	case s.isEverywhere(func(b SiteBalancer) bool { return b.State == ServesForeign }):
		return SiteForeign
	case c == nil && s.Error != "":
		return SiteFailed
	case c == nil:
		return SiteOrdering
	case len(s.where(SiteBalancer.cannotServe)) > 0:
		return SiteMissing
	case s.isRevoked:
		return SiteRevoked
	case s.isOverdue(now):
		return SiteOverdue
	case len(s.where(SiteBalancer.isUntrusted)) > 0:
		return SiteUntrusted
	case len(s.where(func(b SiteBalancer) bool { return b.State == Installing })) > 0:
		return SiteInstalling
	}
	return SiteValid
}

// hasExpired is false if each load balancer has a valid certificate, as after the restore of an old backup.
func (s *Site) hasExpired(now time.Time) bool {
	if c := s.Wanted.Certificate; c != nil && c.Validity().HasEnded(now) {
		return !s.isEverywhere(func(b SiteBalancer) bool { return now.Before(b.Expires) })
	}
	return len(s.where(func(b SiteBalancer) bool { return b.hasExpired(now) })) > 0
}

func (s *Site) isOverdue(now time.Time) bool {
	isOverdue := func(b SiteBalancer) bool { return b.isOverdue(now) }
	return now.After(s.Wanted.Certificate.Validity().OverdueAt()) || len(s.where(isOverdue)) > 0
}

// where returns the running load balancers that meet a condition.
func (s *Site) where(meets func(SiteBalancer) bool) (found []SiteBalancer) {
	for _, b := range s.Balancers {
		if b.runs() && meets(b) {
			found = append(found, b)
		}
	}
	return found
}

// isEverywhere reports whether some load balancer meets a condition, and all running ones do.
func (s *Site) isEverywhere(meets func(SiteBalancer) bool) bool {
	fails := func(b SiteBalancer) bool { return b.runs() && !meets(b) }
	return slices.ContainsFunc(s.Balancers, meets) && !slices.ContainsFunc(s.Balancers, fails)
}
