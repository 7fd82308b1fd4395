package follow

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"rollcall/internal/fleet/route"
	"rollcall/lbsync/pool"
	"rollcall/lbsync/timing"
)

// removalAge is how long a deletion is remembered. Each load balancer's table has taken it long before.
const removalAge = 10 * time.Minute

// Routes follows the routes in the registry.
type Routes struct {
	source   Source
	timing   timing.Delays
	limits   route.Limits
	watchers []chan<- struct{}
	*routesState
}

// A routesState is what is known of the routes. The next configuration takes it over.
type routesState struct {
	mu        sync.Mutex        // guards what follows
	values    map[string]string // by key; nil until the registry has answered
	index     uint64
	entries   route.Entries
	deletedAt map[route.Name]time.Time
	marks     map[string]routeMark // by key
	err       error                // of the latest request
	snapshot  *RouteSnapshot       // nil: something has changed since
}

// A routeMark is a question, or without an id a tombstone.
type routeMark struct {
	name route.Name
	id   string
}

// A RouteSnapshot is what the registry has said about routes. Nobody changes it.
type RouteSnapshot struct {
	route.Registry
	// Questions are the names that somebody waits for, by the ids of the questions.
	Questions map[string]route.Name
	// Known is false until the registry has answered. Then Err says why it does not.
	Known bool
	Err   error
}

func newRoutes(limits route.Limits, o Options) *Routes {
	return &Routes{
		source: o.Source, timing: o.Timing, limits: limits,
		routesState: &routesState{deletedAt: map[route.Name]time.Time{}, marks: map[string]routeMark{}},
	}
}

// Watch adds a signal with one slot for each change. Call it before the Follower runs.
func (r *Routes) Watch(changed chan<- struct{}) { r.watchers = append(r.watchers, changed) }

// Snapshot returns the same pointer until something changes.
func (r *Routes) Snapshot() *RouteSnapshot {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.snapshot != nil {
		return r.snapshot
	}
	s := &RouteSnapshot{Questions: map[string]route.Name{}, Known: r.values != nil, Err: r.err}
	s.Entries, s.Removed = slices.Clone(r.entries), map[route.Name]bool{}
	removed := slices.Collect(maps.Keys(r.deletedAt))
	for _, m := range r.marks {
		if m.id == "" {
			removed = append(removed, m.name)
		} else {
			s.Questions[m.id] = m.name
		}
	}
	for _, name := range removed {
		if e, there := r.entries.Find(name); !there || e.FromHost {
			s.Removed[name] = true
		}
	}
	r.snapshot = s
	return s
}

// run keeps the routes up to date until ctx ends.
func (r *Routes) run(ctx context.Context) {
	for failures := 0; ctx.Err() == nil; {
		began := time.Now()
		err := r.list(ctx)
		if err == nil {
			err = r.watch(ctx)
		}
		if failures++; err == nil && time.Since(began) > r.timing.RetryMax {
			failures = 0
		} else if err != nil || failures > freeRelists {
			timing.Sleep(ctx, r.timing.RegistryRetry(failures))
		}
	}
}

// list replaces the keys by a listing. A missing route counts as removed only if the registry's history shows its deletion.
func (r *Routes) list(ctx context.Context) error {
	listing, err := r.source.List(ctx, route.Dir)
	if err != nil {
		r.noteFailure(ctx, err)
		return err
	}
	values := make(map[string]string, len(listing.Entries))
	for _, e := range listing.Entries {
		values[e.Key] = e.Value
	}
	var changes []Change
	if missing, after := r.missingIn(values); len(missing) > 0 {
		changes, _ = history(ctx, r.source, route.Dir, missing, after, listing.Index)
	}
	if ctx.Err() != nil {
		return ctx.Err() // The next configuration reads the history again.
	}
	r.change(func() {
		for _, c := range changes {
			r.applyLocked(c)
		}
		r.values, r.index, r.err = values, listing.Index, nil
		r.parseLocked()
		maps.DeleteFunc(r.deletedAt, func(_ route.Name, at time.Time) bool { return time.Since(at) > removalAge })
	})
	return nil
}

// missingIn returns the keys of the routes that a listing lacks, and the index at which they were there.
func (r *Routes) missingIn(listed map[string]string) (missing map[string]bool, after uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	missing = map[string]bool{}
	for key := range r.values {
		_, isListed := listed[key]
		if _, isMark := r.marks[key]; !isListed && !isMark {
			missing[key] = true
		}
	}
	return missing, r.index
}

func (r *Routes) noteFailure(ctx context.Context, err error) {
	if ctx.Err() == nil && r.values == nil { // Later the routes stay, and the services say that the registry is away.
		r.change(func() { r.err = err })
	}
}

// watch applies changes, and returns nil when it is time to list again.
func (r *Routes) watch(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, r.timing.NextListing())
	defer cancel()
	for {
		c, err := r.source.Next(ctx, route.Dir, r.index) // Only this goroutine changes the index.
		switch {
		case errors.Is(err, ErrLostPlace) || ctx.Err() != nil:
			return nil
		case err != nil:
			return err
		case c.Kind == ChangeOther || c.Index <= r.index:
			return nil
		}
		r.change(func() { r.index = c.Index; r.applyLocked(c) })
	}
}

func (r *Routes) change(change func()) {
	r.mu.Lock()
	change()
	r.snapshot = nil
	r.mu.Unlock()
	wake(r.watchers)
}

func (r *Routes) applyLocked(c Change) {
	if c.Kind == ChangeSet {
		r.values[c.Key] = c.Value
		if e, isRoute := r.parseOneLocked(c.Entry); isRoute {
			r.entries = r.entries.Set(e)
		}
	}
	for _, key := range c.removes(maps.Keys(r.values)) {
		r.deleteLocked(key)
	}
}

func (r *Routes) deleteLocked(key string) {
	delete(r.values, key)
	if _, _, isMark := route.ParseMark(key); isMark {
		delete(r.marks, key)
		return
	}
	e := route.ParseEntry(key, "")
	r.entries, r.deletedAt[e.Name] = r.entries.Delete(e), time.Now()
}

// parseLocked reads all values again.
func (r *Routes) parseLocked() {
	r.entries = make(route.Entries, 0, len(r.values))
	clear(r.marks)
	for key, value := range r.values {
		if e, isRoute := r.parseOneLocked(pool.Entry{Key: key, Value: value}); isRoute {
			r.entries = append(r.entries, e)
		}
	}
	r.entries.Sort()
}

// parseOneLocked returns a route, or records a mark.
func (r *Routes) parseOneLocked(key pool.Entry) (e route.Entry, isRoute bool) {
	if name, id, isMark := route.ParseMark(key.Key); isMark {
		r.marks[key.Key] = routeMark{name, id}
		return e, false
	}
	if e = route.ParseEntry(key.Key, key.Value); !e.FromHost {
		delete(r.deletedAt, e.Name)
	}
	return r.limits.Apply(e), true
}

// succeed takes over what is known. The limits may be others now.
func (r *Routes) succeed(previous *Routes) {
	r.routesState = previous.routesState
	r.change(r.parseLocked)
}
