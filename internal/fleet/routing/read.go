package routing

import (
	"context"
	"maps"
	"slices"

	"rollcall/internal/fleet/route"
	"rollcall/lbsync/reports"
	"rollcall/registry/client"
)

// A Registry is where routes are kept, and where load balancers report.
type Registry struct {
	Client *client.Client
	// Reports is the directory of the reports, as in lbsync.yaml.
	Reports string
}

// Read returns all that the registry has about routes.
func (r Registry) Read(ctx context.Context) (View, error) {
	routes, err := r.list(ctx, route.Dir)
	if err != nil {
		return View{}, err
	}
	return r.readBalancers(ctx, routes)
}

// readNames returns a view with the routes of some names. Its cost does not depend on the number of routes.
func (r Registry) readNames(ctx context.Context, names ...route.Name) (View, error) {
	routes := map[string]string{}
	for _, name := range names {
		for _, key := range []string{name.Key(), name.HostKey()} {
			value, found, err := r.get(ctx, key)
			if err != nil {
				return View{}, err
			}
			if found {
				routes[key] = value
			}
		}
	}
	return r.readBalancers(ctx, routes)
}

// readMatching returns a view with the routes that match a request.
func (r Registry) readMatching(ctx context.Context, host, path string) (View, error) {
	var names []route.Name
	for name := range route.Candidates(host, path) {
		if parsed, err := route.ParseName(string(name)); err == nil && parsed == name {
			names = append(names, name)
		}
	}
	return r.readNames(ctx, names...)
}

// get returns the value of a key. A directory counts as missing.
func (r Registry) get(ctx context.Context, key string) (value string, found bool, err error) {
	resp, err := r.Client.Get(ctx, key, client.GetOptions{})
	if client.IsNotFound(err) || client.IsNotDir(err) {
		return "", false, nil
	}
	if err != nil {
		return "", false, err
	}
	return resp.Node.Value, !resp.Node.Dir, nil
}

// readBalancers completes a view of some routes.
func (r Registry) readBalancers(ctx context.Context, routes map[string]string) (View, error) {
	var values [2][]string
	for i, dir := range []string{route.ReportDir(r.Reports), reports.MemberDir(r.Reports)} {
		files, err := r.list(ctx, dir)
		if err != nil {
			return View{}, err
		}
		for _, key := range slices.Sorted(maps.Keys(files)) {
			values[i] = append(values[i], files[key])
		}
	}
	return NewView(routes, values[0], values[1]), nil
}

// list returns the values below a directory by their absolute keys.
func (r Registry) list(ctx context.Context, dir string) (map[string]string, error) {
	resp, err := r.Client.Get(ctx, dir, client.GetOptions{Recursive: true})
	if client.IsNotFound(err) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	values := map[string]string{}
	for nodes := resp.Node.Nodes; len(nodes) > 0; nodes = nodes[1:] {
		if nodes = append(nodes, nodes[0].Nodes...); !nodes[0].Dir {
			values[nodes[0].Key] = nodes[0].Value
		}
	}
	return values, nil
}
