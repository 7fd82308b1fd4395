package hoststate

import (
	"path"
	"slices"
	"strings"
	"time"

	"rollcall/internal/model/reports"
)

// An Enrolled is a balancer that counts although it may not report: a member, or one of an older lbsync that the nodes miss. The second
// kind has no id.
type Enrolled struct {
	reports.Member
	// Key says in the registry that it exists. Its last part is what people forget the balancer by.
	Key string
	// Since is when one of the second kind has reported last.
	Since time.Time

	serves map[string]bool // its prefixes, without slashes at their ends
}

func newEnrolled(m reports.Member, key string, since time.Time) Enrolled {
	e := Enrolled{m, key, since, make(map[string]bool, len(m.Prefixes))}
	for _, prefix := range m.Prefixes {
		e.serves[strings.Trim(prefix, "/")] = true
	}
	return e
}

// Wrote reports whether a report is the balancer's.
func (e Enrolled) Wrote(r reports.Report) bool {
	if e.ID == "" {
		return e.Name == r.Name && e.Config == r.Config
	}
	return e.Member.Wrote(r)
}

// A Roster has all balancers that are enrolled.
type Roster []Enrolled

// Add takes a key of [reports.MemberDir], or after all of them one of [reports.AbsenceDir]. It ignores any other value.
func (r *Roster) Add(key, value string) {
	if m, err := reports.ParseMember(value); err == nil && !m.Ended {
		*r = append(*r, newEnrolled(m, key, time.Time{}))
	}
	a, err := reports.ParseAbsence(value)
	if err == nil && !slices.ContainsFunc(*r, func(e Enrolled) bool { return e.Name == a.Name && e.Config == a.Config }) {
		*r = append(*r, newEnrolled(reports.Member{Name: a.Name, Config: a.Config, Prefixes: strings.FieldsFunc(a.Prefixes, func(r rune) bool { return r == '\n' })}, key, a.Since))
	}
}

// Silent returns those that have written none of the reports.
func (r *Roster) Silent(reporting []Balancer) Roster {
	return slices.DeleteFunc(slices.Clone(*r), func(e Enrolled) bool {
		return slices.ContainsFunc(reporting, func(b Balancer) bool { return e.Wrote(b.Report) })
	})
}

// Complete returns all balancers of the service with a prefix: those that report on it, without those that have ended and do not run, and
// then the silent ones.
func (r *Roster) Complete(prefix string, reporting []Balancer) []Balancer {
	all := slices.DeleteFunc(slices.Clone(reporting), func(b Balancer) bool { return b.Ended && b.Stopped })
	for _, e := range r.Silent(all) { // A member may be back before the reports of its end have expired.
		if e.serves[strings.Trim(prefix, "/")] {
			b := Balancer{Report: reports.BlankReport(e.Member), blind: Verdict{Reason: Silent, Detail: path.Base(e.Key)}}
			b.Prefix = prefix
			if e.ID != "" {
				b.Label = e.Label()
			}
			all = append(all, b)
		}
	}
	for _, e := range *r {
		for i := range all {
			if len(e.Newer) > 0 && all[i].Label == e.Label() {
				all[i].Newer = e.Newer
			}
		}
	}
	return all
}
