package node

import (
	"context"
	"net/http"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"rollcall/gossip"
)

// The response headers of a node that may lack changes. Package client reads them.
const (
	// isolatedHeader says that the node has lost all its peers. Clients prefer another node. Its value is "true", or "empty" if the node
	// has also lost its data. Then it may not know all load balancers, so no wait succeeds there.
	isolatedHeader = "X-Rollcall-Isolated"
	// outdatedHeader says that a peer is missing, and may have changes that this node lacks. Its value is the node's index at its start.
	outdatedHeader = "X-Rollcall-Outdated"
)

const (
	// pauseTick is how often a node notes that it runs. If that is overdue by as much again, it was paused.
	pauseTick = 2 * time.Second
	// catchUpTime is how long a node that was paused may need to find its peers and get their changes.
	catchUpTime = rejoinInterval + gossip.DefaultDigestInterval
)

// contact knows whether a node is in touch with the rest of its cluster.
type contact struct {
	began      time.Time
	firstIndex []string // as a header value
	// lacksData, unless nil, reports whether the node still lacks all that its cluster had before its start.
	lacksData func() bool

	hasPeers, isolated, outdated atomic.Bool
	// These are times since began.
	tickedAt, isolatedUntil, outdatedUntil atomic.Int64

	mu sync.Mutex // keeps an older list of members from replacing a newer one
}

func (c *contact) start(index uint64, members func() []gossip.Member) {
	c.began, c.firstIndex = time.Now(), []string{strconv.FormatUint(index, 10)}
	c.see(members)
}

// see reads the members. For isolation, a suspect counts as lost once another peer is dead, so that clients move seconds earlier.
func (c *contact) see(members func() []gossip.Member) {
	c.mu.Lock()
	defer c.mu.Unlock()
	count := map[gossip.Status]int{}
	for _, m := range members() {
		if !m.Self {
			count[m.Status]++
		}
	}
	if c.outdated.Load() { // If that ends now, the changes are still on their way.
		c.outdatedUntil.Store(int64(time.Since(c.began) + catchUpTime))
	}
	missing := count[gossip.Suspect] + count[gossip.Dead]
	c.hasPeers.Store(count[gossip.Alive]+missing > 0)
	c.isolated.Store(count[gossip.Alive] == 0 && count[gossip.Dead] > 0)
	c.outdated.Store(missing > 0)
}

// run notices pauses of the process until ctx ends, and members that were forgotten.
func (c *contact) run(ctx context.Context, members func() []gossip.Member) {
	tick := time.NewTicker(pauseTick)
	defer tick.Stop()
	for c.tickedAt.Store(int64(time.Since(c.began))); ; {
		select {
		case <-tick.C:
			c.tick()
			if c.outdated.Load() {
				c.see(members)
			}
		case <-ctx.Done():
			return
		}
	}
}

func (c *contact) tick() {
	now := time.Since(c.began)
	if c.isOverdue(now) {
		c.isolatedUntil.Store(int64(now + catchUpTime))
	}
	c.tickedAt.Store(int64(now))
}

func (c *contact) isOverdue(now time.Duration) bool {
	return now-time.Duration(c.tickedAt.Load()) > 2*pauseTick
}

// hasJustWoken reports whether the node was paused and may not have caught up. It may not even know that its peers have given it up.
func (c *contact) hasJustWoken(now time.Duration) bool {
	return c.hasPeers.Load() && (c.isOverdue(now) || now < time.Duration(c.isolatedUntil.Load()))
}

// announce adds the headers to the responses of a handler while they apply.
func (c *contact) announce(next http.Handler) http.Handler {
	yes, empty := []string{"true"}, []string{"empty"}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		now := time.Since(c.began)
		isolated := c.isolated.Load() || c.hasJustWoken(now)
		if c.lacksData != nil && c.lacksData() {
			w.Header()[isolatedHeader], isolated = empty, true
		} else if isolated {
			w.Header()[isolatedHeader] = yes
		}
		if isolated || c.outdated.Load() || now < time.Duration(c.outdatedUntil.Load()) {
			w.Header()[outdatedHeader] = c.firstIndex
		}
		next.ServeHTTP(w, r)
	})
}
