package settings

import (
	"maps"
	"slices"

	"rollcall/internal/base/text"
	"rollcall/internal/model/setting"
	"rollcall/lbsync/config"
)

// A Place is one setting of one service.
type Place struct {
	Service string
	Name    setting.Name
}

// A Table has valid settings by service. A service without any is left out.
type Table map[string]setting.Values

// Equal reports whether both have the same settings.
func (t Table) Equal(other Table) bool { return maps.EqualFunc(t, other, maps.Equal) }

// Changed returns the services that have other settings in a previous table.
func (t Table) Changed(previous Table) (services []string) {
	for service, values := range t {
		if !maps.Equal(values, previous[service]) {
			services = append(services, service)
		}
	}
	for service := range previous {
		if t[service] == nil {
			services = append(services, service)
		}
	}
	return services
}

// Set sets a value, or removes it if it is empty. A clone of the table is not affected.
func (t Table) Set(at Place, value string) {
	values := setting.Values{}
	maps.Copy(values, t[at.Service])
	values[at.Name] = value
	if value == "" {
		delete(values, at.Name)
	}
	t[at.Service] = values
	if len(values) == 0 {
		delete(t, at.Service)
	}
}

// Over returns the services of lbsync.yaml with the settings applied.
func (t Table) Over(own map[string]config.Service) map[string]config.Service {
	if len(t) == 0 {
		return own
	}
	merged := maps.Clone(own)
	for service, values := range t {
		if s, exists := own[service]; exists {
			merged[service] = Apply(service, s, values)
		}
	}
	return merged
}

// A Registry is what the registry has said about settings, now or to an earlier run. Nobody changes it.
type Registry struct {
	Values Table
	// Kept are the last good values among them, see [setting.State].
	Kept map[Place]bool
	// Questions are the services that somebody waits for, by the ids of the questions.
	Questions map[string]string
}

// A Plan is what one load balancer should do about settings. Nobody changes it.
type Plan struct {
	// Followed are the settings to apply.
	Followed Table

	groups  []setting.Group
	answers map[string]setting.Answer
}

// A Planner makes the plans of one load balancer. One goroutine at a time uses it.
type Planner struct {
	resolver Resolver
	file     string
	names    []string // sorted
	cfg      *config.Config

	// plan was made from the next two; nil if another input has changed.
	plan     *Plan
	from     *Registry
	revision uint64
	resolved map[string]resolution // by service

	refusals refusals
}

// A resolution has the states of a service, and what they were made from.
type resolution struct {
	wanted setting.Values
	states setting.States
	text   string // equal for equal states
}

// NewPlanner returns one for a target's file, or for the feeds if file is empty. With a nil resolver, it follows no setting.
func NewPlanner(resolver Resolver, file string, names []string, cfg *config.Config) *Planner {
	if resolver == nil {
		resolver = unsupported{}
	}
	p := &Planner{resolver: resolver, file: file, from: &Registry{}}
	p.SetServices(names, cfg)
	return p
}

// SetServices takes a configuration that differs from the previous one only in the directories of wildcards.
func (p *Planner) SetServices(names []string, cfg *config.Config) {
	p.names = slices.Sorted(slices.Values(names))
	p.cfg = cfg
	p.plan = nil
}

// Options returns all services of the configuration with some settings applied.
func (p *Planner) Options(t Table) map[string]config.Service { return t.Over(p.cfg.Services) }

// Plan returns the same pointer until something changes.
func (p *Planner) Plan(from *Registry) *Plan {
	revision := p.resolver.Revision()
	if revision != p.revision {
		p.resolved = nil
		p.plan = nil
	}
	mayBeRepaired := revision != p.revision || hasNewKey(from.Questions, p.from.Questions)
	isRetried := p.refusals.expire(mayBeRepaired)
	if p.plan == nil || from != p.from || isRetried {
		p.from = from
		p.revision = revision
		p.plan = p.newPlan()
	}
	return p.plan
}

func hasNewKey(next, previous map[string]string) bool {
	for key := range next {
		if previous[key] == "" {
			return true
		}
	}
	return false
}

func (p *Planner) newPlan() *Plan {
	plan := &Plan{Followed: Table{}, answers: map[string]setting.Answer{}}
	resolved := make(map[string]resolution, len(p.names))
	groupOf := map[string]int{}
	for _, service := range p.names {
		own := p.cfg.Services[service]
		resolved[service] = p.resolve(service, own)
		r := p.withExceptions(service, own, resolved[service])
		if followed := r.states.Followed(); len(followed) > 0 {
			plan.Followed[service] = followed
		}
		if _, exists := groupOf[r.text]; !exists {
			groupOf[r.text] = len(plan.groups)
			plan.groups = append(plan.groups, setting.Group{States: r.states})
		}
		group := &plan.groups[groupOf[r.text]]
		group.Services = append(group.Services, service)
	}
	p.resolved = resolved
	for id, service := range p.from.Questions {
		plan.answers[id] = p.answer(plan, service)
	}
	return plan
}

// resolve asks the resolver only about a service whose settings have changed.
func (p *Planner) resolve(service string, own config.Service) resolution {
	wanted := p.from.Values[service]
	if known, isKnown := p.resolved[service]; isKnown && maps.Equal(known.wanted, wanted) {
		return known
	}
	return newResolution(wanted, p.resolver.Resolve(service, own, wanted))
}

func newResolution(wanted setting.Values, states setting.States) resolution {
	return resolution{wanted: wanted, states: states, text: text.MustJSON("settings", states)}
}

// withExceptions marks the kept values, and replaces the refused ones.
func (p *Planner) withExceptions(service string, own config.Service, r resolution) resolution {
	hasException := slices.ContainsFunc(setting.Names, func(name setting.Name) bool {
		at := Place{service, name}
		return p.from.Kept[at] || p.refusals.has(at, r.wanted[name])
	})
	if !hasException {
		return r
	}
	states := p.resolver.Resolve(service, own, p.refusals.replace(service, r.wanted))
	for name, state := range states {
		at := Place{service, name}
		state.Kept = p.from.Kept[at] && state.Source == setting.FromRegistry
		if p.refusals.has(at, r.wanted[name]) {
			state = refusedState(state, r.wanted[name])
		}
		states[name] = state
	}
	return newResolution(r.wanted, states)
}

func (p *Planner) answer(plan *Plan, service string) setting.Answer {
	a := setting.Answer{Registry: p.from.Values[service], States: setting.Report{Groups: plan.groups}.StatesOf(service)}
	_, isService := p.cfg.Services[service]
	wildcard, hasWildcard := p.cfg.Wildcards[p.file]
	if !isService && hasWildcard {
		a.States = p.withExceptions(service, wildcard, p.resolve(service, wildcard)).states
		a.AwaitsHost = true
	}
	return a
}

// unsupported is the resolver of a driver that has none.
type unsupported struct{}

func (unsupported) Revision() uint64 { return 0 }

func (unsupported) Resolve(_ string, _ config.Service, wanted setting.Values) setting.States {
	states := setting.States{}
	for _, name := range setting.Names {
		states[name] = setting.State{Source: setting.FromDefault}.Against(wanted[name], "this kind of load balancer takes no settings")
	}
	return states
}
