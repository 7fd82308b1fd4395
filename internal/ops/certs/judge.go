package certs

import (
	"cmp"
	"slices"

	"rollcall/internal/fleet/status"
	"rollcall/internal/fleet/wait"
	"rollcall/internal/model/https"
	"rollcall/internal/model/reports"
)

// A goal is what a wait wants for one name. By default, all load balancers serve a valid certificate.
type goal struct {
	name https.Name
	// needsIssued is true if the CA must have issued one, even if an upload hides it. Its ID must differ from replaces.
	needsIssued bool
	replaces    string
	// upload is the ID of the certificate to serve.
	upload string
	// isRemoval is true if no certificate is fine, too.
	isRemoval bool
}

// A finding is one fact about a goal.
type finding struct {
	outcome wait.Outcome
	text    string
}

// warning is for a load balancer whose visitors the change does not reach as asked, for a reason that is no fault. The wait passes it over.
const warning = wait.Unrelated

func (v view) judge(g goal) []finding {
	s := v.visited(g.name)
	switch {
	case g.isRemoval && !v.isValid(s.Wanted.Certificate):
		return v.judgeRemoval(g.name)
	case g.upload != "" && g.upload != idOf(s.Wanted.Certificate):
		return []finding{{wait.Refused, "somebody else has replaced or removed the upload, or a node failed before replicating it"}}
	case s.State == status.SiteForeign && g.upload == "" && g.replaces == "":
	case !v.isValid(s.Wanted.Certificate), g.needsIssued && (!v.hasIssued(g.name) || idOf(v.Issued[g.name].Certificate) == g.replaces):
		return v.judgeOrder(v.site(g.name))
	case len(s.Balancers) == 0:
		return []finding{v.withoutBalancers()}
	}
	var findings []finding
	for _, b := range s.Balancers {
		findings = append(findings, v.judgeBalancer(g, s, b))
	}
	return findings
}

// judgeOrder is for a site that lacks its certificate. Only a refusal of the latest request is final: the nodes retry the rest.
func (v view) judgeOrder(s status.Site) (findings []finding) {
	if !s.Wanted.IsManaged {
		return []finding{{wait.Refused, "no certificate is ordered: " + v.whyUnmanaged(s.Wanted)}}
	}
	order := v.Orders[s.Name]
	latest, isRequested := v.Requests[s.Name]
	isAnswer := !order.Ended.IsZero() && (!isRequested || order.Request == latest.ID)
	first := finding{wait.Pending, "the CA has not issued the certificate yet"}
	if isAnswer && order.IsRefused && s.Error == order.Error {
		first = finding{wait.Refused, "the order of its certificate has failed"}
	}
	findings = append(findings, first)
	if order.Started.IsZero() {
		findings = append(findings, finding{wait.Pending, "no node has begun an order; if that lasts, check the nodes' versions and logs"})
	}
	for _, line := range orderFailure(s) {
		findings = append(findings, finding{first.outcome, line})
	}
	for _, b := range s.Balancers {
		if b.State == status.FailsToServe || b.State == status.NotReported {
			findings = append(findings, finding{first.outcome, b.Balancer.String() + ": " + reasonOf(b)})
		}
	}
	return findings
}

// withoutBalancers is no failure if all are exempt, or while rollcall-https sets them up one by one.
func (v view) withoutBalancers() finding {
	if len(v.Reports) > 0 || !v.IsOptedIn() {
		return finding{warning, `no load balancer serves it by HTTPS; see "registry https ls"`}
	}
	return finding{wait.Pending, noReports}
}

func reasonOf(b status.SiteBalancer) string {
	if len(b.Lines) > 0 {
		return b.Reason + seeLines
	}
	return b.Reason
}

func (v view) judgeBalancer(g goal, s status.Site, b status.SiteBalancer) finding {
	f := finding{wait.Pending, reasonOf(b)}
	switch {
	case b.State == status.NotReported:
		f = finding{wait.Unknown, v.silence(b.Balancer)}
	case b.State == status.Serves:
		f = judgeServing(s, b)
	case b.State == status.ServesByScript:
		f = finding{warning, usesScript}
	case b.State == status.TooOldToServe:
		f = finding{wait.Refused, isOlder}
	case b.State == status.ServesForeign && g.upload == "" && s.State != status.SiteExpired:
		f = finding{warning, b.Reason + ", and visitors get that one"}
	case b.State == status.ServesForeign:
		f = finding{wait.Refused, b.Reason + "; remove that one"}
	case b.State == status.FailsToServe && len(b.Lines) > 0:
		f.outcome = wait.Refused
	}
	f.text = b.Balancer.String() + ": " + f.text
	return f
}

func (v view) silence(balancer reports.BalancerName) string {
	for _, m := range v.Silent {
		if answer := wait.Silent(m); answer.Name == balancer {
			return answer.Text
		}
	}
	return ""
}

// judgeServing is about the redirect of a load balancer that serves the certificate.
func judgeServing(s status.Site, b status.SiteBalancer) finding {
	wantsRedirect := s.Wanted.Mode == https.On && s.Wanted.IsExpected
	holdsBack := func(other status.SiteBalancer) bool {
		return other.Served.IsUntrusted || other.State != status.Serves && other.State != status.ServesForeign
	}
	switch {
	case b.IsStopped:
		return finding{wait.Met, "is stopped; it serves HTTPS when it starts"}
	case b.Served.IsUntrusted:
		return finding{warning, "serves HTTPS, but " + isUntrusted}
	case b.Served.Redirects && wantsRedirect:
		return finding{wait.Met, "serves HTTPS, and redirects plain HTTP"}
	case b.Served.Redirects:
		return finding{wait.Pending, "still redirects plain HTTP"}
	case !wantsRedirect:
		return finding{wait.Met, "serves HTTPS"}
	case s.Wanted.IsHeldBack:
		return finding{warning, "serves HTTPS, but " + awaitsChain}
	case len(b.Lines) > 0:
		return finding{warning, "serves HTTPS, but does not redirect plain HTTP" + seeLines}
	case !s.Wanted.Redirects && slices.ContainsFunc(s.Balancers, holdsBack):
		return finding{wait.Met, "serves HTTPS; the redirect awaits the other load balancers"}
	}
	return finding{wait.Pending, "serves HTTPS, but does not redirect plain HTTP yet"}
}

// judgeRemoval reads the reports themselves, because the name may be no site any more.
func (v view) judgeRemoval(name https.Name) (findings []finding) {
	expired := idOf(v.site(name).Wanted.Certificate)
	for _, r := range v.Reports {
		switch served := r.Sites[name]; {
		case r.IsExempt:
		case served.IsForeign:
			findings = append(findings, finding{warning, r.Balancer() + ": its own configuration has a certificate for the name"})
		case served.ID == "" || served.ID == expired:
			findings = append(findings, finding{wait.Met, r.Balancer() + ": has removed the certificate"})
		default:
			reason := cmp.Or(served.Fault, r.Error, "still serves the certificate")
			findings = append(findings, finding{wait.Pending, r.Balancer() + ": " + reason})
		}
	}
	for _, b := range v.balancers() {
		if b.isSilent {
			findings = append(findings, finding{wait.Unknown, b.Name.String() + ": " + b.Error})
		} else if b.usesScript {
			findings = append(findings, finding{warning, b.Name.String() + ": " + b.Error})
		}
	}
	return findings
}
