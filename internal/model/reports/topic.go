package reports

import (
	"fmt"
	"hash/crc32"
	"slices"

	"rollcall/internal/model/dirs"
)

// A Topic is a kind of configuration that operators store in the registry, and that each load balancer applies and reports on.
// CONTRIBUTING.md lists what a new one has to supply.
type Topic struct {
	// Keys is the directory that operators write.
	Keys string
	// reports is the directory of its reports, below their root.
	reports string
	// flag returns the field by which a member says that it takes the topic.
	flag func(*Member) *bool
}

// The topics.
var (
	Routes   = &Topic{dirs.Routes, dirs.RouteReports, func(m *Member) *bool { return &m.Routes }}
	Settings = &Topic{dirs.Settings, dirs.SettingsReports, func(m *Member) *bool { return &m.Settings }}
	HTTPS    = &Topic{dirs.HTTPS, dirs.HTTPSReports, func(m *Member) *bool { return &m.HTTPS }}

	// Topics lists all of them. Access rules, placeholders and the removal of a load balancer follow this list.
	Topics = []*Topic{Routes, Settings, HTTPS}
)

// Dir returns the directory of the topic's reports.
func (t *Topic) Dir(root string) string { return root + t.reports }

// Key returns where a load balancer writes its report. It has the shape that access rules allow a load balancer.
func (t *Topic) Key(root string, h Header) string {
	return fmt.Sprintf("%s/%s.%08x", t.Dir(root), h.Name, crc32.ChecksumIEEE([]byte(h.Config+"\x00"+h.Member)))
}

// IsTakenBy reports whether waits for the topic need an answer from a member.
func (t *Topic) IsTakenBy(m Member) bool { return *t.flag(&m) && !m.Ended }

// WithAllTopics returns a member for a load balancer whose lbsync cannot say which topics it takes.
func WithAllTopics(m Member) Member {
	for _, t := range Topics {
		*t.flag(&m) = true
	}
	return m
}

// KindFeed is the kind in the reports of an lbsync's feeds. It cannot see what their readers do.
const KindFeed = "feed"

// A Header begins the report on any topic, and names the load balancer. It has no field "v", so readers of host reports skip it.
type Header struct {
	Name   string `json:"name"`
	Kind   string `json:"kind"`
	Config string `json:"config,omitempty"`
	// Member is the load balancer's ID; empty until it is enrolled.
	Member string `json:"member,omitempty"`

	isAlone bool // see [Machines]
}

// A TopicReport is a report that embeds a [Header].
type TopicReport interface{ Head() Header }

// HeaderOf returns the header of a member's reports, without their kind.
func HeaderOf(m Member) Header {
	return Header{Name: m.Name, Config: m.Config, Member: m.ID, isAlone: m.isAlone}
}

// Head returns the header itself.
func (h Header) Head() Header { return h }

// Balancer returns the name that people know the load balancer by.
func (h Header) Balancer() string { return h.BalancerName().String() }

// BalancerName is [Header.Balancer] for a value that is also printed as JSON.
func (h Header) BalancerName() BalancerName {
	if h.Kind == KindFeed {
		return BalancerName{Full: h.Name + " feed"}
	}
	return newBalancerName(h.Name, h.Config, h.isAlone)
}

// IsFrom reports whether a member has written the report.
func (h Header) IsFrom(m Member) bool {
	return m.Wrote(Report{Name: h.Name, Config: h.Config, Member: h.Member})
}

// A Roll matches the reports on one topic with the members.
type Roll[R TopicReport] struct {
	// Reports leaves out those of members that have ended or no longer take the topic. Such a report lasts until its TTL is over.
	Reports []R
	// Members are all load balancers, also those that have ended.
	Members []Member
	// Silent are the members that take the topic and do not report. Others neither take it nor report, and have not ended.
	Silent, Others []Member
}

// NewRoll takes over both slices.
func NewRoll[R TopicReport](t *Topic, all []R, members []Member) Roll[R] {
	roll := Roll[R]{Reports: all, Members: members}
	for _, m := range members {
		isOwn := func(r R) bool { return r.Head().IsFrom(m) }
		if !t.IsTakenBy(m) {
			roll.Reports = slices.DeleteFunc(roll.Reports, func(r R) bool { return r.Head().Member != "" && isOwn(r) })
		}
		switch {
		case m.Ended, slices.ContainsFunc(roll.Reports, isOwn):
		case t.IsTakenBy(m):
			roll.Silent = append(roll.Silent, m)
		default:
			roll.Others = append(roll.Others, m)
		}
	}
	return roll
}

// ReportOf returns a member's report; zero for none.
func (roll Roll[R]) ReportOf(m Member) (report R) {
	for _, r := range roll.Reports {
		if r.Head().IsFrom(m) {
			return r
		}
	}
	return report
}

// Without returns a copy that neither has nor misses the reports of the load balancers with some names.
func (roll Roll[R]) Without(names map[string]bool) Roll[R] {
	isNamed := func(m Member) bool { return names[m.Name] }
	roll.Reports = slices.DeleteFunc(slices.Clone(roll.Reports), func(r R) bool { return names[r.Head().Name] })
	roll.Members = slices.DeleteFunc(slices.Clone(roll.Members), isNamed)
	roll.Silent = slices.DeleteFunc(slices.Clone(roll.Silent), isNamed)
	return roll
}
