package roster

import (
	"context"
	"maps"
	"path"
	"slices"
	"strings"

	"rollcall/internal/fleet/hoststate"
	"rollcall/lbsync/reports"
	"rollcall/registry/client"
)

// All returns the balancers of all services, the silent ones too, sorted by prefix. It needs three requests for any number of services.
func (r Registry) All(ctx context.Context) (all []hoststate.Balancer, err error) {
	resp, err := r.Client.Get(ctx, r.Root, client.GetOptions{Recursive: true, Sorted: true, At: r.At})
	if client.IsNotFound(err) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	reporting := byPrefix(resp.Node.Nodes)
	roster, err := r.roster(ctx)
	prefixes := slices.Collect(maps.Keys(reporting))
	for _, e := range roster {
		for _, prefix := range e.Prefixes {
			prefixes = append(prefixes, path.Clean("/"+prefix))
		}
	}
	slices.Sort(prefixes)
	for _, prefix := range slices.Compact(prefixes) {
		for _, b := range roster.Complete(prefix, reporting[prefix]) {
			b.Prefix = prefix
			all = append(all, b)
		}
	}
	return all, err
}

// byPrefix parses the reports in the directories of the services.
func byPrefix(dirs []*client.Node) map[string][]hoststate.Balancer {
	found := map[string][]hoststate.Balancer{}
	for _, dir := range dirs {
		name := path.Base(dir.Key)
		if strings.HasPrefix(name, ":") {
			continue
		}
		for _, n := range dir.Nodes {
			prefix, b := strings.ReplaceAll(name, ":", "/"), hoststate.UnreadableBalancer(path.Base(n.Key))
			if report, err := reports.Parse(n.Value); err == nil {
				prefix, b = report.Prefix, hoststate.NewBalancer(report)
			}
			if prefix = path.Clean("/" + prefix); !n.Dir {
				found[prefix] = append(found[prefix], b)
			}
		}
	}
	return found
}
