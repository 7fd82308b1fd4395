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
//
// That takes longer than a wait allows for the first sign of an agent, above all in an overload. So the node gives that sign.

// rewatchInterval is the time between two attempts to watch the questions.
const rewatchInterval = 5 * time.Second

// quietEntries has the connection of the latest heartbeat of each quiet entry. The zero value is ready for concurrent use.
type quietEntries struct {
	mu    sync.Mutex                       // guards what follows
	limit int                              // the size at which the keys that no longer exist are removed from conns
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
		message := notice.Node
		if n.quiet.end(registry.Key(strings.TrimPrefix(string(message.Key), dirs.Checks))) {
			n.acknowledge(message)
		}
	}
}

// acknowledge marks a question as pending, and leaves it for the agent to read.
func (n *Node) acknowledge(message *registry.Node) {
	question := healthcheck.Parse(message.Value).Question
	if question == "" {
		return
	}
	pending := healthcheck.Message{Question: question, Pending: []string{question}}
	options := registry.PutOptions{Value: pending.Value(), TTL: healthcheck.TTL, PrevValue: message.Value}
	_, _ = n.store.Put(message.Key, options) // The agent may have answered already.
}

// end hangs up on the agent of an entry. It reports whether the entry was quiet, and its agent still connected.
func (q *quietEntries) end(entry registry.Key) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	c := q.conns[entry]
	delete(q.conns, entry)
	return c != nil && c.HangUp()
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
