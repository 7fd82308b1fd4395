package why

import (
	"strings"
	"sync"

	"rollcall/registry"
	"rollcall/registry/httpapi"
)

// maxClients is of how many changes the clients are remembered.
const maxClients = 10_000

// Clients remembers which clients have made the latest changes at this node. It is safe for concurrent use.
type Clients struct {
	mu    sync.Mutex
	from  map[uint64]string // by the index of the change
	order []uint64          // the oldest first
}

// Add remembers the client of a change.
func (c *Clients) Add(change httpapi.Change) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.from == nil {
		c.from = map[uint64]string{}
	}
	c.from[change.Index] = strings.TrimSpace(change.Caller + " " + change.From)
	if c.order = append(c.order, change.Index); len(c.order) > maxClients {
		delete(c.from, c.order[0])
		c.order = c.order[1:]
	}
}

// of returns the client of the change with an index, empty for unknown.
func (c *Clients) of(index uint64) string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.from[index]
}

// Writer returns the client that has given an entry its value. It is empty if that was at another node, or long ago.
func (c *Clients) Writer(store *registry.Store, key registry.Key) string {
	events := store.Events(key)
	if len(events) == 0 {
		return ""
	}
	return c.of(events[len(events)-1].Index())
}
