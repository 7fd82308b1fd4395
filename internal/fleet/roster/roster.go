// Package roster reads from a registry which load balancers there are and what they report, and forgets those that are gone for good.
package roster

import (
	"cmp"
	"context"
	"errors"
	"path"
	"slices"
	"strings"
	"time"

	"rollcall/internal/fleet/hoststate"
	"rollcall/lbsync/reports"
	"rollcall/registry/client"
)

// A Registry is where balancers report.
type Registry struct {
	Client *client.Client
	// Root is the directory of the reports.
	Root string
	// At is the time to read the state of; zero is now.
	At time.Time
}

// Above returns the directories above an absolute key, the nearest first. Each may be the prefix of a service.
func Above(key string) (dirs []string) {
	for dir := path.Dir(key); len(dir) > 1; dir = path.Dir(dir) {
		dirs = append(dirs, dir)
	}
	return dirs
}

// maxSingleReads is how many directories of reports are read one by one. Each retired service leaves an empty one.
const maxSingleReads = 16

// Balancers returns those of the services with some prefixes, the silent ones too, and an index from which watches can continue.
func (r Registry) Balancers(ctx context.Context, prefixes ...string) (all []hoststate.Balancer, index uint64, err error) {
	reporting := make([][]hoststate.Balancer, len(prefixes))
	var dirs map[string][]*client.Node
	if len(prefixes) > maxSingleReads {
		if dirs, index, err = r.listAll(ctx); client.IsUnavailable(err) { // A caller may have access to some directories only.
			return nil, 0, err
		}
	}
	for i, prefix := range prefixes {
		dir := reports.Dir(r.Root, prefix)
		files, isRead := dirs[path.Clean("/"+dir)]
		if !isRead {
			var at uint64
			if files, at, err = r.list(ctx, dir); err != nil {
				return nil, 0, err
			}
			index = cmp.Or(index, at)
		}
		reporting[i] = parse(files, prefix)
	}
	roster, err := r.roster(ctx)
	for i, prefix := range prefixes {
		for _, b := range roster.Complete(prefix, reporting[i]) {
			b.Prefix = prefix
			all = append(all, b)
		}
	}
	return all, index, err
}

func parse(files []*client.Node, prefix string) (all []hoststate.Balancer) {
	for _, n := range files {
		switch report, err := reports.Parse(n.Value); {
		case err != nil:
			all = append(all, hoststate.UnreadableBalancer(path.Base(n.Key)))
		case reports.SamePrefix(report.Prefix, prefix): // "/a:b" and "/a/b" share a directory.
			all = append(all, hoststate.NewBalancer(report))
		}
	}
	return all
}

func (r Registry) roster(ctx context.Context) (roster hoststate.Roster, err error) {
	for _, dir := range []string{reports.MemberDir(r.Root), reports.AbsenceDir(r.Root)} {
		files, _, err := r.list(ctx, dir)
		if err != nil {
			return roster, err
		}
		for _, n := range files {
			roster.Add(n.Key, n.Value)
		}
	}
	return roster, nil
}

// Prefixes returns those of all services that have or had balancers, sorted. One with a colon in a name is not found.
func (r Registry) Prefixes(ctx context.Context) (all []string, err error) {
	resp, err := r.Client.Get(ctx, r.Root, client.GetOptions{Sorted: true, At: r.At})
	if client.IsNotFound(err) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	for _, n := range resp.Node.Nodes {
		if name := path.Base(n.Key); n.Dir && !strings.HasPrefix(name, ":") {
			all = append(all, "/"+strings.ReplaceAll(name, ":", "/"))
		}
	}
	return all, nil
}

// listAll returns the files of each directory of reports, sorted, and the index at which they were read.
func (r Registry) listAll(ctx context.Context) (dirs map[string][]*client.Node, index uint64, err error) {
	resp, err := r.Client.Get(ctx, r.Root, client.GetOptions{Recursive: true, Sorted: true, At: r.At})
	if err != nil {
		return nil, 0, err
	}
	dirs = map[string][]*client.Node{}
	for _, dir := range resp.Node.Nodes {
		dirs[dir.Key] = slices.DeleteFunc(dir.Nodes, func(n *client.Node) bool { return n.Dir })
	}
	return dirs, resp.Index, nil
}

// list returns the files of a directory, sorted, and the index at which they were read.
func (r Registry) list(ctx context.Context, dir string) (files []*client.Node, index uint64, err error) {
	resp, err := r.Client.Get(ctx, dir, client.GetOptions{Sorted: true, At: r.At})
	if refusal, ok := errors.AsType[*client.Error](err); ok && client.IsNotFound(err) {
		return nil, refusal.Index, nil
	}
	if err != nil {
		return nil, 0, err
	}
	for _, n := range resp.Node.Nodes {
		if !n.Dir {
			files = append(files, n)
		}
	}
	return files, resp.Index, nil
}
