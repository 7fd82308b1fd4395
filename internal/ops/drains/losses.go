package drains

import (
	"context"
	"fmt"
	"slices"

	"rollcall/internal/base/text"
	"rollcall/internal/fleet/snapshot"
	"rollcall/internal/model/dirs"
	"rollcall/internal/model/route"
)

// maxLostNames is how many services or routes a warning names.
const maxLostNames = 5

// Losses returns some sentences on what the removal of a directory means for visitors, or none if they will not notice.
// It assumes that the caller drains [Impact.Kept] for a moment.
func Losses(ctx context.Context, src snapshot.Source, dir string) ([]string, error) {
	switch dir {
	case "/": // Nodes refuse that.
		return nil, nil
	case dirs.Routes, route.HostsDir:
		return routeLosses(ctx, src, dir)
	}
	impact, err := ImpactOf(ctx, src, dir)
	if err != nil {
		return nil, err
	}
	if len(impact.Emptied) == 0 {
		return parentLosses(ctx, src, dir)
	}
	return []string{
		"this leaves " + text.List(impact.Emptied, maxLostNames) + " without hosts: visitors who are sent there will get errors.",
		"Hosts that send heartbeats return after about 10 seconds, or with their next heartbeat. Others stay removed.",
	}, nil
}

// parentLosses covers the services below a directory. [ImpactOf] does not, so nothing drains their hosts.
func parentLosses(ctx context.Context, src snapshot.Source, dir string) ([]string, error) {
	balancers, err := src.AllBalancers(ctx)
	var prefixes []string
	for _, b := range balancers {
		if len(b.Hosts) > 0 && b.Prefix != dir && snapshot.IsAtOrBelow(b.Prefix, dir) {
			prefixes = append(prefixes, b.Prefix)
		}
	}
	if len(prefixes) == 0 {
		return nil, err
	}
	return []string{
		"this removes all hosts of " + text.List(slices.Compact(prefixes), maxLostNames) + ".",
		"Hosts that send heartbeats register again. Load balancers hold the others at most while they accept connections,",
		"and new load balancers will not have them. Visitors get errors when a service has no host left.",
	}, nil
}

func routeLosses(ctx context.Context, src snapshot.Source, dir string) ([]string, error) {
	routes, err := src.ReadRoutes(ctx)
	if err != nil {
		return nil, err
	}
	var names []string
	for _, e := range routes.Entries {
		applied, _ := routes.Entries.Find(e.Name)
		if dir == dirs.Routes || applied.FromHost {
			names = append(names, string(e.Name))
		}
	}
	names = slices.Compact(names)
	if len(names) == 0 {
		return nil, nil
	}
	lines := []string{
		fmt.Sprintf("this removes %s: %s.", text.Count(len(names), "route"), text.List(names, maxLostNames)),
		"Visitors whom no route matches will get the load balancer's default service, or an error if it has none.",
	}
	if dir == dirs.Routes {
		lines = append(lines, "Redirects to HTTPS and certificate renewals that came with these routes end.")
	}
	return append(lines, "A host creates its own route again when it next registers, but not with a heartbeat."), nil
}
