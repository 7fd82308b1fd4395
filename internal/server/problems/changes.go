package problems

import (
	"rollcall/internal/fleet/status"
	"rollcall/internal/model/route"
)

// A changeCounter counts the routes that differ from one verdict to the next. The zero value is ready for use.
type changeCounter struct {
	previous map[route.Name]route.Target // nil before the first verdict
	total    int
}

// update returns the total. The routes of the first verdict are no changes.
func (c *changeCounter) update(routes []status.Route) int {
	current := make(map[route.Name]route.Target, len(routes))
	for i := range routes {
		if routes[i].Target != (route.Target{}) {
			current[routes[i].Name] = routes[i].Target
		}
	}
	if c.previous != nil {
		c.total += countChanges(c.previous, current)
	}
	c.previous = current
	return c.total
}

func countChanges(previous, current map[route.Name]route.Target) (n int) {
	for name, target := range current {
		if previous[name] != target {
			n++
		}
	}
	for name := range previous {
		if _, remains := current[name]; !remains {
			n++
		}
	}
	return n
}
