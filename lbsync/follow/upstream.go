package follow

import (
	"context"
	"fmt"
	"time"

	"rollcall/registry/client"
)

// An upstream is a prefix in the registry, as a mirror reads it. It corrects what a node says that lacks changes: by a ledger if it has
// one, and otherwise by the recent [deletions] of its source. A Source other than a [registrySource] counts as up to date.
type upstream struct {
	prefix string
	source Source
	ledger *ledger
}

// A listing is a [Listing] after these corrections.
type listing struct {
	Listing
	// deleted are the keys that the node has removed since the previous listing.
	deleted []string
	// unsure has keys that the node lacks, without knowing why. They stay until its history shows their deletion.
	unsure gap
	// restored are the keys of hosts from a backup that have sent no heartbeat since.
	restored map[string]bool
	// complete asks the node about the changes that it lacks, and returns the final listing. It is nil if this is the final one.
	complete func(context.Context) (listing, error)
	// recheck is the time after which a correction may have ended without an event; 0 for never.
	recheck time.Duration
}

// An event is a change as the node has sent it.
type event struct {
	Change
	response *client.Response // nil unless it comes directly from a registrySource
}

func (u upstream) fetch(ctx context.Context) (listing, error) {
	registry, isRegistry := u.source.(*registrySource)
	if !isRegistry {
		found, err := u.source.List(ctx, u.prefix)
		return listing{Listing: found}, err
	}
	found, err := registry.listFiles(ctx, u.prefix)
	switch {
	case err != nil:
		return listing{}, err
	case u.ledger == nil:
		return registry.correct(u.prefix, found), nil
	case isOfEtcd(found.index): // It never lacks a change.
		u.ledger.forget()
		return registry.correct(u.prefix, found), nil
	}
	missed := u.ledger.missedIn(found)
	if len(missed) == 0 {
		return u.ledger.correct(found, nil), nil
	}
	l := u.ledger.correctProvisionally(found, missed)
	l.complete = func(ctx context.Context) (listing, error) {
		fates, err := registry.client.Fates(ctx, missed)
		if err != nil {
			return listing{}, fmt.Errorf("list %s: %w", u.prefix, err)
		}
		return u.ledger.correct(found, fates), nil
	}
	return l, nil
}

// admit records an event of the watch, and returns what it changes.
func (u upstream) admit(e event) Change {
	if u.ledger != nil {
		return u.ledger.admit(e)
	}
	if registry, isRegistry := u.source.(*registrySource); isRegistry && e.response != nil {
		return registry.admit(e)
	}
	return e.Change
}

// admitPast is admit for an event in the history.
func (u upstream) admitPast(e event) Change {
	if u.ledger != nil {
		return u.ledger.admitPast(e)
	}
	return u.admit(e)
}

// cursor returns a cursor for the changes after an index. It asks the node that the source uses now.
func (u upstream) cursor(after uint64) *cursor {
	c := &cursor{prefix: u.prefix, source: u.source, after: after}
	if registry, isRegistry := u.source.(*registrySource); isRegistry {
		c.watcher = registry.client.Watch(u.prefix, client.WatchOptions{AfterIndex: after, Recursive: true, Versions: true})
	}
	return c
}

// A cursor reads the changes of a prefix in their order.
type cursor struct {
	prefix  string
	source  Source
	after   uint64
	watcher *client.Watcher // keeps the node and the rest of a batch; nil unless the source is a registrySource
}

// next waits for a change. It fails as [Source].Next does.
func (c *cursor) next(ctx context.Context) (e event, err error) {
	if c.watcher != nil {
		e, err = nextEvent(ctx, c.watcher, c.prefix)
	} else {
		e.Change, err = c.source.Next(ctx, c.prefix, c.after)
	}
	if err == nil {
		c.after = e.Index
	}
	return e, err
}

// A lag measures how long the changes of a watch have waited at the node, at least.
type lag struct {
	limit time.Duration
	// The node had come to the index reached at the time reachedAt. The watch has not passed that index.
	reached   uint64
	reachedAt time.Time
	seenAt    time.Time
	// longest is the longest wait for one change since then. It does not count: a listing is no cure for one slow request or one pause.
	longest time.Duration
}

func (l *lag) see(e event) {
	if e.response == nil {
		return
	}
	now := time.Now()
	l.longest = max(l.longest, now.Sub(l.seenAt))
	l.seenAt = now
	if e.Index >= l.reached {
		l.reached = e.response.Index
		l.reachedAt = now
		l.longest = 0
	}
}

func (l *lag) isTooLong() bool { return l.seenAt.Sub(l.reachedAt)-l.longest > l.limit }
