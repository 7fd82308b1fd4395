package node

import (
	"context"
	"maps"
	"net/http"
	"strings"
	"sync"
	"time"

	"rollcall/internal/base/sleep"
	"rollcall/internal/model/dirs"
	"rollcall/internal/model/healthcheck"
	"rollcall/internal/server/admission"
	"rollcall/registry"
)

// A wait asks an agent for a new health check by writing a key. A watch for that key would double the agent's connections, and it is rarely
// written. So a node calls an entry quiet while the key does not exist, and hangs up on the agent when it appears. The agent then sends
// a heartbeat immediately, learns that the entry is not quiet, and watches until it is again.

// rewatchInterval is the time between two attempts to watch the questions.
const rewatchInterval = 5 * time.Second

// quietEntries has the connection on which each quiet entry was called so. The zero value is ready for concurrent use.
type quietEntries struct {
	mu    sync.Mutex                       // guards what follows
	limit int                              // the size at which conns loses the entries that have left
	conns map[registry.Key]*admission.Conn // nil while the node does not watch the questions
}

// isQuiet implements [httpapi.Options.Quiet].
func (n *Node) isQuiet(r *http.Request, entry registry.Key) bool {
	c := admission.ConnOf(r)
	if c == nil || !c.IsAgent() || strings.Contains(string(entry), "/_") { // The node's watch leaves hidden keys out.
		return false
	}
	q := &n.quiet
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.conns[entry] == c {
		return true
	}
	if q.conns == nil || n.has(registry.Key(healthcheck.Key(string(entry)))) {
		return false
	}
	if len(q.conns) >= q.limit {
		maps.DeleteFunc(q.conns, func(key registry.Key, _ *admission.Conn) bool { return !n.has(key) })
		q.limit = 2 * len(q.conns)
	}
	q.conns[entry] = c
	return true
}

func (n *Node) has(key registry.Key) bool {
	_, err := n.store.Get(key, registry.GetOptions{Uncounted: true})
	return err == nil
}

// wakeAgents hangs up on those whose quiet entries get a question, until ctx ends.
func (n *Node) wakeAgents(ctx context.Context) {
	for n.enroll != nil && ctx.Err() == nil {
		watch, err := n.store.Watch(dirs.Checks, registry.WatchOptions{Recursive: true, Stream: true})
		if err != nil { // The limit on watches is reached.
			sleep.For(ctx, rewatchInterval)
			continue
		}
		n.followQuestions(ctx, watch)
	}
}

// followQuestions returns when the watch loses its place.
func (n *Node) followQuestions(ctx context.Context, watch *registry.Watch) {
	defer watch.Close()
	n.quiet.reset(map[registry.Key]*admission.Conn{})
	defer n.quiet.reset(nil)
	for {
		notice, err := watch.Next(ctx)
		if err != nil {
			return
		}
		n.quiet.end(registry.Key(strings.TrimPrefix(string(notice.Event.Node.Key), dirs.Checks)))
	}
}

func (q *quietEntries) end(entry registry.Key) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if c := q.conns[entry]; c != nil {
		c.HangUp()
		delete(q.conns, entry)
	}
}

// reset ends the quiet of all entries.
func (q *quietEntries) reset(conns map[registry.Key]*admission.Conn) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for _, c := range q.conns {
		c.HangUp()
	}
	q.conns = conns
}
