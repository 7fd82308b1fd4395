// Package overview reads all services, hosts, load balancers and nodes of a registry for the command line, and finds hosts by name.
//
// It only fetches, counts and prints. Packages catalog, fleet, hoststate and routehealth judge, as they do for the web page.
package overview

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"maps"
	"path"
	"slices"
	"strings"
	"time"

	"rollcall/internal/fleet/catalog"
	"rollcall/internal/fleet/hoststate"
	"rollcall/internal/fleet/roster"
	"rollcall/internal/fleet/routehealth"
	"rollcall/internal/fleet/traffic"
	"rollcall/lbsync/drain"
	"rollcall/lbsync/fleet"
	"rollcall/registry/client"
)

// A Snapshot is what a registry has about all services.
type Snapshot struct {
	at       time.Time
	services []*service // sorted by prefix
	routes   routehealth.List
	// ended are the hosts that have expired or were removed, as far as the node remembers.
	ended []client.HostChange
	// noHistory is why ended is unknown; nil if it is known.
	noHistory error
	// denied are the directories that the caller may not read.
	denied []string
	// hidden is the prefix of some service in one of them; empty for none.
	hidden string
}

type service struct {
	fleet.Service
	prefix    string
	balancers []hoststate.Balancer // the silent ones too
	hosts     []fleet.Host
}

// Read returns all services and routes.
func Read(ctx context.Context, r roster.Registry) (*Snapshot, error) {
	s, err := readServices(ctx, r)
	if err != nil {
		return nil, err
	}
	return s, s.readRoutes(ctx, r)
}

// readServices returns a snapshot without routes.
func readServices(ctx context.Context, r roster.Registry) (*Snapshot, error) {
	s := &Snapshot{}
	root, err := s.readTree(ctx, r.Client, "/")
	if err != nil {
		return nil, err
	}
	balancers, err := s.readBalancers(ctx, r)
	if err != nil {
		return nil, err
	}
	s.addServices(root, balancers)
	for _, read := range []func(context.Context, roster.Registry) error{s.readMarks, s.readTraffic, s.readHistory} {
		if err := read(ctx, r); err != nil {
			return nil, err
		}
	}
	s.at = time.Now()
	for _, one := range s.services {
		one.hosts = one.Hosts(s.at)
	}
	return s, nil
}

// readTree returns a directory with all below it that the caller may read. One that does not exist is empty.
func (s *Snapshot) readTree(ctx context.Context, c *client.Client, dir string) (*client.Node, error) {
	resp, err := c.Get(ctx, dir, client.GetOptions{Recursive: true})
	switch {
	case client.IsNotFound(err):
		return &client.Node{Dir: true}, nil
	case isDenied(err): // A secret directory may be below.
		return s.readLevel(ctx, c, dir)
	case err != nil:
		return nil, err
	case resp.Node == nil:
		return nil, fmt.Errorf("%s: invalid response from the node", dir)
	}
	s.denied = append(s.denied, resp.Omitted...)
	return resp.Node, nil
}

// readLevel reads each subdirectory by itself.
func (s *Snapshot) readLevel(ctx context.Context, c *client.Client, dir string) (*client.Node, error) {
	resp, err := c.Get(ctx, dir, client.GetOptions{})
	if isDenied(err) && dir != "/" {
		s.denied = append(s.denied, dir)
		return &client.Node{Key: dir, Dir: true}, nil
	}
	if err != nil {
		return nil, err
	}
	for i, child := range resp.Node.Nodes {
		if !child.Dir {
			continue
		}
		if resp.Node.Nodes[i], err = s.readTree(ctx, c, child.Key); err != nil {
			return nil, err
		}
	}
	return resp.Node, nil
}

func isDenied(err error) bool {
	refusal, ok := errors.AsType[*client.Error](err)
	return ok && refusal.Code == client.CodeUnauthorized
}

// files yields the files below a directory at all levels.
func files(dir *client.Node) iter.Seq[*client.Node] {
	return func(yield func(*client.Node) bool) {
		for todo := slices.Clone(dir.Nodes); len(todo) > 0; todo = append(todo[1:], todo[0].Nodes...) {
			if !todo[0].Dir && !yield(todo[0]) {
				return
			}
		}
	}
}

