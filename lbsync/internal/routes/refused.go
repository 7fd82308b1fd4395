package routes

import (
	"cmp"
	"errors"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"

	"rollcall/internal/model/route"
	"rollcall/lbsync/config"
	"rollcall/lbsync/internal/rejection"
	"rollcall/lbsync/timing"
)

// If a balancer refuses its file because of some routes, the hosts and the other routes go on without them.

// maxRouteChecks ends a search that has found a refused route: the balancer gets no changes meanwhile. They find one among thousands.
const maxRouteChecks = 30

var errManyRoutes = errors.New("the load balancer refuses other routes that have changed at the same time; this one is tried soon")

// refusalWords matches the reason in the quoted output of a check, without the time and the temporary file, which differ each time.
var refusalWords = regexp.MustCompile(`\[emerg\] (?:\d+#\d+: )?(.+?)(?: in /\S+:\d+|\\n|"$)`)

// A heldRoute is left out of the file.
type heldRoute struct {
	wanted   route.Rule
	previous route.Rule // what the file has instead; zero: nothing
	// fault is [route.Refused] if the route is proved to be the reason, else [route.NotApplied].
	fault route.Fault
}

func (h heldRoute) isProved() bool { return h.fault.Reason == route.Refused }

// A Stage is where a balancer refuses a file. Each includes those before it.
type Stage int

// The stages.
const (
	AsCandidate Stage = iota
	InPlace
	atReload
)

// refusedRoutes are those that one balancer's file lacks, until they change or the balancer accepts them.
type refusedRoutes struct {
	held   map[route.Name]heldRoute
	stage  Stage // the latest one at which one of them was refused
	trials int
	tryAt  time.Time
	// failedReloads counts those that each route has been part of.
	failedReloads map[route.Name]int
}

// without returns the table to render in place of a wanted one. It forgets the routes that have changed.
func (r *refusedRoutes) without(wanted route.Table) route.Table {
	maps.DeleteFunc(r.held, func(name route.Name, h heldRoute) bool { now, _ := wanted.Find(name); return now != h.wanted })
	if len(r.held) == 0 {
		r.stage, r.failedReloads = AsCandidate, nil
		return wanted
	}
	table := make(route.Table, 0, len(wanted))
	for _, rule := range wanted {
		if h, isHeld := r.held[rule.Name]; isHeld {
			rule = h.previous
		}
		if rule.Name != "" {
			table = append(table, rule)
		}
	}
	return table
}

// addTo returns a driver's findings, which may be nil, together with the held routes.
func (r *refusedRoutes) addTo(findings route.Findings) route.Findings {
	all := route.Findings{}
	maps.Copy(all, findings)
	for name, h := range r.held {
		all[name] = h.fault
	}
	return all
}

// due returns the routes to try again: first those that are not proved to be the reason. No check finds what only a reload refuses, so
// these get their reloads in halves, the least suspect first.
func (r *refusedRoutes) due() []route.Rule {
	var all, unproved []route.Rule
	for _, h := range r.held {
		if all = append(all, h.wanted); !h.isProved() {
			unproved = append(unproved, h.wanted)
		}
	}
	switch {
	case unproved == nil:
		return all
	case r.stage == atReload:
		slices.SortFunc(unproved, func(a, b route.Rule) int { return r.failedReloads[a.Name] - r.failedReloads[b.Name] })
		return unproved[:(len(unproved)+1)/2]
	}
	return unproved
}

// record takes over what a search has found out about some changes. Other changes get at least as much time as searches.
func (r *refusedRoutes) record(s *routeSearch, changes []route.Rule, delays timing.Delays) {
	if r.held == nil {
		r.held = map[route.Name]heldRoute{}
	}
	if r.failedReloads == nil {
		r.failedReloads = map[route.Name]int{}
	}
	for _, rule := range changes {
		h, isHeld := s.held[rule.Name]
		if before := r.held[rule.Name]; !isHeld {
			delete(r.held, rule.Name)
		} else if h.isProved() || !before.isProved() || before.wanted != rule {
			r.held[rule.Name] = h
		}
	}
	r.trials++
	took := time.Since(s.began)
	pause := max(delays.Retry(r.trials), 4*took)
	if errors.Is(s.err, errManyRoutes) { // Routes without a fault may be waiting.
		pause = took
	}
	r.stage, r.tryAt = max(r.stage, s.stage), time.Now().Add(pause)
}

// A routeSearch finds the routes for which a balancer refuses a file.
type routeSearch struct {
	accepts func(route.Table) error
	stage   Stage
	table   route.Table // accepted
	began   time.Time
	checks  int
	held    map[route.Name]heldRoute
	err     error // why it has ended early
}

// add makes those of the changes that the balancer accepts, and holds the others.
func (s *routeSearch) add(changes []route.Rule) {
	if s.err == nil && len(s.held) > 0 && s.checks >= maxRouteChecks {
		s.err = errManyRoutes
	}
	if s.err != nil {
		s.hold(changes, route.NotApplied, s.err)
		return
	}
	s.checks++
	next := withRules(s.table, changes)
	switch err := s.accepts(next); {
	case err == nil:
		s.table = next
	case config.Refused(err) && len(changes) > 1:
		s.add(changes[:len(changes)/2])
		s.add(changes[len(changes)/2:])
	case config.Refused(err) && s.accepts(s.table) == nil && config.Refused(s.accepts(next)):
		s.hold(changes, route.Refused, err)
	default:
		s.err = errors.New(rejection.Redact(err)) // The fault may be in a line of the operator's.
		s.hold(changes, route.NotApplied, s.err)
	}
}

func (s *routeSearch) hold(changes []route.Rule, reason route.Reason, cause error) {
	detail := cause.Error()
	if found := refusalWords.FindStringSubmatch(detail); found != nil {
		detail = strings.ReplaceAll(found[1], `\"`, `"`)
	}
	for _, rule := range changes {
		previous, _ := s.table.Find(rule.Name)
		s.held[rule.Name] = heldRoute{rule, previous, route.Fault{Reason: reason, Detail: detail}}
	}
}

// withRules returns a table with rules that are new, or replace those with their names.
func withRules(table route.Table, rules []route.Rule) route.Table {
	next := slices.Concat(rules, table)
	slices.SortStableFunc(next, func(a, b route.Rule) int { return cmp.Compare(a.Name, b.Name) })
	return slices.CompactFunc(next, func(a, b route.Rule) bool { return a.Name == b.Name })
}

// changesOf returns the rules of a table that a previous one lacks.
func changesOf(table, previous route.Table) (rules []route.Rule) {
	for _, rule := range table.Changes(previous) {
		if rule.Name != "" {
			rules = append(rules, rule)
		}
	}
	return rules
}
