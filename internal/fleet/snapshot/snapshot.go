// Package snapshot reads what is in a cluster: services with their hosts, drains, load balancers and routes. It is the only reader for
// commands, waits and the page, and it finds hosts by the names that users type.
//
// It reads the reports before the entries. If an entry changes in between, the reports are too old for it, so no host is taken to be
// served, or safe to stop, too early.
package snapshot

import (
	"cmp"
	"context"
	"maps"
	"path"
	"slices"
	"strings"
	"time"

	"rollcall/internal/model/dirs"
	"rollcall/internal/model/hoststate"
	"rollcall/internal/model/reports"
	"rollcall/internal/model/traffic"
	"rollcall/registry/client"
)

// A Snapshot is what a registry has about all services, or some, at one time.
type Snapshot struct {
	At       time.Time
	Services []*Service // sorted by prefix
	// Mismatches are the frontends that refuse all requests of a proxy, by the keys of their load balancers' reports.
	Mismatches map[string]traffic.Mismatch
	// Balancers, Off, Routes and Settings are only in a snapshot of all services.
	Balancers []Balancer
	Off       []OffBalancer
	Routes    *Routes
	Settings  *Settings
	// HTTPS is nil without [Source.WithHTTPS], if the cluster has none, and if the caller may not read it.
	HTTPS *HTTPS
	// Marks are all drain marks and questions.
	Marks hoststate.Marks
	// Roster has the enrolled load balancers. It is only in a snapshot of all services.
	Roster hoststate.Roster
	// Machines has the load balancers of each machine. It is only in a snapshot of all services, and not with [Source.FullNames].
	Machines reports.Machines
	// InTransition has the names in [hoststate.TransitionDir]. It is only in a snapshot of all services.
	InTransition map[string]bool
	// NoHistory is why missing hosts are unknown; nil if they are known.
	NoHistory error
	// HasSecrets is true if a [Store] has left out a service that load balancers follow.
	HasSecrets bool
	// Denied are the directories that the caller may not read. Hidden is the prefix of some service in one of them; empty for none.
	Denied []string
	Hidden string

	ended []client.HostChange // the hosts that have expired or were removed, as far as the node remembers
	kinds map[string]dirKind  // by prefix; only in a snapshot of all services
	mixed []*Service          // the directories of [mixedDir], which are found only by name
}

// A Service is one with its hosts, which are sorted by name.
type Service struct {
	hoststate.Service
	Hosts []hoststate.Summary
}

// Host returns the one with a name; nil if there is none.
func (s *Service) Host(name string) *hoststate.Summary {
	if i, there := slices.BinarySearchFunc(s.Hosts, name, func(h hoststate.Summary, name string) int { return strings.Compare(h.Name, name) }); there {
		return &s.Hosts[i]
	}
	return nil
}

// Read returns everything.
func (s Source) Read(ctx context.Context) (*Snapshot, error) {
	snap, r, err := s.readAllServices(ctx)
	if err != nil {
		return nil, err
	}
	snap.Balancers = r.balancers()
	snap.Off = r.off(snap.Balancers)
	snap.InTransition = map[string]bool{}
	for _, f := range r.in(hoststate.TransitionDir) {
		if strings.HasSuffix(f.Key, hoststate.TransitionKey("", f.Value)) { // Each speaks only for itself.
			snap.InTransition[f.Value] = true
		}
	}
	for i, b := range snap.Balancers {
		snap.Balancers[i].Prefixes = slices.DeleteFunc(slices.Clone(b.Prefixes), func(prefix string) bool { return s.Store.hides(path.Clean("/" + prefix)) })
	}
	if err := s.addRoutes(ctx, snap, r); err != nil {
		return snap, err
	}
	if err := s.addHTTPS(ctx, snap, r); err != nil {
		return snap, err
	}
	return snap, s.addSettings(ctx, snap, r)
}

func (s Source) readAllServices(ctx context.Context) (*Snapshot, *reported, error) {
	r, err := s.readAllReports(ctx)
	if err != nil {
		return nil, nil, err
	}
	root, err := s.readEntries(ctx, r)
	if err != nil {
		return nil, nil, err
	}
	snap := &Snapshot{Denied: root.denied, Roster: r.roster, Machines: r.machines}
	followed := slices.DeleteFunc(r.prefixes(), func(prefix string) bool {
		isDenied := isInAny(prefix, snap.Denied)
		if isDenied {
			snap.Hidden = prefix
		}
		snap.HasSecrets = snap.HasSecrets || s.Store.hides(prefix)
		return isDenied || s.Store.hides(prefix)
	})
	snap.kinds = classify(followed, r.offPrefixes(), root.files)
	prefixes := slices.Sorted(maps.Keys(snap.kinds))
	err = s.assemble(ctx, snap, prefixes, r.of(prefixes...), root.files, r)
	if !s.FullNames {
		snap.shortenNames(root.files)
	}
	snap.setMixedAside()
	return snap, r, err
}

