// Package kubernetes keeps the pods of labelled Services in the registry. It only lists and watches, so it speaks plain HTTP.
package kubernetes

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"path"
	"reflect"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"rollcall/internal/base/faults"
	"rollcall/internal/base/notify"
	"rollcall/internal/model/dirs"
	"rollcall/internal/ops/machines"
	"rollcall/internal/ops/routes"
	"rollcall/internal/register/hooks"
	"rollcall/internal/security/enroll"
	"rollcall/registry/client"
)

// hooksDir holds the lease of each group, and the ports that its Services use.
const hooksDir = enroll.HooksDir

// A Sync keeps one group for each value of the label. Of several with the same name, one works at a time.
type Sync struct {
	API *API
	// Namespace is that of the Services; * is all.
	Namespace string
	// Group tells this cluster's entries from those of others. It may be empty.
	Group string
	// Cluster tells them apart without a Group, as long as their pods have different names. It is empty, or a dot and an ID.
	Cluster string
	// Services are those in the certificate of a joined sync, sorted. With nil, it tries all.
	Services     []string
	Machines     *machines.Machines
	DrainTimeout time.Duration
	Log          *slog.Logger
	// Faults gets the failures of the API, and the Services whose port is unclear. It may be nil.
	Faults *faults.Set

	foreign string // the Services of other services that the log has
}

// Run works, or waits for its turn, until ctx ends. While the API does not answer, the entries stay.
func (s *Sync) Run(ctx context.Context) {
	v := &view{log: s.Log, faults: s.Faults}
	var running sync.WaitGroup
	defer running.Wait()
	running.Go(func() { v.run(ctx, s.API, s.Namespace) })
	l := &lease{client: s.Machines.Client, key: s.leaseKey(), view: v, log: s.Log}
	routes := &routeSync{sync: s, lease: l, claims: map[string]*routes.Claims{}}
	l.lead(ctx, func(ctx context.Context) { s.follow(ctx, v, routes) })
}

// follow writes what a view has, until ctx ends.
func (s *Sync) follow(ctx context.Context, v *view, routes *routeSync) {
	var running sync.WaitGroup
	defer running.Wait()
	running.Go(func() { routes.run(ctx) })
	services := s.registered(ctx)
	for name, one := range services {
		running.Go(one.prepare(ctx, s.group(name), s.Faults))
	}
	defer s.reportForeign(ctx, nil)
	v.listen(func(all map[string]endpointSlice) { s.update(ctx, services, all, &running) })
	defer v.listen(nil)
	<-ctx.Done()
}

// registered returns the services that have entries of an earlier run. Their Services may have been deleted since. If the registry does not
// tell, such entries expire.
func (s *Sync) registered(ctx context.Context) map[string]*service {
	found := map[string]*service{}
	for _, parent := range []string{"/", dirs.Services} {
		root, err := s.Machines.Client.Get(ctx, parent, client.GetOptions{})
		if err != nil {
			continue
		}
		for _, dir := range root.Node.Nodes {
			if entries, _ := s.group(dir.Key).Entries(ctx); len(entries) > 0 && s.allows(path.Base(dir.Key)) {
				found[path.Base(dir.Key)] = &service{naming: s.naming()}
			}
		}
	}
	return found
}

func (s *Sync) naming() naming {
	return naming{group: s.Group, unnamed: strings.TrimSuffix("kubernetes."+s.Namespace, ".*") + s.Cluster}
}

// name returns that of the groups.
func (s *Sync) name() string { return cmp.Or(s.Group, s.naming().unnamed) }

func (s *Sync) group(name string) *hooks.Group {
	return &hooks.Group{Name: s.name(), Service: name, Machines: s.Machines, DrainTimeout: s.DrainTimeout, Period: hooks.SyncPeriod, Log: s.Log.With("service", name)}
}

// update gives each service its slices. It starts the groups of new ones, and ends those whose last pods have had their time to leave.
func (s *Sync) update(ctx context.Context, services map[string]*service, all map[string]endpointSlice, running *sync.WaitGroup) {
	s.reportForeign(ctx, all)
	byService := map[string][]endpointSlice{}
	for _, id := range slices.Sorted(maps.Keys(all)) {
		if name := all[id].Metadata.Labels[serviceLabel]; name != "" && s.allows(name) {
			byService[name], services[name] = append(byService[name], all[id]), cmp.Or(services[name], &service{naming: s.naming()})
		}
	}
	for name, one := range services {
		one.set(byService[name])
		switch {
		case one.stop == nil:
			running.Go(one.prepare(ctx, s.group(name), s.Faults))
		case byService[name] == nil && time.Since(one.changedAt) > s.DrainTimeout+time.Minute:
			one.stop()
			delete(services, name)
		}
	}
}

