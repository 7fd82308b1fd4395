package certs

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"rollcall/internal/model/https"
	"rollcall/lbsync/timing"
)

// reviewInterval is the longest time between two rounds of the store. They find damaged files and new CAs.
const reviewInterval = 30 * time.Second

// An invitation says whether an operator wants HTTPS on this machine.
type invitation struct{ isOptedIn, hasToken bool }

// A plan is the result of a round, for all load balancers of the machine. Nobody changes it.
type plan struct {
	invitation
	goal    Goal
	leaving []File
	sites   map[https.Name]plannedSite
	// isIdle is true for a machine with "https: false" that has never had HTTPS. Its load balancers only report that.
	isIdle bool
	// isKnown is false if it comes from the disk alone.
	isKnown bool
	// err says why the machine takes no changes.
	err error
	// reviewAt is when time alone may lead to another plan.
	reviewAt time.Time
}

// A plannedSite is what visitors of a name should get.
type plannedSite struct {
	// file may be a wildcard's. Its id is empty for none.
	file        file
	isExpected  bool
	isUntrusted bool
	// isPending is true while its certificate may still arrive.
	isPending bool
	fault     string
}

// newPlan also updates the memory.
func (r *round) newPlan() *plan {
	p := &plan{
		invitation: r.invitation(), leaving: r.leaving.sorted(), sites: map[https.Name]plannedSite{}, isKnown: r.isKnown, reviewAt: r.reviewAt(),
	}
	p.goal = Goal{
		Dir: r.dir, IsOff: r.isOff, Files: r.files.sorted(), Redirects: map[https.Name]bool{}, IsOptedIn: p.isOptedIn || p.hasToken,
		Thumbprint: cmp.Or(r.memory.Thumbprint, r.token.Thumbprint()),
	}
	r.memory.Notes = r.newNotes()
	for name, n := range r.memory.Notes {
		site := r.planSite(name, n)
		p.sites[name] = site
		if site.file.id != "" || r.hasExpired(name) { // An expiry ends no redirect: visitors would send their cookies in plain text.
			p.goal.Redirects[name] = n.Redirects && !site.isUntrusted
		}
		if n.Answers && p.goal.Thumbprint != "" {
			p.goal.Challenges = append(p.goal.Challenges, name)
		}
	}
	for name, mode := range r.state.Modes {
		if mode != https.On && r.files.covering(name) != nil { // Its route may be lost, and it would follow the wildcard.
			p.goal.Redirects[name] = false
		}
	}
	slices.Sort(p.goal.Challenges)
	p.goal.Placeholders = r.files.uncovered(p.goal.Challenges)
	return p
}

func (r *round) hasExpired(name https.Name) bool {
	site, _ := r.sites.Find(name)
	return site.Certificate != nil && site.Certificate.Validity().HasEnded(r.now)
}

func (all files) sorted() (list []File) {
	for _, name := range slices.Sorted(maps.Keys(all)) {
		list = append(list, all[name].File)
	}
	return list
}

// newNotes returns one for each name that concerns this machine.
func (r *round) newNotes() map[https.Name]note {
	notes := r.keptNotes()
	for _, site := range r.sites {
		isServed := r.files.covering(site.Name) != nil
		isWanted := (site.IsExpected || site.Err != nil) && r.takes(site)
		if !isServed && !isWanted {
			continue
		}
		n := notes[site.Name]
		n.Answers = site.IsManaged
		n.IsExpected = n.IsExpected || site.IsExpected
		if site.Certificate != nil {
			n.IsExpected = site.IsExpected
			n.Redirects = site.Redirects
			// The script's names stay redirected when a node renews them.
			n.IsConfirmed = r.state.Confirmed[site.Name] || site.Certificate.IsFromScript()
		}
		notes[site.Name] = n
	}
	for _, all := range []files{r.leaving, r.files} {
		for name, f := range all {
			n := notes[name]
			n.Upload = f.upload
			n.Shares = f.shares
			notes[name] = n
		}
	}
	return notes
}

// keptNotes returns the previous notes of the names whose certificates the registry does not show.
func (r *round) keptNotes() map[https.Name]note {
	notes := map[https.Name]note{}
	for name, n := range r.memory.Notes {
		n.Shares = ""
		n.Answers = n.Answers && !r.state.IsUsed()
		n.Redirects = n.Redirects && r.state.ModeOf(name) == https.On
		if n.Answers || r.isLost(name) {
			notes[name] = n
		}
	}
	return notes
}

// isLost reports whether a name is served by a file that the registry neither has nor has removed.
func (r *round) isLost(name https.Name) bool {
	f := r.files.covering(name)
	if f == nil {
		return false
	}
	source := f.sourceIn(r.state)
	return !source.IsRemoved && (source.Certificate == nil || !https.Covers(source.Certificate.Leaf(), name))
}

func (r *round) planSite(name https.Name, n note) plannedSite {
	planned := plannedSite{isExpected: n.IsExpected}
	if f := r.files.covering(name); f != nil {
		planned.file = *f
		planned.isUntrusted = !r.trust.has(f)
	}
	site, _ := r.sites.Find(name)
	installedAs := name
	if site.Certificate != nil && r.failures[name].of == nil && !https.Lists(site.Certificate.Leaf(), name) {
		installedAs = name.Wildcard()
	}
	failed := r.failures[installedAs]
	hasFailed := failed.of != nil && !failed.isHarmless
	planned.isPending = hasFailed && !failed.isFinal
	switch {
	case hasFailed && (failed.isFinal || r.now.Sub(failed.since) >= faultDelay):
		planned.fault = failed.reason
	case site.Err != nil && site.Certificate == nil:
		planned.fault = "the registry's certificate is invalid: " + site.Err.Error()
	default:
		planned.fault = cmp.Or(r.faults[name], r.faults[installedAs])
	}
	return planned
}

func (r *round) reviewAt() time.Time {
	at := r.state.NextChange(r.now, r.now.Add(reviewInterval))
	for _, failed := range r.failures {
		at = timing.Earlier(at, failed.retryAt)
	}
	for _, f := range r.files {
		if !f.hasExpired(r.now) {
			at = timing.Earlier(at, f.validity.End)
		}
	}
	return at
}

// asksForSame reports whether two goals need the same of a load balancer.
func (g Goal) asksForSame(other Goal) bool {
	isSame := func(a, b File) bool { return a.Name == b.Name && a.Path == b.Path && slices.Equal(a.PEM, b.PEM) }
	return slices.EqualFunc(g.Files, other.Files, isSame) && maps.Equal(g.Redirects, other.Redirects) &&
		slices.Equal(g.Challenges, other.Challenges) && g.Thumbprint == other.Thumbprint && g.IsOptedIn == other.IsOptedIn
}

func (g Goal) has(name https.Name) bool { return g.pathOf(name) != "" }

// pathOf returns an empty text for a name without a file.
func (g Goal) pathOf(name https.Name) string {
	i, isFound := slices.BinarySearchFunc(g.Files, name, func(f File, name https.Name) int { return cmp.Compare(f.Name, name) })
	if !isFound {
		return ""
	}
	return g.Files[i].Path
}
