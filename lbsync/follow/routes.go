package follow

import (
	"context"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"rollcall/internal/model/dirs"
	"rollcall/internal/model/pool"
	"rollcall/internal/model/route"
	"rollcall/lbsync/guard"
)

// removalAge is how long a deletion is remembered. Each load balancer's table has taken it long before.
const removalAge = 10 * time.Minute

// Routes follows the routes in the registry.
type Routes struct {
	mirror   *mirror
	limits   route.Limits
	watchers []chan<- struct{}
	*routesState
}

// A routesState is what is known of the routes. The next configuration takes it over.
type routesState struct {
	mu        sync.Mutex // guards what follows
	isKnown   bool       // whether the registry has answered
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

// newRoutes returns routes that save their ledger in a file, unless its path is empty.
func newRoutes(limits route.Limits, o Options, ledgerFile string) *Routes {
	r := &Routes{limits: limits, routesState: &routesState{deletedAt: map[route.Name]time.Time{}, marks: map[string]routeMark{}}}
	r.mirror = o.newMirror(dirs.Routes, r)
	r.mirror.ledger = o.newLedger(dirs.Routes, ledgerFile, routeRules)
	r.mirror.needsCause = isRouteKey
	return r
}

func isRouteKey(key string) bool {
	_, _, isMark := route.ParseMark(key)
	return !isMark
}

// routeRules put nothing back into a listing: a load balancer keeps a route that is missing, and reports it.
var routeRules = ledgerRules{
	ignores:         func(key string) bool { return !isRouteKey(key) },
	isVoid:          func(string) bool { return false },
	yieldsToRestore: isDeletion,
	isSuperseded:    isOldTombstone,
}

// isOldTombstone reports whether a key is the tombstone of a route that was set again afterwards.
func isOldTombstone(key string, tombstone version, facts map[string]fact) bool {
	name, id, isMark := route.ParseMark(key)
	return isMark && id == "" && slices.ContainsFunc([]string{name.Key(), name.HostKey()}, func(key string) bool {
		known := facts[strings.TrimPrefix(key, dirs.Routes+"/")]
		return !known.Removed && known.Version > tombstone
	})
}

// withKept returns a snapshot's entries with the newer ones that the ledger has left out.
func (r *Routes) withKept(entries route.Entries) route.Entries {
	if r.mirror.ledger == nil {
		return entries
	}
	entries = slices.Clone(entries)
	for key, value := range r.mirror.ledger.values() {
		entries = entries.Set(route.ParseEntry(key, value))
	}
	return entries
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
	s := &RouteSnapshot{Questions: map[string]route.Name{}, Known: r.isKnown, Err: r.err}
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

// update counts a missing route as removed only if the registry has shown its deletion or its expiry.
func (r *Routes) update(_ context.Context, u update) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for key, cause := range u.removed {
		if cause != guard.CauseUnknown {
			r.deleteLocked(key)
		}
	}
	if u.isListing {
		r.isKnown = true
		r.err = nil
		r.parseLocked(u.entries)
		maps.DeleteFunc(r.deletedAt, func(_ route.Name, at time.Time) bool { return time.Since(at) > removalAge })
	} else {
		r.setLocked(u.set)
	}
	r.publishLocked()
}

func (r *Routes) fail(err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.isKnown { // Later the routes stay, and the services say that the registry is away.
		r.err = err
		r.publishLocked()
	}
}

func (r *Routes) publishLocked() {
	r.snapshot = nil
	wake(r.watchers)
}

func (r *Routes) setLocked(keys []pool.Entry) {
	for _, key := range keys {
		e, isRoute := r.parseOneLocked(key)
		if isRoute {
			r.entries = r.entries.Set(e)
		}
	}
}

func (r *Routes) deleteLocked(key string) {
	if !isRouteKey(key) {
		delete(r.marks, key)
		return
	}
	e := route.ParseEntry(key, "")
	r.entries = r.entries.Delete(e)
	r.deletedAt[e.Name] = time.Now()
}

// parseLocked replaces all routes and marks.
func (r *Routes) parseLocked(keys entrySet) {
	r.entries = make(route.Entries, 0, keys.len())
	clear(r.marks)
	for key := range keys.all {
		e, isRoute := r.parseOneLocked(key)
		if isRoute {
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
	e.IsUndeleted = r.mirror.ledger != nil && r.mirror.ledger.isUndeleted(key.Key)
	return r.limits.Apply(e), true
}

// inherit takes over what is known. The limits may be others now.
func (r *Routes) inherit(previous *Routes) {
	r.mirror.inherit(previous.mirror)
	r.routesState = previous.routesState
	r.mu.Lock()
	defer r.mu.Unlock()
	r.parseLocked(r.mirror.entries)
	r.publishLocked()
}
