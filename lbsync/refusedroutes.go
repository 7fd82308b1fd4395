package lbsync

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"

	"rollcall/internal/fleet/route"
	"rollcall/lbsync/config"
	"rollcall/lbsync/pool"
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

// A stage is where a balancer refuses a file. Each includes those before it.
type stage int

const (
	asCandidate stage = iota
	inPlace
	atReload
)

// refusedRoutes are those that one balancer's file lacks, until they change or the balancer accepts them.
type refusedRoutes struct {
	held   map[route.Name]heldRoute
	stage  stage // the latest one at which one of them was refused
	trials int
	tryAt  time.Time
	// failedReloads counts those that each route has been part of.
	failedReloads map[route.Name]int
}

// without returns the table to render in place of a wanted one. It forgets the routes that have changed.
func (r *refusedRoutes) without(wanted route.Table) route.Table {
	maps.DeleteFunc(r.held, func(name route.Name, h heldRoute) bool { now, _ := wanted.Find(name); return now != h.wanted })
	if len(r.held) == 0 {
		r.stage, r.failedReloads = asCandidate, nil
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
	stage   stage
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
		s.err = err
		s.hold(changes, route.NotApplied, err)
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

// avoid reports whether the driver renders the next file in a way that the balancer may accept. Then the goal is void.
func (t *target) avoid(refusal error) bool {
	if !t.driver.Avoid(refusal) {
		return false
	}
	t.goal.Text = nil
	return true
}

// goodRoutes returns those of the last good file that are not removed.
func (t *target) goodRoutes() route.Table {
	return slices.DeleteFunc(route.ReadComments(t.file.LastGood()), func(r route.Rule) bool {
		_, stays := t.inFile.table.Find(r.Name)
		return !stays
	})
}

// findRefusedRoutes reports whether a file that has failed its check can go on without some routes. Only a candidate is tried without the
// routes of the last good file: the operator can load the file in place at any moment.
func (t *target) findRefusedRoutes(ctx context.Context, pools []pool.Pool, at stage) bool {
	o := t.inFile
	if o == nil {
		return false
	}
	starts := []route.Table{t.goodRoutes()}
	if at == asCandidate && len(starts[0]) > 0 {
		starts = append(starts, nil)
	}
	for _, start := range starts {
		s := t.newRouteSearch(ctx, start, pools, at)
		if changes := changesOf(o.table, start); len(changes) > 0 && s.accepts(start) == nil {
			s.add(changes)
			o.refused.trials = 0
			o.refused.record(s, changes, t.schedule.Delays)
			return ctx.Err() == nil && len(s.held) > 0
		}
	}
	return false
}

// holdUnloadedRoutes leaves the changed routes out of the next file if a reload has failed at a line of lbsync's file.
func (t *target) holdUnloadedRoutes(ctx context.Context, cause error) {
	if t.inFile == nil || t.avoid(cause) || !strings.Contains(cause.Error(), " in "+t.conf.Config+":") {
		return
	}
	s := t.newRouteSearch(ctx, t.goodRoutes(), nil, atReload)
	changes := changesOf(t.inFile.table, s.table)
	s.hold(changes, route.NotApplied, cause)
	t.inFile.refused.record(s, changes, t.schedule.Delays)
	for _, rule := range changes {
		t.inFile.refused.failedReloads[rule.Name]++
	}
}

// retryRefusedRoutes tries them again when that is due, and reports whether it has.
func (t *target) retryRefusedRoutes(ctx context.Context) bool {
	o := t.inFile
	if o == nil || len(o.refused.held) == 0 || t.schedule.failures > 0 || time.Now().Before(o.refused.tryAt) {
		return false
	}
	s, changes := t.newRouteSearch(ctx, o.table, t.wanted.pools, o.refused.stage), o.refused.due()
	s.add(changes)
	o.refused.record(s, changes, t.schedule.Delays)
	return true
}

func (t *target) newRouteSearch(ctx context.Context, start route.Table, pools []pool.Pool, at stage) *routeSearch {
	t.wanted.refused.DropTrial()
	accepts := func(table route.Table) error {
		t.conf.SetRoutes(table)
		defer t.conf.SetRoutes(t.inFile.table)
		text, err := t.conf.Driver.Render(pools)
		switch {
		case err != nil:
			return err
		case at == asCandidate:
			return t.file.Try(ctx, text)
		}
		return t.tryInPlace(ctx, text, pools)
	}
	return &routeSearch{accepts: accepts, stage: at, table: start, began: time.Now(), held: map[route.Name]heldRoute{}}
}

// tryInPlace has the balancer check its whole configuration with a text, and puts the last good file back.
func (t *target) tryInPlace(ctx context.Context, text []byte, pools []pool.Pool) error {
	t.file.Remember(text, pools)
	if _, err := t.file.install(ctx, text); err != nil {
		return err
	}
	t.balancer.FileReplaced()
	return errors.Join(t.conf.Driver.CheckInstalled(ctx), t.file.takeBack(t.file.Undo))
}