// A service is the [hooks.Source] of one directory.
type service struct {
	naming    naming
	slices    atomic.Pointer[[]endpointSlice]
	changed   chan struct{} // one slot
	changedAt time.Time
	stop      context.CancelFunc // nil before its group runs
	group     *hooks.Group
	noteFault func(error)
	told      string // the problem that the log has
	// inherited are the entries without a group at the first look. Later ones are from a process that is terminating, and pods do not keep them.
	inherited map[string]hooks.Member

	mu    sync.Mutex
	ended map[string]time.Time // guarded by mu; since when, by the names of pods
}

// prepare makes the service the source of a group, and returns what runs that.
func (s *service) prepare(ctx context.Context, g *hooks.Group, set *faults.Set) (run func()) {
	s.noteFault = func(err error) { set.Note(faults.Config, g.Service, err) }
	s.changed, s.group = make(chan struct{}, 1), g
	g.Source, g.Changed = s, s.changed
	ctx, s.stop = context.WithCancel(ctx)
	return func() {
		g.Run(ctx)
		s.noteFault(nil)
	}
}

func (s *service) set(all []endpointSlice) {
	previous := s.slices.Swap(&all)
	if reflect.DeepEqual(previous, &all) {
		return
	}
	if previous != nil {
		s.noteEnded(*previous, all)
	}
	s.changedAt = time.Now()
	notify.Wake(s.changed)
}

// noteEnded records the terminating pods that have left their slices. Other pods leave while they run: when a selector or a label changes,
// when they move to another slice, or when a whole slice is deleted.
func (s *service) noteEnded(previous, all []endpointSlice) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ended == nil {
		s.ended = map[string]time.Time{}
	}
	maps.DeleteFunc(s.ended, func(_ string, since time.Time) bool { return time.Since(since) > hooks.EndWatch })
	for _, slice := range previous {
		exists := slices.ContainsFunc(all, func(other endpointSlice) bool { return other.id() == slice.id() })
		for _, e := range slice.Endpoints {
			if _, serves := e.state(); e.Conditions.Terminating && (exists || !serves) {
				s.ended[slice.nameOf(e)] = time.Now()
			}
		}
	}
	for _, slice := range all {
		for _, e := range slice.Endpoints {
			delete(s.ended, slice.nameOf(e))
		}
	}
}

// Ended implements [hooks.EndSource].
func (s *service) Ended(_ context.Context, names []string) ([]string, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	keys := map[string]bool{}
	for pod := range s.ended {
		keys[pod], keys[s.naming.key(pod)] = true, true
	}
	return slices.DeleteFunc(slices.Clone(names), func(name string) bool { return !keys[name] }), nil
}

// Members implements [hooks.Source]. A slice whose port is unclear does not hold up the others.
func (s *service) Members(ctx context.Context, registered map[string]hooks.Member) (map[string]hooks.Member, error) {
	all := s.slices.Load()
	if all == nil { // The API has not answered yet.
		return registered, nil
	}
	own, unnamed, err := s.naming.entries(ctx, s.group)
	if err != nil {
		return nil, err
	}
	pods := s.pods(ctx, *all, registered, unnamed)
	if s.inherited == nil {
		s.inherited = maps.Clone(unnamed)
	}
	maps.DeleteFunc(unnamed, func(name string, m hooks.Member) bool { return s.inherited[name].Addr != m.Addr })
	return s.naming.keyed(pods, registered, own, unnamed), nil
}

// pods returns those of some slices, and saves their ports. A group that has just got its name continues with the ports that it used without.
func (s *service) pods(ctx context.Context, all []endpointSlice, registered, unnamed map[string]hooks.Member) map[string]hooks.Member {
	c, portsKey := s.group.Machines.Client, func(group string) string { return hooksDir + group + ":" + s.group.Service }
	previous, used := readPorts(ctx, c, portsKey(s.group.Name)), usedPorts{}
	known := previous
	if len(previous) == 0 && s.naming.group != "" {
		known = readPorts(ctx, c, portsKey(s.naming.unnamed))
	}
	if len(registered) == 0 {
		registered = unnamed
	}
	pods, problems := map[string]hooks.Member{}, map[string]error{}
	for _, slice := range all {
		name := slice.service()
		port, problem := slice.port(known[name], registered)
		used[name], problems[name] = append(used[name], port), cmp.Or(problems[name], problem)
		slice.addTo(pods, port)
	}
	used.save(ctx, c, portsKey(s.group.Name), previous, known)
	s.report(ctx, problems)
	return pods
}

// report records the problems of Services as a fault, and logs them when they change.
func (s *service) report(ctx context.Context, problems map[string]error) {
	var all error
	for _, name := range slices.Sorted(maps.Keys(problems)) {
		all = errors.Join(all, problems[name])
	}
	if all != nil && all.Error() != s.told {
		s.group.Log.WarnContext(ctx, "failed to determine the port of a Service", "error", all)
	}
	s.told = fmt.Sprint(all)
	s.noteFault(all)
}
