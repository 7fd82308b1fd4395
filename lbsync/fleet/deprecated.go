// Package fleet puts together what a registry has about the hosts of a service. It remains for programs that were written against it; new
// ones should read the JSON of "registry hosts" and "registry status".
package fleet

import (
	"maps"
	"slices"
	"strings"
	"time"

	"rollcall/internal/fleet/snapshot"
	"rollcall/internal/fleet/status"
	"rollcall/internal/model/dirs"
	"rollcall/internal/model/hoststate"
	"rollcall/internal/model/pool"
	"rollcall/internal/model/reports"
	"rollcall/internal/model/traffic"
)

const (
	RivalInterval = hoststate.RivalInterval

	StateRejected, StateHeld, StateGone, StateMissing = hoststate.WordRejected, hoststate.WordHeld, hoststate.WordGone, hoststate.WordMissing
)

func RivalIn(value string) string { return hoststate.RivalIn(value) }

func ParseValue(value string) (s pool.Server, addr string, err error) {
	return hoststate.ParseAddress(value)
}

type Entry struct {
	Value string
	Left  time.Duration
	Since time.Time
	Rival string
}

type Host struct {
	Key, Machine, Addr, State, Traffic string
	Since                              time.Time
	Weight                             int
	Zone                               string
	Left                               time.Duration
	Balancers, Note                    string
	Fails, IsSilent, IsDrained         bool
}

func (h *Host) Word() string { return h.summary().Word() }

func (h *Host) summary() *hoststate.Summary {
	s := &hoststate.Summary{
		Name: h.Key, Machine: h.Machine, Addr: h.Addr, State: h.State, Traffic: hoststate.State(h.Traffic), Since: h.Since, Note: h.Note,
		Fails: h.Fails, IsSilent: h.IsSilent, IsDrained: h.IsDrained,
	}
	if help := pool.Reason(h.Note).Help(); help != "" {
		s.Note = help
	}
	return s
}

type Problem struct {
	Text      string
	IsOutage  bool
	Host      string
	IsAbsence bool
}

type Report struct {
	reports.Report
	Traffic traffic.Service

	balancer hoststate.Balancer
}

func NewReport(r reports.Report) Report { return Report{Report: r, balancer: hoststate.NewBalancer(r)} }

func (r Report) IsCounted() bool { return !r.Stopped && r.Traffic.Verdict != "" }

type Traffic struct {
	IsCounted bool
	Check     string

	sum hoststate.Traffic
}

func (t Traffic) Rate() string       { return t.sum.Rate() }
func (t Traffic) ErrorShare() string { return t.sum.ErrorShare() }

type Service struct {
	Entries           map[string]Entry
	Drained, Machines map[string]string
	Expired           map[string]Entry
	Reports           []Report

	silent []hoststate.Balancer
}

func NewService() Service {
	return Service{Entries: map[string]Entry{}, Drained: map[string]string{}, Machines: map[string]string{}, Expired: map[string]Entry{}}
}

func (s Service) AddMark(prefix, key, value string) {
	drained := strings.TrimPrefix(key, dirs.Drains)
	if name, ok := strings.CutPrefix(drained, strings.TrimSuffix(prefix, "/")+"/"); ok {
		s.Drained[name] = value
	}
	if id := drained[1:]; !strings.Contains(id, "/") {
		s.Machines[id] = value
	}
}

func (s *Service) AddBalancer(b hoststate.Balancer) {
	if b.Reports() {
		s.Reports = append(s.Reports, Report{Report: b.Report, balancer: b})
	} else {
		s.silent = append(s.silent, b)
	}
}

// balancers returns the service without its hosts. The prefix stands for any.
func (s Service) balancers() *snapshot.Service {
	one := &snapshot.Service{Prefix: "/service"}
	for _, r := range s.Reports {
		r.balancer.Report, r.balancer.Traffic = r.Report, r.Traffic
		one.Balancers = append(one.Balancers, r.balancer)
	}
	one.Balancers = append(one.Balancers, s.silent...)
	return one
}

func (s Service) whole(prefix string, hosts []Host) *snapshot.Service {
	one := s.balancers()
	one.Prefix, one.Entries, one.Missing, one.Marks = prefix, map[string]hoststate.Entry{}, map[string]hoststate.Missing{}, hoststate.Marks{}
	for name, e := range s.Entries {
		one.Entries[name] = hoststate.Entry{Value: e.Value, Left: e.Left, Since: e.Since, Rival: e.Rival}
	}
	for name, e := range s.Expired {
		one.Missing[name] = hoststate.Missing{Value: e.Value, Since: e.Since}
	}
	for id, value := range s.Machines {
		one.Marks["/"+id] = value
	}
	for name, value := range s.Drained {
		one.Marks[one.Key(name)] = value
	}
	for _, h := range hosts {
		one.Hosts = append(one.Hosts, *h.summary())
	}
	one.Drained = slices.Collect(maps.Keys(s.Drained))
	return one
}

func (s Service) Hosts(now time.Time) []Host {
	all := []Host{}
	for _, h := range s.whole("/service", nil).Summarize(now) {
		if h.Rejection != "" && !h.IsDrained {
			h.Note = string(h.Rejection)
		}
		all = append(all, Host{
			h.Name, h.Machine, h.Addr, h.State, string(h.Traffic), h.Since, h.Weight, h.Zone, h.Left, h.ServedBy, h.Note, h.Fails, h.IsSilent, h.IsDrained,
		})
	}
	return all
}

func (s Service) Problems(prefix string, hosts []Host, now time.Time) (all []Problem) {
	one := s.whole(prefix, hosts)
	for _, p := range status.Problems(one, now) {
		host, isHost := one.Name(p.Subject)
		if !isHost {
			host = ""
		}
		all = append(all, Problem{p.Text, p.Severity == status.Outage, host, p.Kind == status.OfMissingHost})
	}
	return all
}

func (s Service) Differences(prefix string, hosts []Host, now time.Time) (texts []string) {
	for _, p := range status.Differences(s.whole(prefix, hosts), now) {
		texts = append(texts, p.Text)
	}
	return texts
}

func (s Service) IsFree(h Host) bool {
	return len(s.Reports) > 0 && s.whole("/service", nil).IsReleased(h.Key, time.Now())
}

func (s Service) Serving(h Host) int { return s.balancers().Serving(h.Key) }

func (s Service) IsFollowed(h Host, now time.Time) bool {
	return status.IsFollowed(s.balancers(), h.summary(), now)
}

func (s Service) Fault(h Host, now time.Time) string {
	return status.Fault(s.balancers(), h.summary(), now)
}

func (s Service) CountVerdicts(verdicts ...traffic.Verdict) int {
	return s.balancers().CountVerdicts(verdicts...)
}

func (s Service) Traffic() Traffic {
	sum := s.balancers().Traffic()
	return Traffic{IsCounted: sum.IsCounted, sum: sum}
}

func (s Service) TrafficOf(h Host) Traffic {
	one := s.balancers()
	sum := one.TrafficOf(h.summary())
	return Traffic{sum.IsCounted, one.FailedCheckOf(h.summary()), sum}
}
