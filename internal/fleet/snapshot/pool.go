package snapshot

import (
	"context"
	"fmt"
	"path"
	"slices"
	"strings"

	"rollcall/internal/model/dirs"
	"rollcall/internal/model/hoststate"
)

// FindServices returns those that a name stands for: a directory with the services below it, a name in lbsync.yaml, or a directory in
// /services. What load balancers follow comes before what they do not. A directory with settings beside its hosts comes last.
func (s *Snapshot) FindServices(name string) []*Service {
	var balancers []hoststate.Balancer
	for _, one := range s.Services {
		balancers = append(balancers, one.Balancers...)
	}
	filter := func(keep func(prefix string) bool) []*Service {
		return slices.DeleteFunc(slices.Clone(s.Services), func(one *Service) bool { return !keep(one.Prefix) })
	}
	dir, followed := path.Clean("/"+name), followedBy(name, balancers)
	if len(followed) > 0 && !IsAtOrBelow(followed[0], dir) {
		return filter(func(prefix string) bool { return slices.Contains(followed, prefix) })
	}
	if found := filter(func(prefix string) bool { return IsAtOrBelow(prefix, dir) }); len(found) > 0 {
		return found
	}
	found := filter(func(prefix string) bool { return prefix == joinedDir(name) })
	if len(found) > 0 || dir == "/" {
		return found
	}
	return without(s.mixed, func(one *Service) bool { return !IsAtOrBelow(one.Prefix, dir) })
}

// followedBy returns the prefixes of those load balancers that a name of a service stands for. They are sorted by prefix.
func followedBy(name string, balancers []hoststate.Balancer) (prefixes []string) {
	dir := path.Clean("/" + name)
	for _, matches := range []func(*hoststate.Balancer) bool{
		func(b *hoststate.Balancer) bool { return IsAtOrBelow(b.Prefix, dir) },
		func(b *hoststate.Balancer) bool { return b.Service == name || b.Prefix == joinedDir(name) },
	} {
		for i := range balancers {
			if matches(&balancers[i]) {
				prefixes = append(prefixes, balancers[i].Prefix)
			}
		}
		if prefixes != nil {
			break
		}
	}
	return slices.Compact(prefixes)
}

// joinedDir returns where joined hosts register for the service with a name; empty if it is no such name.
func joinedDir(name string) string {
	if name == "" || strings.Contains(name, "/") {
		return ""
	}
	return dirs.Services + "/" + name
}

func isJoined(prefix string) bool { return path.Dir(prefix) == dirs.Services }

// ReadPool returns the hosts below a directory, with names that are relative to it. The deepest service speaks for each. The directory is
// named as for [Snapshot.FindServices].
func (s Source) ReadPool(ctx context.Context, name string) (dir string, hosts []hoststate.Summary, err error) {
	dir, r, prefixes, err := s.findPool(ctx, name)
	if err != nil {
		return "", nil, err
	}
	l, err := s.read(ctx, dir, true)
	if joined := joinedDir(name); err == nil && !l.exists && len(prefixes) == 0 && joined != "" {
		if l, err = s.read(ctx, joined, true); l.exists || slices.ContainsFunc(r.prefixes(), isJoined) {
			dir = joined
		}
	}
	switch {
	case err != nil:
		return "", nil, err
	case l.exists && !l.isDir:
		return "", nil, fmt.Errorf("%s: is not a directory", dir)
	case !slices.Contains(prefixes, dir):
		prefixes = append([]string{dir}, prefixes...)
	}
	snap, balancers := &Snapshot{}, r.of(prefixes...)
	if err := s.assemble(ctx, snap, prefixes, balancers, l.files, r); err != nil {
		return "", nil, err
	}
	if hosts = snap.hostsBelow(dir); !l.exists && len(balancers)+len(hosts) == 0 {
		return "", nil, fmt.Errorf("directory %s not found, and no lbsync reports on a service named %s", dir, name)
	}
	return dir, hosts, nil
}

// findPool returns the directory that a name stands for, and the prefixes that load balancers follow there: the directory itself, or else
// those below it.
func (s Source) findPool(ctx context.Context, name string) (dir string, r *reported, prefixes []string, err error) {
	dir = path.Clean("/" + name)
	if r, err = s.readReports(ctx, dir); err != nil {
		return "", nil, nil, err
	}
	if len(r.of(dir)) > 0 {
		return dir, r, []string{dir}, s.readOthers(ctx, r, DismissalDir)
	}
	if r, err = s.readAllReports(ctx); err != nil {
		return "", nil, nil, err
	}
	if prefixes = followedBy(name, r.of(r.prefixes()...)); len(prefixes) > 0 && !IsAtOrBelow(prefixes[0], dir) {
		dir, prefixes = prefixes[0], prefixes[:1]
	}
	return dir, r, prefixes, nil
}

func (s *Snapshot) hostsBelow(dir string) (all []hoststate.Summary) {
	seen := map[string]bool{}
	for _, one := range slices.Backward(s.Services) {
		for _, h := range one.Hosts {
			if h.Name = strings.TrimPrefix(one.Key(h.Name)[len(dir):], "/"); !seen[h.Name] {
				all, seen[h.Name] = append(all, h), true
			}
		}
	}
	slices.SortFunc(all, func(a, b hoststate.Summary) int { return strings.Compare(a.Name, b.Name) })
	return all
}
