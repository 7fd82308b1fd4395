package page

import (
	"fmt"
	"net/url"
	"slices"
	"strings"

	"rollcall/internal/base/text"
	"rollcall/internal/fleet/status"
)

// maxProblems is how many problems the page names. One fault often makes many.
const maxProblems = 12

// A summary is what stands above the tables: whether visitors get answers, and what is not as it should be.
type summary struct {
	Problems []problem
	More     int // problems that are not named

	balancers     int  // that report
	known, served int  // hosts
	isDivided     bool // whether some load balancer lacks a service of another
	evidence      evidence
	servesNothing bool
	hasExpired    bool // whether some certificate has: no counter sees the visitors who refuse it
	isBlind       bool // whether nothing is known of some service, since its load balancers do not tell or the node is not ready
}

// A problem is one with the address of the place where one sees more.
type problem struct {
	Text, Link string
	IsOutage   bool
	// Absence is the key that says that a balancer is missing, or the prefix of missing hosts; empty for other problems.
	Absence string
}

func newSummary(verdict *status.Status, names *strings.Replacer, isBlind bool) summary {
	s := summary{isBlind: isBlind, servesNothing: verdict.ServesNothing(), More: max(len(verdict.Problems)-maxProblems, 0)}
	for _, p := range verdict.Problems[:len(verdict.Problems)-s.More] {
		p.Text = names.Replace(p.Text)
		s.Problems = append(s.Problems, newProblem(p))
	}
	s.hasExpired = slices.ContainsFunc(verdict.Sites, func(site status.Site) bool { return site.State == status.SiteExpired })
	for _, b := range verdict.Balancers {
		if !b.Silent {
			s.balancers++
		}
	}
	for _, one := range verdict.Services {
		s.known += len(one.Of.Entries)
		s.isDivided = s.isDivided || one.Reporting > 0 && one.Reporting < s.balancers
		s.isBlind = s.isBlind || one.Reporting == 0 && (one.Balancers > 0 || s.balancers < len(verdict.Balancers))
		for i := range one.Of.Hosts {
			s.served += min(one.Of.Serving(one.Of.Hosts[i].Name), 1)
		}
		if !one.IsUnused {
			s.evidence.add(one.Of)
		}
	}
	return s
}

func newProblem(of status.Problem) problem {
	p, subject := problem{Text: of.Text, IsOutage: of.Severity == status.Outage, Link: "#nodes"}, url.QueryEscape(of.Subject)
	switch of.Kind {
	case status.OfSilentBalancer:
		p.Link, p.Absence = "ui/balancer?key="+subject, of.Subject
	case status.OfBalancer:
		p.Link = "#balancersc"
	case status.OfService:
		p.Link = "ui?q=" + subject + "%2F#" + idOf(of.Subject) + "c"
	case status.OfHost:
		p.Link = "ui/host?key=" + subject
	case status.OfMissingHost, status.OfLostHosts:
		p.Link, p.Absence = "ui/host?key="+subject, of.Service
	case status.OfRoute, status.OfSite:
		p.Link = "ui?q=" + subject + "#routesc"
	default:
	}
	return p
}

// IsOutage tells whether visitors of some service get no answers. Then the first problem is the page's first line.
func (s *summary) IsOutage() bool { return len(s.Problems) > 0 && s.Problems[0].IsOutage }

// Title is the page's first line, for the browser's tab.
func (s *summary) Title() string {
	if s.IsOutage() {
		return text.Printable(s.Problems[0].Text) + " - Rollcall"
	}
	return text.Printable(s.Sentence()) + " - Rollcall"
}

// Sentence is the page's first line when no outage is known. It says that visitors get answers only if balancers have counted some.
func (s *summary) Sentence() string {
	first := s.evidence.sentence() + " "
	switch {
	case s.isBlind:
		first = "Traffic status is unknown. "
	case s.hasExpired:
		first = "An HTTPS certificate has expired. "
	case s.servesNothing:
		first = "No route or rule leads to any service. "
	case s.balancers == 0 && s.known == 0:
		first = "No hosts are registered. "
	case s.balancers == 0:
		first = text.Count(s.known, "host") + " registered. "
	}
	hosts := text.Count(s.served, "host")
	switch n := s.balancers; {
	case len(s.Problems) > 0:
		return first + text.Count(len(s.Problems)+s.More, "problem") + "."
	case n == 0:
		return first + "No load balancer is reporting."
	case n == 1:
		return first + "The only load balancer serves " + hosts + "."
	case s.isDivided:
		return first + fmt.Sprintf("%d load balancers serve %s.", n, hosts)
	case n == 2:
		return first + "Both load balancers serve the same " + hosts + "."
	default:
		return first + fmt.Sprintf("All %d load balancers serve the same %s.", n, hosts)
	}
}
