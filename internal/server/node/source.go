package node

import (
	"context"
	"errors"
	"fmt"
	"time"

	"rollcall/internal/server/direct"
	"rollcall/lbsync/follow"
	"rollcall/registry"
	"rollcall/registry/client"
)

// Client returns a client of this node for other parts of this process. It needs no credential. The node answers it until it ends.
func (n *Node) Client() *client.Client {
	c, err := client.New([]string{"http://node"}, client.Options{Transport: &direct.Transport{Handler: n.inside}, Logger: n.log})
	if err != nil {
		panic("node: a fixed URL is refused: " + err.Error())
	}
	return c
}

// storeSource is the node's own store as lbsync sees it. It answers as the node answers over HTTP. lbsync does not use [Node.Client], because
// a listing takes twenty times as long with it, and a change seven times: see BenchmarkSources.
type storeSource struct {
	store *registry.Store
	ready func() error // nil once the node has the state of the other nodes
	// nodes reads the leases that other nodes own; nil for none.
	nodes follow.LeaseReader
}

// List implements [follow.Source].
func (s *storeSource) List(_ context.Context, prefix string) (follow.Listing, error) {
	key, err := s.key(prefix)
	if err != nil {
		return follow.Listing{}, fmt.Errorf("list %s: %w", prefix, err)
	}
	found, err := s.store.Get(key, registry.GetOptions{Recursive: true})
	if e, ok := errors.AsType[*registry.Error](err); ok && e.Code == registry.CodeKeyNotFound {
		return follow.Listing{Index: e.Index}, nil
	}
	if err != nil {
		return follow.Listing{}, fmt.Errorf("list %s: %w", prefix, err)
	}
	if !found.IsDir() {
		return follow.Listing{}, fmt.Errorf("list %s: not a directory", prefix)
	}
	return follow.Listing{Entries: entriesOf(key, found.Listing), Index: found.Index}, nil
}

// Next implements [follow.Source].
func (s *storeSource) Next(ctx context.Context, prefix string, index uint64) (follow.Change, error) {
	key, err := s.key(prefix)
	if err != nil {
		return follow.Change{}, fmt.Errorf("watch %s: %w", prefix, err)
	}
	watch, err := s.store.Watch(key, registry.WatchOptions{Since: index + 1, Recursive: true})
	if err != nil {
		return follow.Change{}, lostPlace(prefix, err)
	}
	defer watch.Close()
	notice, err := watch.Next(ctx)
	switch {
	case err == nil:
		return follow.ChangeOf(responseOf(notice.Event), prefix), nil
	case ctx.Err() != nil:
		return follow.Change{}, ctx.Err()
	}
	return follow.Change{}, lostPlace(prefix, err)
}

// lostPlace returns the error of Next for a watch that has failed.
func lostPlace(prefix string, err error) error {
	if e, ok := errors.AsType[*registry.Error](err); ok && e.Code == registry.CodeIndexCleared {
		return follow.ErrLostPlace
	}
	return fmt.Errorf("watch %s: %w", prefix, err)
}

// Put implements [follow.Source].
func (s *storeSource) Put(_ context.Context, key, value string, ttl time.Duration) error {
	at, err := s.key(key)
	if err == nil {
		_, err = s.store.Put(at, registry.PutOptions{Value: value, TTL: ttl})
	}
	if err != nil {
		return fmt.Errorf("set %s: %w", key, err)
	}
	return nil
}

// Lease implements [follow.LeaseReader].
func (s *storeSource) Lease(ctx context.Context, key string) (client.Lease, error) {
	at, err := s.key(key)
	if err != nil {
		return client.Lease{}, fmt.Errorf("lease of %s: %w", key, err)
	}
	found, err := s.store.Get(at, registry.GetOptions{})
	if err != nil {
		return client.Lease{}, fmt.Errorf("lease of %s: %w", key, err)
	}
	if !found.HasLease() {
		return client.Lease{}, nil
	}
	now := time.Now()
	lease := client.Lease{TTL: found.TTL(), Age: found.TTL() - found.Expiration(now).Sub(now)}
	if lease.Age == 0 && s.nodes != nil { // Another node owns it.
		return s.nodes.Lease(ctx, key)
	}
	return lease, nil
}

// key reads a key. It fails as long as the node refuses requests for keys.
func (s *storeSource) key(text string) (registry.Key, error) {
	if err := s.ready(); err != nil {
		return "", err
	}
	return registry.ParseKey(text)
}

// responseOf is an event as a client gets it.
func responseOf(e *registry.Event) *client.Response {
	r := &client.Response{Action: e.Action.String(), Node: nodeOf(e.Node)}
	if e.Prev != nil {
		r.PrevNode = nodeOf(e.Prev)
	}
	return r
}

func nodeOf(n *registry.Node) *client.Node {
	return &client.Node{Key: string(n.Key), Value: n.Value, Dir: n.IsDir(), ModifiedIndex: n.ModifiedIndex}
}
