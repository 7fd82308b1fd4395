package drains

import (
	"context"
	"slices"

	"rollcall/internal/fleet/snapshot"
	"rollcall/internal/model/hoststate"
)

// An Impact is what the removal of some keys does to the services that load balancers report on.
type Impact struct {
	// Emptied are the prefixes of those whose requests will fail.
	Emptied []string
	// Kept are the hosts that load balancers would keep without their entries: the last ones of a service, and those in Held.
	// Held are those that they keep already.
	Kept, Held []string
}

// ImpactOf returns that of some keys, and of all below them.
func ImpactOf(ctx context.Context, src snapshot.Source, keys ...string) (impact Impact, err error) {
	balancers, err := src.BalancersOf(ctx, append(snapshot.Above(keys...), keys[:min(len(keys), 1)]...)...) // A key may be a whole service.
	if balancers = slices.DeleteFunc(balancers, func(b hoststate.Balancer) bool { return !b.Reports() }); len(balancers) == 0 {
		return impact, err
	}
	snap, err := src.ReadServices(ctx, balancers)
	if err != nil {
		return impact, err
	}
	for _, s := range snap.Services {
		var leaving []string
		for _, h := range s.Hosts {
			isBelow := slices.ContainsFunc(keys, func(key string) bool { return snapshot.IsAtOrBelow(s.Key(h.Name), key) })
			if isBelow && (h.State == hoststate.WordUp || h.State == hoststate.WordHeld) {
				leaving = append(leaving, h.Name)
			}
		}
		impact.add(s, leaving, snap)
	}
	return impact, nil
}

func (impact *Impact) add(s *snapshot.Service, leaving []string, snap *snapshot.Snapshot) {
	if s.AreLast(leaving, snap.At) {
		impact.Emptied = append(impact.Emptied, s.Prefix)
	}
	isEmpty := s.EmptyWithout(leaving, snap.At) > 0
	for _, name := range leaving {
		isHeld := s.Host(name).State == hoststate.WordHeld
		if isHeld {
			impact.Held = append(impact.Held, s.Key(name))
		}
		if isHeld || isEmpty {
			impact.Kept = append(impact.Kept, s.Key(name))
		}
	}
}

// Warning returns what an operator is told about a service in Emptied.
func Warning(service string) string {
	return service + " has no other host: requests to it will now fail"
}
