package setup

import (
	"cmp"
	"errors"
	"maps"
	"regexp"
	"slices"
	"strings"
)

// An attempt makes a proposal and has the load balancer check it. The backends in left stay as they are, each for a reason.
type attempt func(left map[string]string) (*proposal, error)

// withoutRefused returns a proposal without the backends that the load balancer refuses. Each attempt costs as much as the whole
// configuration, so it takes the names from HAProxy's faults, and finds any others by bisection.
func (try attempt) withoutRefused() (*proposal, error) {
	left := map[string]string{}
	for {
		p, err := try(left)
		r, isRefused := errors.AsType[refusal](err)
		if p == nil || !isRefused {
			return p, err
		}
		refused := r.blamed(p.Services)
		if len(refused) == 0 {
			refused = try.bisect(left, p.Services, r)
		}
		if len(refused) == 0 {
			return p, err
		}
		maps.Copy(left, refused)
	}
}

// bisect returns the reasons of those suspects that are refused alone. Together, and without the backends in left, they have caused r.
func (try attempt) bisect(left map[string]string, suspects []*service, r refusal) map[string]string {
	if len(suspects) == 1 {
		return map[string]string{suspects[0].Old: r.reason()}
	}
	refused, halves := map[string]string{}, slices.Collect(slices.Chunk(suspects, (len(suspects)+1)/2))
	for i, half := range halves {
		others := maps.Clone(left)
		for _, s := range halves[1-i] {
			others[s.Old] = "another one is tried"
		}
		_, err := try(others)
		if r, isRefused := errors.AsType[refusal](err); isRefused {
			maps.Copy(refused, try.bisect(others, half, r))
		}
	}
	return refused
}

// missing matches the name of a backend that HAProxy does not find, or whose table or server it does not find.
var missing = regexp.MustCompile(`unable to find (?:server '[^']*' in |required )?(?:proxy|backend|table|stick-table) '([^']+)'`)

// blamed returns the reasons of the backends that HAProxy's faults name.
func (r refusal) blamed(services []*service) map[string]string {
	backends, refused := map[string]string{}, map[string]string{}
	for _, s := range services {
		backends[s.Name], backends[s.Old] = s.Old, s.Old
	}
	for line := range strings.Lines(r.output) {
		if found := missing.FindStringSubmatch(line); found != nil && backends[found[1]] != "" {
			old := backends[found[1]]
			refused[old] = cmp.Or(refused[old], firstFault(line).reason())
		}
	}
	return refused
}

// copies matches the directory of the files that a balancer checks.
var copies = regexp.MustCompile(`[^\s'"\[]*/` + checkDir + `\d+/(?:\d+-)?`)

func (r refusal) reason() string {
	return "the changed configuration would be invalid: " + strings.TrimRight(copies.ReplaceAllString(r.fault, ""), ".")
}
