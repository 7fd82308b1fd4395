package node

import (
	"net/http"
	"time"

	"rollcall/registry"
)

// Name is the node's name.
func (n *Node) Name() string { return n.cfg.Name }

// Store is the node's store.
func (n *Node) Store() *registry.Store { return n.store }

// IsResyncing reports whether the data directory does not hold all that the node had.
func (n *Node) IsResyncing() bool { return n.data.isResyncing() }

// IndexTag is the tag of an index.
func IndexTag(index uint64) uint64 {
	_, tag := registry.IndexAhead(index, time.Now())
	return tag
}

// TagOf is the tag that a node of that name begins with.
func TagOf(name string) uint64 { return tagOf(name) }

// SetPatience sets how long a request waits for the end of a departure.
func (n *Node) SetPatience(d time.Duration) { n.hosts.patience = d }

// Handler is what answers at the client port.
func (n *Node) Handler() http.Handler { return n.handler }
