//go:build linux

package e2e

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"time"

	"rollcall/internal/test/promises"
)

// labGlance is how often each node's listing is looked at.
const labGlance = 200 * time.Millisecond

// namesOf are the names of nodes.
func namesOf(nodes []*labNode) (names []string) {
	for _, n := range nodes {
		names = append(names, n.name)
	}
	return names
}

// observe looks at nodes until the test ends.
func (l *lab) observe(nodes ...*labNode) {
	for _, n := range nodes {
		l.clerks.Go(func() { l.glance(n) })
		l.clerks.Go(func() { l.follow(n) })
	}
}

// glance lists a node again and again.
func (l *lab) glance(n *labNode) {
	for l.t.Context().Err() == nil {
		if listing, err := l.list(n, labTimeout); err == nil {
			l.check.Listing(listing.Listing)
		}
		l.pause(labGlance)
	}
}

// follow keeps a stream of a node's events.
func (l *lab) follow(n *labNode) {
	ctx := l.t.Context()
	for ctx.Err() == nil {
		if listing, err := l.list(n, labTimeout); err == nil {
			events := l.check.Follow(listing.Listing)
			l.stream(ctx, n, events, listing.Index+1)
			events.End()
		}
		l.pause(labGlance)
	}
}

func (l *lab) pause(d time.Duration) {
	select {
	case <-l.t.Context().Done():
	case <-time.After(d):
	}
}

// stream takes a node's events from an index on to where they end.
func (l *lab) stream(ctx context.Context, n *labNode, into *promises.Stream, from uint64) {
	path := fmt.Sprintf("/v2/keys/?wait=true&stream=true&recursive=true&waitIndex=%d", from)
	resp, err := l.open(ctx, n, http.MethodGet, path, "")
	if err != nil {
		return
	}
	defer resp.Body.Close()
	for events := json.NewDecoder(resp.Body); ; {
		var e labEvent
		if events.Decode(&e) != nil || e.Code != 0 {
			return
		}
		into.Event(&e.Response)
	}
}

// waitEqual waits until nodes show the same: what was put and not deleted, and the hosts
// that live; and until their streams of events came to that, too.
func (l *lab) waitEqual(within time.Duration, nodes ...*labNode) time.Duration {
	l.t.Helper()
	begin := time.Now()
	for {
		difference := l.difference(nodes)
		if difference == "" {
			return time.Since(begin)
		}
		if time.Since(begin) > within {
			l.t.Fatalf("nodes differ still after %v: %s", within, difference)
		}
		l.pause(50 * time.Millisecond)
	}
}

// difference tells in what some nodes differ from each other or from what they should
// show, "" if they do not.
func (l *lab) difference(nodes []*labNode) string {
	var first labListing
	for i, n := range nodes {
		listing, err := l.list(n, labPatience)
		if err != nil {
			return fmt.Sprintf("%s: %v", n.name, err)
		}
		if i == 0 {
			first = listing
		}
		if d := cmp.Or(promises.Compare(first.Listing, listing.Listing), l.check.Difference(listing.Listing), l.check.EventDifference(listing.Listing)); d != "" {
			return d
		}
	}
	return ""
}

// wantWhole wants a node that has just started to serve within some time, and its first
// listing to be a whole one.
func (l *lab) wantWhole(within time.Duration, n *labNode) time.Duration {
	l.t.Helper()
	return l.eventually(within, n.name+" serves", func() bool {
		listing, err := l.list(n, labPatience)
		if err != nil {
			return false
		}
		if d := l.check.Difference(listing.Listing); d != "" {
			l.t.Errorf("the first listing: %s", d)
		}
		return true
	})
}
