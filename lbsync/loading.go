package lbsync

import (
	"sync"
	"time"

	"rollcall/internal/model/pool"
	"rollcall/lbsync/follow"
)

// loadTimeout ends the wait for a service or route that never loads. The other load balancers probably lack it too.
const loadTimeout = 15 * time.Second

// certificatesGrace prolongs that while certificates are being installed. A thousand take longer on a busy machine.
const certificatesGrace = 45 * time.Second

// loading decides whether a load balancer has got its hosts and routes since lbsync's start. Both probes ask it, and "registry join"
// reads its answer in the route report. Once it is done it stays so, also across reloads of lbsync. It is safe for concurrent use.
type loading struct {
	mu sync.Mutex // guards what follows
	// awaited are the directories that wildcards had at first, and that are no services yet; nil until they are listed.
	awaited map[string]bool
	// isApplied is true while the load balancer runs the registry's hosts of all its present services.
	isApplied bool
	// hasBackends is true once it has done so with the first services of the wildcards among them. Later ones do not count.
	hasBackends bool
	// deadline is zero until the load balancer can serve some visitors.
	deadline time.Time
	// grace is added to the deadline.
	grace  time.Duration
	isDone bool
}

// setApplied records the pools that the load balancer runs; nil after a change of its services.
func (l *loading) setApplied(snapshots []follow.Snapshot) {
	listed := 0
	for _, s := range snapshots {
		if s.Index > 0 { // A saved pool has no index.
			listed++
		}
	}
	if listed > 0 {
		l.startTimeout()
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.isApplied = listed > 0 && listed == len(snapshots)
}

func (l *loading) startTimeout() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.deadline.IsZero() {
		l.deadline = time.Now().Add(loadTimeout)
	}
}

func (l *loading) setInstalling(isInstalling bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.grace = 0
	if isInstalling {
		l.grace = certificatesGrace
	}
}

// check reports whether the loading is done.
func (l *loading) check(expected func() ([]string, bool), hasRoutes func() bool) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.isDone {
		return true
	}
	names, unlisted := expected()
	if !unlisted {
		l.updateAwaitedLocked(names)
	}
	if l.isApplied && !unlisted && len(l.awaited) == 0 {
		l.hasBackends = true
	}
	isOverdue := !l.deadline.IsZero() && time.Now().After(l.deadline.Add(l.grace))
	l.isDone = isOverdue || l.hasBackends && hasRoutes()
	return l.isDone
}

func (l *loading) updateAwaitedLocked(expected []string) {
	awaited := map[string]bool{}
	for _, name := range expected {
		isFirst := l.awaited == nil || l.awaited[name]
		if isFirst && pool.IsServiceName(name) {
			awaited[name] = true
		}
	}
	l.awaited = awaited
}