// readBalancers returns the load balancers by the prefixes of their services.
func (s *Snapshot) readBalancers(ctx context.Context, r roster.Registry) (map[string][]hoststate.Balancer, error) {
	balancers, err := r.All(ctx)
	found := map[string][]hoststate.Balancer{}
	for _, b := range balancers {
		if slices.ContainsFunc(s.denied, func(dir string) bool { return isAtOrBelow(b.Prefix, dir) }) {
			s.hidden = b.Prefix
		} else {
			found[b.Prefix] = append(found[b.Prefix], b)
		}
	}
	return found, err
}

func isAtOrBelow(key, dir string) bool {
	return strings.HasPrefix(key+"/", strings.TrimSuffix(dir, "/")+"/")
}

// addServices adds all services with their load balancers and entries.
func (s *Snapshot) addServices(root *client.Node, balancers map[string][]hoststate.Balancer) {
	found := map[string]*service{}
	for _, prefix := range catalog.Prefixes(slices.Collect(maps.Keys(balancers)), maps.All(valuesOf(root))) {
		one := &service{Service: fleet.NewService(), prefix: prefix, balancers: balancers[prefix]}
		for _, b := range one.balancers {
			one.AddBalancer(b)
		}
		found[prefix], s.services = one, append(s.services, one)
	}
	for n := range files(root) {
		for _, dir := range roster.Above(n.Key) {
			if one := found[dir]; one != nil {
				one.Entries[n.Key[len(dir)+1:]] = fleet.Entry{Value: n.Value, Left: time.Duration(n.TTL) * time.Second}
			}
		}
	}
}

func valuesOf(dir *client.Node) map[string]string {
	values := map[string]string{}
	for n := range files(dir) {
		values[n.Key] = n.Value
	}
	return values
}

func (s *Snapshot) readMarks(ctx context.Context, r roster.Registry) error {
	marks, err := s.readTree(ctx, r.Client, drain.Dir)
	if err != nil {
		return err
	}
	services := map[string]*fleet.Service{}
	for _, one := range s.services {
		services[one.prefix] = &one.Service
	}
	catalog.AddMarks(services, maps.All(valuesOf(marks)))
	return nil
}

// readTraffic adds the request counts of the load balancers to their reports.
func (s *Snapshot) readTraffic(ctx context.Context, r roster.Registry) error {
	dir, err := s.readTree(ctx, r.Client, traffic.Dir(r.Root))
	if err != nil {
		return err
	}
	type balancer struct{ name, config, member string }
	summaries := map[balancer]traffic.Summary{}
	for n := range files(dir) {
		if summary, err := traffic.Parse(n.Value); err == nil {
			summaries[balancer{summary.Name, summary.Config, summary.Member}] = summary
		}
	}
	for _, one := range s.services {
		for i, report := range one.Reports {
			one.Reports[i].Traffic = summaries[balancer{report.Name, report.Config, report.Member}].Services[report.Service]
		}
	}
	return nil
}

// readHistory adds the hosts whose heartbeats have stopped, the times of recent changes, and conflicting registrations.
func (s *Snapshot) readHistory(ctx context.Context, r roster.Registry) error {
	dir, err := s.readTree(ctx, r.Client, catalog.DismissalDir(r.Root))
	if err != nil {
		return err
	}
	dismissals := valuesOf(dir)
	var changes []client.HostChange
	changes, s.noHistory = r.Client.HostChanges(ctx)
	for _, one := range s.services {
		catalog.AddChanges(&one.Service, one.prefix, changes, dismissals[catalog.DismissalKey(r.Root, one.prefix)], time.Now())
	}
	s.ended = slices.DeleteFunc(changes, func(c client.HostChange) bool { return c.Ended.IsZero() })
	return ctx.Err()
}

// key returns the absolute key of a host.
func (s *service) key(h fleet.Host) string { return path.Join(s.prefix, h.Key) }
