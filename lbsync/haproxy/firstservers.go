package haproxy

import (
	"slices"
	"time"
)

// maxReloadWait is how long a backend stays without servers for the sake of its new settings.
const maxReloadWait = 5 * time.Second

// A reloadWait keeps the first servers out of a backend until a reload has brought its settings. It outlasts workers, because the rollback
// of a failed reload starts a new one.
type reloadWait struct {
	// until is zero while the worker has the file's structure.
	until time.Time
	// backends are those whose servers the latest plan has left out.
	backends map[string]bool
}

// observe takes the result of a comparison, before its plan is made.
func (w *reloadWait) observe(sameStructure bool) {
	if sameStructure {
		*w = reloadWait{}
		return
	}
	w.backends = map[string]bool{}
	if w.until.IsZero() {
		w.until = time.Now().Add(maxReloadWait)
	}
}

// end lets servers join with the previous settings if the reload that begins now fails.
func (w *reloadWait) end() { w.until = time.Now() }

// holdFirst revises the changes of a backend, so that it does not begin to serve with outdated settings.
func (p *planner) holdFirst(b *backend, changes []change) []change {
	wait := &p.cache.reloadWait
	if !time.Now().Before(wait.until) || !p.changesSettings(b.name) || p.worker.backends[b.name].anyTakesTraffic(nil) {
		return changes
	}
	wait.backends[b.name] = true
	return slices.DeleteFunc(changes, func(c change) bool { return c.kind == kindAdd || c.kind == kindEnable })
}
