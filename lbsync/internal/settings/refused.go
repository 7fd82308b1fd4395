package settings

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"rollcall/internal/model/setting"
)

// A load balancer may reject its file because of a valid setting, for example beside a line of the operator's. That must cost the one
// setting, and hold up no host or other service.

// refusalAge is the time after which a refused value is tried again.
const refusalAge = time.Minute

// refusals are the values that a load balancer has rejected, and those that replace them.
type refusals struct {
	accepted Table
	values   map[Place]string // empty for an unset
	until    time.Time
}

func (r *refusals) has(at Place, value string) bool {
	refused, exists := r.values[at]
	return exists && refused == value
}

// expire forgets the refusals when their time is over, or early, and reports whether there were any.
func (r *refusals) expire(early bool) bool {
	if len(r.values) == 0 || !early && time.Now().Before(r.until) {
		return false
	}
	r.values = nil
	return true
}

// replace returns a service's settings with the accepted values in place of refused ones.
func (r *refusals) replace(service string, wanted setting.Values) setting.Values {
	t := Table{service: wanted}
	for _, name := range setting.Names {
		if at := (Place{service, name}); r.has(at, wanted[name]) {
			t.Set(at, r.accepted[service][name])
		}
	}
	return t[service]
}

func refusedState(s setting.State, wanted string) setting.State {
	s.Ignored = cmp.Or(wanted, setting.Unset)
	s.Help = "the load balancer rejects its configuration with this value; see lbsync's log"
	return s
}

// Accept records that the load balancer has taken a plan.
func (p *Planner) Accept(plan *Plan) { p.refusals.accepted = plan.Followed }

// UseSaved takes what the load balancer has accepted in an earlier run, unless the planner has inherited something later.
func (p *Planner) UseSaved(accepted Table) {
	if p.refusals.accepted == nil {
		p.refusals.accepted = accepted
	}
}

// Inherit takes over what the planner of the previous configuration knows about the load balancer.
func (p *Planner) Inherit(previous *Planner) { p.refusals.accepted = previous.refusals.accepted }

// FindRefused returns the settings for which the load balancer rejects a plan; none if the fault is elsewhere. The next plans have their
// previous values. passes runs the load balancer's check.
func (p *Planner) FindRefused(plan *Plan, passes func(Table) bool) []Place {
	s := search{good: p.refusals.accepted, wanted: plan.Followed, passes: passes}
	changes := s.changes(p.names)
	if len(changes) == 0 || !passes(s.good) {
		return nil
	}
	s.add(changes)
	if p.refusals.values == nil {
		p.refusals.values = map[Place]string{}
	}
	var found []Place
	for _, at := range s.refused {
		if value := p.from.Values[at.Service][at.Name]; !p.refusals.has(at, value) {
			p.refusals.values[at] = value
			found = append(found, at)
		}
	}
	p.refusals.until = time.Now().Add(refusalAge)
	p.plan = nil
	return found
}

// A search moves from settings that pass the check towards the wanted ones.
type search struct {
	good, wanted Table
	passes       func(Table) bool
	refused      []Place
}

func (s *search) changes(services []string) (all []Place) {
	for _, service := range services {
		for _, name := range setting.Names {
			if s.good[service][name] != s.wanted[service][name] {
				all = append(all, Place{service, name})
			}
		}
	}
	return all
}

// add takes the changes that pass, by halves.
func (s *search) add(changes []Place) {
	next := Table{}
	maps.Copy(next, s.good)
	for _, at := range changes {
		next.Set(at, s.wanted[at.Service][at.Name])
	}
	switch {
	case s.passes(next):
		s.good = next
	case len(changes) == 1:
		s.refused = append(s.refused, changes[0])
	default:
		for half := range slices.Chunk(changes, (len(changes)+1)/2) {
			s.add(half)
		}
	}
}
