package issuer

import (
	"cmp"
	"slices"
	"time"

	"rollcall/internal/fleet/snapshot"
	"rollcall/internal/model/https"
)

// scriptSyncTime is how long a load balancer with rollcall-https needs to install a certificate.
const scriptSyncTime = 70 * time.Second

// A gate says whether the load balancers answer a name's challenge, and why one does not.
type gate struct {
	state gateState
	why   string
}

type gateState int

const (
	open gateState = iota
	// partlyOpen means that some load balancers may answer. The order waits a few seconds for the others.
	partlyOpen
	closed
)

// takers returns the load balancers that should serve a site. Before the opt-in, rollcall-https sets them up one by one.
func (v *view) takers(site https.Site) snapshot.HTTPS {
	takers := v.For(site, v.routes)
	if !v.IsOptedIn() {
		isNotSetUp := func(r https.Report) bool { return len(r.Lines) > 0 && r.ServedFor(site.Name).ID == "" }
		takers.Reports = slices.DeleteFunc(takers.Reports, isNotSetUp)
	}
	return takers
}

// isUsable reports whether visitors get a certificate that is trusted and has not expired.
func (v *view) isUsable(s https.Served) bool {
	return s.ID != "" && !s.IsUntrusted && v.now.Unix() < s.Expires
}

func (v *view) gateOf(site https.Site) gate {
	takers := v.takers(site)
	var why string
	var answering, mistaken int
	for _, r := range takers.Reports {
		switch {
		case r.IsStopped:
			why = "load balancer " + r.Balancer() + " is stopped; start it"
		case r.Thumbprint == v.thumbprint && r.Sites[site.Name].Answers:
			answering++
		case r.Thumbprint != "" && r.Thumbprint != v.thumbprint:
			mistaken++
			why = "load balancer " + r.Balancer() + ` answers challenges for another ACME account; see "registry https ls"`
		case len(r.Lines) > 0:
			why = "load balancer " + r.Balancer() + ` lacks the lines for HTTPS; "registry https ls" prints them`
		default:
			why = "load balancer " + r.Balancer() + " does not answer the name's challenges: " + cmp.Or(r.Error, "see the log of its lbsync")
		}
	}
	if len(takers.Silent) > 0 {
		why = cmp.Or(why, "load balancer "+takers.Silent[0].Label()+" does not report; check its lbsync")
	}
	hasScript := v.account.Token != "" // Its lines answer for all names, without a report.
	mayAnswer := (hasScript || v.Issued[site.Name].Certificate != nil) && (mistaken == 0 || mistaken < len(takers.Reports)+len(takers.Older))
	g := gate{closed, why}
	switch {
	case why == "" && (answering > 0 || hasScript):
		g.state = open
	case answering > 0 || mayAnswer:
		g.state = partlyOpen
	}
	if len(takers.Older) > 0 && !hasScript {
		g.why = cmp.Or(g.why, "load balancer "+takers.Older[0].Label()+" runs an older version; upgrade it")
	}
	if len(takers.Reports) == 0 && !hasScript {
		g.why = cmp.Or(g.why, `no load balancer serves the name by HTTPS; add one with "registry join"`)
	}
	return g
}

// exemption returns why a site gets no certificate from the CA.
func (v *view) exemption(site https.Site) string {
	if !site.IsManaged {
		return "the nodes do not order certificates for this name"
	}
	takers := v.takers(site)
	needsOurs := func(r https.Report) bool {
		s := r.ServedFor(site.Name)
		return !s.IsForeign || !v.isUsable(s)
	}
	if site.IsAdded || len(takers.Reports) == 0 || slices.ContainsFunc(takers.Reports, needsOurs) {
		return ""
	}
	return "all load balancers serve a certificate from their own configuration"
}

// isServedByAll reports whether visitors can be redirected to a site that has had a valid certificate for some time.
func (v *view) isServedByAll(site https.Site, age time.Duration) bool {
	takers := v.takers(site)
	lacks := func(r https.Report) bool { return !v.isUsable(r.ServedFor(site.Name)) }
	switch {
	case len(takers.Silent) > 0 || slices.ContainsFunc(takers.Reports, lacks):
		return false
	case len(takers.Older) > 0:
		return site.Certificate.Key.Type == https.ScriptKey && age >= scriptSyncTime
	}
	return len(takers.Reports) > 0
}

// isServedByAny reports whether a load balancer serves a valid certificate of ours for a name, and trusts it.
func (v *view) isServedByAny(name https.Name) bool {
	return slices.ContainsFunc(v.Reports, func(r https.Report) bool {
		s := r.ServedFor(name)
		return v.isUsable(s) && !s.IsForeign
	})
}

// needsScriptKeys reports whether machines with rollcall-https may have to decrypt new keys.
func (v *view) needsScriptKeys() bool {
	return v.account.Token != "" && (!v.IsEnabled || slices.ContainsFunc(v.routes.Members, snapshot.PredatesHTTPS))
}
