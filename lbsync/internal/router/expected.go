package router

import (
	"context"
	"maps"
	"slices"
	"strings"
	"sync"

	"rollcall/lbsync/config"
	"rollcall/lbsync/follow"
	"rollcall/lbsync/pool"
)

// Expected are the directories of wildcards that the registry has, and that a Syncer has not been given yet. A new route to one
// of them waits, where it would otherwise answer 503. It is safe for concurrent use.
type Expected struct {
	// Changed is called when a route may have no more reason to wait.
	Changed func()

	mu         sync.Mutex // guards what follows
	configured map[string]config.Service
	byPrefix   map[string]map[string]bool // nil for a prefix that the registry has not listed yet
}

// Observe returns a discovery that also shows e the directories that are not configured.
func (e *Expected) Observe(d follow.Discovery, configured map[string]config.Service) follow.Discovery {
	e.configured, e.byPrefix = configured, map[string]map[string]bool{}
	for _, prefix := range d.Prefixes {
		e.byPrefix[prefix] = nil
	}
	return follow.Discovery{
		Prefixes: d.Prefixes,
		Listed: func(prefix string, entries []pool.Entry) {
			e.add(prefix, entries, true)
			e.Changed()
			d.Listed(prefix, entries)
		},
		Changed: func(ctx context.Context, prefix string, c follow.Change) bool {
			if c.Kind == follow.ChangeSet {
				e.add(prefix, []pool.Entry{c.Entry}, false)
			}
			return d.Changed(ctx, prefix, c)
		},
	}
}

func (e *Expected) add(prefix string, entries []pool.Entry, isListing bool) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if isListing {
		e.byPrefix[prefix] = map[string]bool{}
	}
	for _, entry := range entries {
		name, _, isBelow := strings.Cut(entry.Key, "/")
		if _, isConfigured := e.configured[name]; isBelow && !isConfigured {
			e.byPrefix[prefix][name] = true
		}
	}
}

// Settle records the services that all routers have been given.
func (e *Expected) Settle(configured map[string]config.Service) {
	e.mu.Lock()
	e.configured = configured
	for _, names := range e.byPrefix {
		maps.DeleteFunc(names, func(name string, _ bool) bool { _, isConfigured := configured[name]; return isConfigured })
	}
	e.mu.Unlock()
	e.Changed()
}

// names returns the services. If unlisted, the registry has not listed some prefix yet, which may have any name.
func (e *Expected) names() (names []string, unlisted bool) {
	e.mu.Lock()
	defer e.mu.Unlock()
	for _, below := range e.byPrefix {
		names, unlisted = slices.AppendSeq(names, maps.Keys(below)), unlisted || below == nil
	}
	return names, unlisted
}
