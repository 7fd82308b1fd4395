package page

import (
	"fmt"
	"net/url"
	"slices"
	"time"

	"rollcall/internal/base/text"
	"rollcall/internal/fleet/routehealth"
	"rollcall/lbsync/fleet"
)

// maxProblems is how many problems the page names. One fault often makes many.
const maxProblems = 12

// A summary is what stands above the tables: whether visitors get answers, and what is not as it should be.
type summary struct {
	Problems []problem
	More     int // problems that are not named

	balancers     map[string]bool
	known, served int // hosts
	evidence      evidence
	isBlind       bool            // whether nothing is known of some service, since a balancer is missing or the node is not ready
	texts         map[string]bool // of the problems
}

// An urgency says how a service is.
type urgency int

const (
	healthy urgency = iota
	degraded
	unavailable
)

// A problem is what is not as it should be, with the address of the place where one sees more.
type problem struct {
	fleet.Problem
	Link string
	// Absence is the key that says that a balancer is missing, or the prefix of missing hosts; empty for other problems.
	Absence string
}

func (s *summary) add(p problem) {
	if s.texts == nil {
		s.texts = map[string]bool{}
	}
	if !s.texts[p.Text] {
		s.Problems, s.texts[p.Text] = append(s.Problems, p), true
	}
}

func (s *summary) addService(of *service, routes routehealth.List, now time.Time) (u urgency) {
	if s.balancers == nil {
		s.balancers = map[string]bool{}
	}
	for _, r := range of.Reports {
		s.balancers[r.Name+"\x00"+r.Config+"\x00"+r.Member] = true
	}
	s.evidence.add(of)
	for _, h := range of.hosts {
		if of.Serving(h) > 0 {
			s.served++
		}
	}
	s.known += len(of.Entries)
	prefix := string(of.prefix)
	for _, found := range routes.Soften(prefix, of.Service, of.Problems(prefix, of.hosts, now)) {
		p := problem{Problem: found, Link: "ui?q=" + url.QueryEscape(prefix+"/") + "#" + idOf(prefix) + "c"}
		if p.Host != "" {
			p.Link = "ui/host?key=" + url.QueryEscape(prefix+"/"+p.Host)
		}
		if p.IsAbsence {
			p.Absence = prefix
		}
		if u = max(u, degraded); p.IsOutage {
			u = unavailable
		}
		s.add(p)
	}
	return u
}

// sort puts what visitors notice first, and leaves out what is too much.
func (s *summary) sort() {
	slices.SortStableFunc(s.Problems, func(a, b problem) int {
		switch {
		case a.IsOutage == b.IsOutage:
			return 0
		case a.IsOutage:
			return -1
		}
		return 1
	})
	if s.More = len(s.Problems) - maxProblems; s.More > 0 {
		s.Problems = s.Problems[:maxProblems]
	}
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
	case len(s.balancers) == 0 && s.known == 0:
		first = "No hosts are registered. "
	case len(s.balancers) == 0:
		first = text.Count(s.known, "host") + " registered. "
	}
	hosts := text.Count(s.served, "host")
	switch n := len(s.balancers); {
	case len(s.Problems) > 0:
		return first + text.Count(len(s.texts), "problem") + "."
	case n == 0:
		return first + "No load balancer is reporting."
	case n == 1:
		return first + "The only load balancer serves " + hosts + "."
	case n == 2:
		return first + "Both load balancers serve the same " + hosts + "."
	default:
		return first + fmt.Sprintf("All %d load balancers serve the same %s.", n, hosts)
	}
}
