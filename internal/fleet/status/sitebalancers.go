package status

import (
	"cmp"
	"slices"
	"time"

	"rollcall/internal/fleet/snapshot"
	"rollcall/internal/model/https"
	"rollcall/internal/model/reports"
)

// Serving says what a load balancer does about the registry's certificate for a name.
type Serving string

// The states of a load balancer for one name.
const (
	Serves         Serving = "serves"
	ServesForeign  Serving = "foreign"    // Its own configuration has a certificate for the name.
	ServesByScript Serving = "script"     // Its lbsync is older, and rollcall-https can install the certificate. There is no proof.
	NothingToServe Serving = "waiting"    // The registry has no certificate.
	Installing     Serving = "installing" // It has none or another one, and reports no fault.
	FailsToServe   Serving = "failed"
	TooOldToServe  Serving = "older"
	NotReported    Serving = "silent"
)

// A SiteBalancer is one load balancer's part of a [Site].
type SiteBalancer struct {
	Balancer reports.BalancerName `json:"balancer"`
	State    Serving              `json:"state"`
	// Reason says why it does not serve the registry's certificate.
	Reason string `json:"reason,omitempty"`
	// Expires is the end of the certificate that it serves; zero for none.
	Expires time.Time `json:"expires,omitzero"`
	// IsStopped is true if it does not run. The rest then describes what it will start with.
	IsStopped bool `json:"stopped,omitempty"`

	// Served and Lines are from its report.
	Served https.Served `json:"-"`
	Lines  []string     `json:"-"`
}

func (b SiteBalancer) runs() bool        { return !b.IsStopped && b.State != NotReported }
func (b SiteBalancer) cannotServe() bool { return b.State == FailsToServe || b.State == TooOldToServe }
func (b SiteBalancer) isUntrusted() bool { return b.State == Serves && b.Served.IsUntrusted }

func (b SiteBalancer) hasExpired(now time.Time) bool {
	return !b.Expires.IsZero() && !now.Before(b.Expires)
}

// isOverdue is false for a foreign certificate, whose schedule is unknown.
func (b SiteBalancer) isOverdue(now time.Time) bool {
	return b.State != ServesForeign && b.Served.Overdue != 0 && now.Unix() > b.Served.Overdue
}

func (s *Site) addBalancers(v *snapshot.HTTPS, routes *snapshot.Routes) {
	takers := v.For(s.Wanted, routes)
	for _, r := range takers.Reports {
		b := s.atReporting(r)
		if b.State == Installing && v.KeepsNewer(r, s.Wanted.Key) {
			b.Reason = `it keeps a newer certificate; see "registry status"`
		}
		s.Balancers = append(s.Balancers, b)
	}
	for _, m := range takers.Older {
		s.Balancers = append(s.Balancers, s.atOlder(m, routes.ReportOf(m).Stopped, v.Account != ""))
	}
	for _, m := range takers.Silent {
		s.Balancers = append(s.Balancers, SiteBalancer{Balancer: nameOf(m), State: NotReported, Reason: "it does not report"})
	}
	slices.SortStableFunc(s.Balancers, func(a, b SiteBalancer) int { return cmp.Compare(a.Balancer.Full, b.Balancer.Full) })
}

func (s *Site) atReporting(r https.Report) SiteBalancer {
	served := r.ServedFor(s.Name)
	b := SiteBalancer{Balancer: r.BalancerName(), IsStopped: r.IsStopped, Served: served, Lines: r.Lines}
	if served.Expires != 0 {
		b.Expires = time.Unix(served.Expires, 0).UTC()
	}
	switch {
	case s.id != "" && served.ID == s.id:
		b.State = Serves
	case served.IsForeign:
		b.State = ServesForeign
		b.Reason = "its own configuration has a certificate for the name"
	case r.Error != "" || served.Fault != "":
		b.State = FailsToServe
		b.Reason = cmp.Or(r.Error, served.Fault)
	case s.id == "":
		b.State = NothingToServe
		b.Reason = "the registry has no certificate"
	default:
		b.State = Installing
		b.Reason = "it has not installed the certificate yet"
	}
	return b
}

func (s *Site) atOlder(m reports.Member, isStopped, hasScript bool) SiteBalancer {
	b := SiteBalancer{Balancer: nameOf(m), IsStopped: isStopped}
	switch c := s.Wanted.Certificate; {
	case c != nil && c.Key.Type == https.ScriptKey:
		b.State = ServesByScript
	case c == nil && hasScript:
		b.State = NothingToServe
		b.Reason = "the registry has no certificate"
	default:
		b.State = TooOldToServe
		b.Reason = "its lbsync is an older version"
	}
	return b
}

func nameOf(m reports.Member) reports.BalancerName { return reports.HeaderOf(m).BalancerName() }