// readEntries returns all files that may be hosts.
func (s Source) readEntries(ctx context.Context, r *reported) (all listing, err error) {
	if !s.OnlyFollowed {
		return s.tree(ctx, "/")
	}
	prefixes := slices.Concat(r.prefixes(), r.offPrefixes())
	slices.Sort(prefixes)
	for _, prefix := range slices.Compact(prefixes) {
		l, err := s.tree(ctx, prefix)
		if err != nil {
			return all, err
		}
		all.files = append(all.files, l.files...)
	}
	return all, nil
}

// ReadServices returns the services of some load balancers, without traffic and history.
func (s Source) ReadServices(ctx context.Context, balancers []hoststate.Balancer) (*Snapshot, error) {
	var prefixes []string
	var files []File
	for i := range balancers {
		if prefix := balancers[i].Prefix; !slices.Contains(prefixes, prefix) {
			l, err := s.read(ctx, prefix, true)
			if err != nil {
				return nil, err
			}
			prefixes, files = append(prefixes, prefix), append(files, l.files...)
		}
	}
	slices.Sort(prefixes)
	snap := &Snapshot{}
	return snap, s.assemble(ctx, snap, prefixes, balancers, files, nil)
}

// assemble gives a snapshot the services with some prefixes. It reads their drains, and with all reports also their traffic and history.
func (s Source) assemble(ctx context.Context, snap *Snapshot, prefixes []string, balancers []hoststate.Balancer, files []File, r *reported) error {
	all := make(services, len(prefixes))
	for _, prefix := range prefixes {
		all[prefix] = &Service{Prefix: prefix, Entries: map[string]hoststate.Entry{}, Missing: map[string]hoststate.Missing{}}
		snap.Services = append(snap.Services, all[prefix])
	}
	for _, b := range balancers {
		all[b.Prefix].Balancers = append(all[b.Prefix].Balancers, b)
	}
	for _, f := range files {
		all.above(f.Key, func(one *Service, name string) { one.Entries[name] = f.Entry })
	}
	err := s.addMarks(ctx, snap, all, balancers, r != nil)
	if err == nil && r != nil {
		err = s.AddTraffic(ctx, snap)
	}
	if err == nil && r != nil && s.At.IsZero() {
		err = s.addHistory(ctx, snap, all, r)
	}
	snap.At = cmp.Or(s.At, s.Now())
	for _, one := range snap.Services {
		one.Hosts = one.Summarize(snap.At)
	}
	return err
}

// services are by their prefixes.
type services map[string]*Service

// above visits those that have a key below them, with its name there.
func (all services) above(key string, visit func(one *Service, name string)) {
	for i := range len(key) {
		if key[i] == '/' && all[key[:max(i, 1)]] != nil {
			visit(all[key[:max(i, 1)]], key[i+1:])
		}
	}
}

// addMarks fails for a caller who may not read them, unless the snapshot is only shown.
func (s Source) addMarks(ctx context.Context, snap *Snapshot, all services, balancers []hoststate.Balancer, isShown bool) error {
	read := s.tree
	if isShown {
		read = s.treeIfAllowed
	}
	l, err := read(ctx, dirs.Drains)
	snap.Marks, snap.Denied = make(hoststate.Marks, len(l.files)), append(snap.Denied, l.denied...)
	for _, one := range all {
		one.Marks = snap.Marks
	}
	for _, f := range withKeptMarks(l.files, balancers) {
		key := strings.TrimPrefix(f.Key, dirs.Drains)
		snap.Marks[key] = f.Value
		all.above(key, func(one *Service, name string) { one.Drained = append(one.Drained, name) })
	}
	return err
}

// ServiceOf returns the service that a key is below, the nearest of several, and the key's name there. It is nil if there is none.
func (s *Snapshot) ServiceOf(key string) (*Service, string) {
	for _, one := range slices.Backward(s.Services) {
		if name, isBelow := one.Name(key); isBelow {
			return one, name
		}
	}
	return nil, ""
}

// IsSafeToStop reports whether the host of a key has load balancers, and each has confirmed that it does not use the host.
func (s *Snapshot) IsSafeToStop(key string) (isSafe bool) {
	for _, one := range s.Services {
		if name, isBelow := one.Name(key); isBelow && len(one.Balancers) > 0 {
			isSafe = one.IsReleased(name, s.At) && !s.Roster.HoldsElsewhere(key, one.Host(name).Addrs())
			if !isSafe {
				return false
			}
		}
	}
	return isSafe
}
