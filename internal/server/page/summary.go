package page

import (
	"fmt"
	"slices"

	"rollcall/internal/base/text"
	"rollcall/internal/fleet/status"
	"rollcall/internal/model/hoststate"
)

// A summary is the top of the page: whether all is well, with the figures of all services.
type summary struct {
	health   status.Health
	problems string   // how many; empty for none
	worst    string   // the headline of the worst one
	failing  []string // the routes with an outage, or else the services

	balancers       int  // that report
	running, absent int  // load balancers; the absent ones are stopped or silent
	known, served   int  // hosts
	isDivided       bool // whether some load balancer lacks a service of another
	evidence        evidence
	servesNothing   bool
	hasExpired      bool // whether some certificate has: no counter sees the visitors who refuse it
	isBlind         bool // whether nothing is known of some service, since its load balancers do not tell or the node is not ready

	traffic hoststate.Traffic
	hosts   status.HostCount // of the services that are in use
	drained int              // of those
}

func newSummary(l *look, incidents []status.Incident, isBlind bool) summary {
	verdict := l.status
	s := summary{health: verdict.Health, isBlind: isBlind, servesNothing: verdict.ServesNothing(), failing: failingNames(verdict)}
	s.problems = status.CountIncidents(incidents)
	if len(incidents) > 0 {
		s.worst = incidents[0].Headline()
	}
	s.hasExpired = slices.ContainsFunc(verdict.Sites, func(site status.Site) bool { return site.State == status.SiteExpired })
	for _, b := range verdict.Balancers {
		if !b.Silent {
			s.balancers++
		}
		switch b.State {
		case status.BalancerReporting:
			s.running++
		case status.BalancerStopped, status.BalancerSilent:
			s.absent++
		}
	}
	for _, one := range l.services {
		s.add(one, len(verdict.Balancers))
	}
	return s
}

func (s *summary) add(one *service, allBalancers int) {
	s.known += len(one.Of.Entries)
	s.isDivided = s.isDivided || one.Reporting > 0 && one.Reporting < s.balancers
	s.isBlind = s.isBlind || one.Reporting == 0 && (one.Balancers > 0 || s.balancers < allBalancers)
	for i := range one.Of.Hosts {
		s.served += min(one.Of.Serving(one.Of.Hosts[i].Name), 1)
	}
	if one.IsUnused {
		return
	}
	s.evidence.add(one.Of)
	for b := range one.Of.Reporting {
		s.traffic.Add(b)
	}
	if one.Reporting > 0 {
		s.hosts.Healthy += one.hosts.Healthy
		s.hosts.All += one.hosts.All
		s.drained += one.Hosts[hoststate.WordDrain]
	}
}

// failingNames returns the names of the routes with an outage, or else those of the services.
func failingNames(verdict *status.Status) (names []string) {
	for i := range verdict.Routes {
		if verdict.Routes[i].Health == status.Outage {
			names = append(names, string(verdict.Routes[i].Name))
		}
	}
	if names != nil {
		return names
	}
	for _, one := range verdict.Services {
		if one.Health == status.Outage {
			names = append(names, one.Of.Label())
		}
	}
	return names
}

// A verdict is the page's first line.
type verdict struct {
	Tone                  tone
	Word, Sentence, Title string
}

// verdict is green only while load balancers are known to serve hosts.
func (s *summary) verdict() verdict {
	v := verdict{Tone: tones[s.health], Sentence: s.sentence()}
	if s.drained > 0 {
		v.Sentence += " " + text.Count(s.drained, "host") + " drained."
	}
	switch {
	case s.health == status.Outage:
		v.Word = "Outage"
	case s.health == status.Unknown || s.isBlind:
		v.Word = "Unknown"
		v.Tone = toneUnknown
	case s.health == status.Degraded:
		v.Word = "Degraded"
	case s.served == 0 || s.servesNothing:
		v.Word = "No problems"
		v.Tone = toneIdle
	default:
		v.Word = "All is well"
	}
	detail := v.Sentence
	if !s.health.IsWell() {
		detail = s.worst
	}
	v.Title = text.Printable(v.Word + ": " + detail + " - Rollcall")
	return v
}

// sentence says that visitors get answers only if load balancers have counted some.
func (s *summary) sentence() string {
	where := ""
	if s.absent > 0 {
		where = fmt.Sprintf(" at %d of %d load balancers", s.running, s.running+s.absent)
	}
	first := s.evidence.sentence(where) + " "
	switch {
	case s.health == status.Outage && s.failing != nil:
		first = "Requests to " + status.Some(s.failing) + " fail. "
	case s.health == status.Outage:
		first = "Requests fail. "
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
	case s.problems != "":
		return first + s.problems + "."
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

// figures are the last minute's requests and errors, and the count of healthy hosts. A field is empty if it is unknown.
type figures struct {
	Rate, Errors, Hosts string
	HasErrors, IsPart   bool
}

func newFigures(counted hoststate.Traffic) figures {
	return figures{Rate: counted.Rate(), Errors: counted.ErrorShare(), HasErrors: counted.HasErrors()}
}

func (s *summary) block() block {
	all := newFigures(s.traffic)
	all.IsPart = s.evidence.counted && (s.evidence.uncounted || s.isBlind || s.absent > 0)
	if s.evidence.services > 0 || s.hosts.All > 0 {
		all.Hosts = s.hosts.String()
	}
	parts := []element{newElement("verdict", "summary", s.verdict()), newElement("figures", "figures", all)}
	return block{id: "top", class: "top", parts: parts}
}
