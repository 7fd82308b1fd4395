package status

import (
	"maps"
	"path"
	"slices"

	"rollcall/internal/fleet/snapshot"
	"rollcall/internal/model/hoststate"
	"rollcall/internal/model/inventory"
)

// excusedPods returns the load balancers that are starting or stopping while others serve all their services.
func excusedPods(snap *snapshot.Snapshot) map[string]bool {
	if len(snap.InTransition) == 0 || !hasSteadyBalancer(snap) {
		return nil
	}
	isServed := map[string]bool{}
	for _, one := range snap.Services {
		isServed[one.Prefix] = one.Count(func(b *hoststate.Balancer) bool { return b.Runs() && !snap.InTransition[b.Name] }) > 0
	}
	isUnserved := func(prefix string) bool { return !isServed[path.Clean("/"+prefix)] }
	excused := maps.Clone(snap.InTransition)
	for _, b := range snap.Balancers {
		if b.Silent || slices.ContainsFunc(b.Prefixes, isUnserved) {
			delete(excused, b.Name)
		}
	}
	for _, b := range snap.Off {
		if slices.ContainsFunc(b.Prefixes, isUnserved) {
			delete(excused, b.Name)
		}
	}
	return excused
}

func hasSteadyBalancer(snap *snapshot.Snapshot) bool {
	isSteady := func(b snapshot.Balancer) bool { return !b.Silent && !b.Stopped && !snap.InTransition[b.Name] }
	return slices.ContainsFunc(snap.Balancers, isSteady)
}

// isComingOrGoing reports whether a joined load balancer needs no report now. A pod joins some seconds before its lbsync starts.
func (s *Status) isComingOrGoing(m inventory.Machine) bool {
	isNew := m.IsAutoscaled && s.snap.At.Sub(m.Joined) < hoststate.TransitionTTL
	return (isNew || s.snap.InTransition[m.Name]) && hasSteadyBalancer(s.snap)
}
