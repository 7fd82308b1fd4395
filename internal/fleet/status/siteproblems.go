package status

import (
	"cmp"
	"fmt"
	"path"
	"slices"
	"strings"
	"time"

	"rollcall/internal/base/text"
	"rollcall/internal/model/https"
)

const actionLbsyncLog = `Run "registry https ls", and "journalctl -u rollcall-lbsync" on the load balancer.`

const hasSuccessor = "another certificate is ready, and takes over before then"

// reasonPrefix is how much of a load balancer's reason identifies the cause. The rest names files, and is cut short among many faults.
const reasonPrefix = 40

// A siteFault is one name's part of a problem.
type siteFault struct {
	severity Health
	// what is a format for the names. The detail follows it.
	what, detail, action string
	advice               string // see [Problem.Advice]
	// cause is equal among the names that one remedy helps, apart from the name itself.
	cause string
	// balancers are empty for a fault in the registry.
	balancers []string
	site      *Site
}

// siteFindings collect the faults of sites by cause.
type siteFindings struct {
	now    time.Time
	isDown map[string]bool
	faults groups[[3]string, siteFault]
	health map[https.Name]Health
}

func (f *siteFindings) addSite(s *Site, hasVisitors bool) {
	if s.State == SiteForeign || s.State == SiteValid && s.Error == "" && !s.lacksRedirect() {
		return
	}
	for _, fault := range f.faultsOf(s) {
		if fault.severity == Outage && !hasVisitors {
			fault.severity = Degraded
		}
		fault.site = s
		f.faults.add([3]string{fault.what, strings.ReplaceAll(fault.cause, string(s.Name), ""), strings.Join(fault.balancers, ",")}, fault)
		f.health[s.Name] = f.health[s.Name].orWorse(fault.severity)
	}
}

func (f *siteFindings) faultsOf(s *Site) (all []siteFault) {
	own := s.registryFault(f.now)
	if own.what != "" {
		all = append(all, own)
	}
	if own.severity == Outage { // No load balancer can do better.
		return all
	}
	for _, b := range s.Balancers {
		fault := s.balancerFault(b, f.now)
		if fault.what == "" || !b.runs() || f.isDown[b.Balancer.Full] {
			continue
		}
		i := slices.IndexFunc(all, func(other siteFault) bool { return other.what == fault.what && other.cause == fault.cause })
		if i < 0 {
			i = len(all)
			all = append(all, fault)
		}
		all[i].balancers = append(all[i].balancers, b.Balancer.String())
	}
	return all
}

// registryFault returns what is wrong with the registry's certificate; zero for nothing.
func (s *Site) registryFault(now time.Time) siteFault {
	c := s.Wanted.Certificate
	action := s.renewalAction()
	storedName := path.Base(cmp.Or(s.Wanted.Key, string(s.Name))) // An upload is known by its first name.
	fault := siteFault{
		severity: Degraded, detail: withCause(s.Error, s.Cause), cause: cmp.Or(s.Cause, s.Error, action),
		action: fmt.Sprintf(action, text.ShellWord(storedName)),
	}
	switch {
	case s.State == SiteFailed:
		fault.what = "Failed to get an HTTPS certificate for %s"
		fault.action += ` If the name needs none, repeat its "registry route set" with --https off.`
		if s.Wanted.IsManaged && s.Cause != "" {
			const advice = `Fix that cause, then run "registry https renew %s --wait 1m". To serve only HTTP, set the route with --https off.`
			fault.advice = fmt.Sprintf(advice, text.ShellWord(storedName))
		}
	case c == nil:
	case s.State == SiteExpired && c.Validity().HasEnded(now):
		fault.severity = Outage
		fault.what = "The HTTPS certificate for %s has expired"
		fault.detail = clauses(earlyEnd(c), fault.detail)
	case s.isRevoked:
		fault.what = "The CA has revoked the HTTPS certificate for %s, or is about to"
	case now.After(c.Validity().OverdueAt()):
		fault.what = "The HTTPS certificate for %s is overdue for renewal"
		fault.detail = clauses("it is valid until "+c.Validity().End.UTC().Format(time.RFC3339), earlyEnd(c), fault.detail)
		if s.Wanted.HasSuccessor {
			fault.detail += "; " + hasSuccessor
			fault.cause += hasSuccessor
		}
	case len(s.where(SiteBalancer.isUntrusted)) > 0:
		fault.what = "The HTTPS certificate for %s is from an untrusted CA"
		fault.detail = cmp.Or(fault.detail, s.Issuer)
		fault.action = `Leave a staging CA with "registry https enable EMAIL --ca URL". Add a private CA to the load balancers' trust store.`
	case s.Error != "":
		fault.severity = notice
		fault.what = "Failed to renew the HTTPS certificate for %s, which is still valid"
	case s.lacksRedirect():
		fault.severity = notice
		fault.what = "Plain HTTP is not redirected for %s"
		fault.detail = "the uploaded certificate is self-signed, or lacks its intermediate"
		fault.action = `Upload a complete chain from a CA. If visitors accept this one, repeat "registry https set" with --force.`
	}
	return fault
}

