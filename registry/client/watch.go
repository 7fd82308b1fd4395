package client

import (
	"context"
	"errors"
	"time"
)

// WatchOptions say what to watch and from where.
type WatchOptions struct {
	// AfterIndex is the index of what the caller knows already, mostly that of a listing (Response.Index): the first
	// change is the next one. 0 means from when the first poll reaches a node; what happens before that is not seen.
	AfterIndex uint64
	// Recursive watches all below a directory as well. Without it a directory's children do not count.
	Recursive bool
	// Passive is for a watch that the caller can do without, beside regular requests such as heartbeats. It sends no probes and has no say
	// in the choice of a node: Next returns an [UnavailableError] when its node fails or the client leaves it. A node refuses such a watch
	// once half of its watches or connections are in use.
	Passive bool
	// Versions asks a registry node for the Version of each change.
	Versions bool
}

// Watch returns a Watcher of a key or directory. Nothing is sent before the first Next.
func (c *Client) Watch(key string, opts WatchOptions) *Watcher {
	return &Watcher{
		client: c, key: key, recursive: opts.Recursive, passive: opts.Passive, versions: opts.Versions,
		after: opts.AfterIndex, visit: c.nodes.visit(c.nodes.first()),
	}
}

// Watcher gives the changes of a key or directory one by one, each once and in order. It holds no connection and no
// goroutine between two calls of Next, so there is nothing to close. It is for one goroutine at a time.
//
// Keep one Watcher for many changes: from its second change on, one request fetches all that are waiting at the node.
type Watcher struct {
	client    *Client
	key       string
	recursive bool
	passive   bool
	versions  bool

	after  uint64        // All changes up to this index are known; 0 before the first contact.
	visit                // Of the node whose index that is. The watcher stays there when only another request fails.
	failed int           // Polls in a row that failed, or ended at once without a change.
	wait   time.Duration // The pause before the next poll.
	lost   error         // Set once the place is lost.

	// unread is nil until the first change. Only then does the watcher ask for batches, because many callers need just one change.
	unread *batch
}

// A batch has the changes of the latest poll that Next has not returned yet.
type batch struct{ changes []*Response }

func (b *batch) isEmpty() bool { return b == nil || len(b.changes) == 0 }

func (b *batch) take() *Response {
	first := b.changes[0]
	b.changes[0] = nil
	b.changes = b.changes[1:]
	return first
}

// After is the index up to which all changes have been seen; 0 before the first contact with a node.
func (w *Watcher) After() uint64 { return w.after }

// Next waits for the next change, for as long as it takes. It outlives polls that end without a change, broken
// connections and nodes that fail while another one knows the index.
//
// It returns
//   - a [LostPlaceError] when changes may have been missed. The Watcher is of no more use: list again and make another.
//   - an [UnavailableError] when no node answered in all rounds. The place is kept: call Next again to go on; the
//     pauses between rounds grow by themselves.
//   - the node's [Error] when it refuses the watch.
//   - the context's error when it ends. The place is kept.
func (w *Watcher) Next(ctx context.Context) (*Response, error) {
	if w.lost != nil {
		return nil, w.lost
	}
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	if w.unread.isEmpty() {
		changes, err := w.fetch(ctx)
		if err != nil {
			return nil, err
		}
		w.unread = &batch{changes}
	}
	resp := w.unread.take()
	w.after = resp.Node.ModifiedIndex
	return resp, nil
}

// fetch polls until it has at least one change.
func (w *Watcher) fetch(ctx context.Context) ([]*Response, error) {
	var failures []error
	var refusal error
	refusals := 0
	for nodes := len(w.client.nodes.all); len(failures) < w.client.rounds*w.client.nodes.choices(); {
		if err := sleep(ctx, w.wait); err != nil {
			return nil, err
		}
		w.wait = 0
		changes, err := w.poll(ctx)
		failure, isFailure := errors.AsType[*nodeError](err)
		switch {
		case len(changes) > 0:
			w.failed = 0
			return changes, nil
		case ctx.Err() != nil:
			return nil, ctx.Err()
		case isFailure && w.passive:
			w.visit = w.client.nodes.visit(w.client.nodes.first())
			w.wait = passiveInterval
			return nil, &UnavailableError{Failures: []error{failure}}
		case isFailure && w.client.nodes.isAbandoned(w.visit):
			w.client.logFailure(ctx, failure)
			w.visit = w.client.nodes.visit(w.client.nodes.first())
		case isFailure:
			failures = append(failures, failure)
			w.moveOn(ctx, failure)
		case isUnauthorized(err) && refusals < nodes-1: // Each node has its own rules.
			refusal, w.visit = err, w.client.nodes.visit(w.client.nodes.after(w.place))
			refusals++
		case err != nil:
			return nil, w.refused(err)
		default:
			failures, refusal, refusals = nil, nil, 0
		}
	}
	if refusal != nil {
		return nil, refusal
	}
	return nil, &UnavailableError{Failures: failures[len(failures)-len(w.client.nodes.all):]}
}

// moveOn goes to the next node, and before a new round lets some time pass.
func (w *Watcher) moveOn(ctx context.Context, failure error) {
	w.client.logFailure(ctx, failure)
	nodes := w.client.nodes
	w.client.leave(w.visit)
	w.visit = nodes.visit(nodes.after(w.place))
	w.failed++
	if n := nodes.choices(); w.failed%n == 0 {
		w.wait = pause(w.failed / n)
	}
}

// refused remembers a lost place, and leaves other refusals as they are.
func (w *Watcher) refused(err error) error {
	if !IsLostPlace(err) {
		return err
	}
	w.lost = err
	if e, ok := errors.AsType[*Error](err); ok {
		w.lost = &LostPlaceError{After: w.after, Err: e}
	}
	return w.lost
}