// lacksRedirect reports whether only a suspect upload keeps the name from being redirected.
func (s *Site) lacksRedirect() bool { return s.Wanted.IsHeldBack && s.Wanted.Mode == https.On }

// earlyEnd explains an end that the leaf does not show. It is empty for any other.
func earlyEnd(c *https.Certificate) string {
	if c.Validity().End.Equal(c.Leaf().NotAfter) {
		return ""
	}
	return "an intermediate certificate of its chain ends first"
}

// clauses joins the texts that are not empty.
func clauses(texts ...string) string {
	return strings.Join(slices.DeleteFunc(texts, func(clause string) bool { return clause == "" }), "; ")
}

// withCause returns a sentence followed by its likely cause, if that is known.
func withCause(sentence, cause string) string {
	if cause == "" {
		return sentence
	}
	return strings.TrimSuffix(sentence, ".") + ". Likely cause: " + cause
}

// renewalAction returns a format for the certificate's name.
func (s *Site) renewalAction() string {
	c := s.Wanted.Certificate
	switch {
	case c != nil && c.IsUploaded:
		return `Upload a new one with "registry https set CHAIN KEY". If it is no longer needed, run "registry https rm %s".`
	case !s.Wanted.IsManaged:
		return `The nodes do not renew it. Run "registry https add %s", or upload one with "registry https set CHAIN KEY".`
	case s.Error != "":
		return `Unless the cause lies with the CA, fix it and run "registry https renew %s --wait 1m".`
	}
	return `Run "registry https renew %s --wait 1m", which prints the cause if it fails.`
}

// balancerFault returns what is wrong at one load balancer; zero for nothing.
func (s *Site) balancerFault(b SiteBalancer, now time.Time) siteFault {
	c := s.Wanted.Certificate
	cause := strings.ReplaceAll(b.Reason, string(s.Name), "")
	cause = cause[:min(len(cause), reasonPrefix)]
	fault := siteFault{severity: Degraded, detail: b.Reason, cause: cause, action: balancerAction(b)}
	switch {
	case b.hasExpired(now):
		fault.severity = Outage
		fault.what = "Visitors of %s get an expired HTTPS certificate"
	case b.State == FailsToServe && b.Served.ID == "" && s.sendsToHTTPS():
		fault.severity = Outage
		fault.what = "HTTPS requests to %s fail"
	case b.cannotServe():
		fault.what = "The HTTPS certificate for %s cannot be installed"
	case b.isOverdue(now) && (c == nil || !now.After(c.Validity().OverdueAt())):
		fault.what = "Visitors of %s get an HTTPS certificate that expires soon"
	}
	return fault
}

// sendsToHTTPS reports whether visitors are redirected, or were: browsers remember that.
func (s *Site) sendsToHTTPS() bool {
	redirects := func(b SiteBalancer) bool { return b.Served.Redirects }
	return slices.ContainsFunc(s.Balancers, redirects) || s.Wanted.Redirects && !slices.ContainsFunc(s.Balancers, SiteBalancer.isUntrusted)
}

func balancerAction(b SiteBalancer) string {
	switch {
	case b.State == TooOldToServe:
		return "Upgrade Rollcall there. See docs/upgrade.md."
	case b.State == ServesForeign:
		return "Renew that certificate, or remove it from the load balancer's configuration."
	case len(b.Lines) > 0:
		return `Add the lines that "registry https ls" prints. If the load balancer needs no HTTPS, set "https: false" in its lbsync.yaml.`
	}
	return actionLbsyncLog
}

// mentions reports whether some fault is at a load balancer.
func (f *siteFindings) mentions(balancer string) bool {
	for _, faults := range f.faults.all {
		if slices.Contains(faults[0].balancers, balancer) {
			return true
		}
	}
	return false
}

// problems returns one for each cause, with the detail and the action of its most urgent name.
func (f *siteFindings) problems() (all []Problem) {
	for _, faults := range f.faults.all {
		slices.SortStableFunc(faults, func(a, b siteFault) int {
			return cmp.Or(b.severity.Rank()-a.severity.Rank(), a.site.Expires.Compare(b.site.Expires))
		})
		var names []https.Name
		for _, fault := range faults {
			names = append(names, fault.site.Name)
		}
		first := faults[0]
		p := Problem{Severity: first.severity, Kind: OfSite, Text: fmt.Sprintf(first.what, Some(names)), Action: first.action}
		p.advice = first.advice
		if len(first.balancers) > 0 {
			p.Text += " on " + Some(first.balancers)
		}
		if first.site.Error != "" && first.balancers == nil {
			p.brief = withCause(p.Text, first.site.Cause)
		}
		if first.detail != "" {
			p.Text += ": " + first.detail
		}
		if len(names) == 1 && len(first.site.Wanted.Routes) > 0 {
			p.Subject = string(names[0])
		}
		all = append(all, p)
	}
	return all
}
