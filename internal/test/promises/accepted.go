package promises

import (
	"maps"
	"slices"
	"strings"
	"time"
)

// A Heartbeat is one that a node has accepted.
type Heartbeat struct {
	Node, Value  string // An empty value stands for any.
	TTL          time.Duration
	Began, Ended time.Time
}

// host is a key that lives by heartbeats.
type host struct {
	heartbeats []Heartbeat // the latest last
	keptBy     string      // a node that must show it for longer than its TTL
	longer     time.Duration
}

// AddHost makes a host known. It may be one that lived before.
func (c *Checker) AddHost(key string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.host(key)
}

func (c *Checker) host(key string) *host {
	if c.hosts[key] == nil {
		c.hosts[key] = &host{}
	}
	return c.hosts[key]
}

// Keep has a node show a host for some time more than its TTL, since it will be stopped for that time.
func (c *Checker) Keep(node, key string, longer time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	h := c.host(key)
	h.keptBy, h.longer = node, longer
}

// Heartbeat notes that a node has accepted a heartbeat.
func (c *Checker) Heartbeat(key string, b Heartbeat) {
	c.mu.Lock()
	defer c.mu.Unlock()
	const most = 16
	h := c.host(key)
	h.heartbeats = append(h.heartbeats[max(len(h.heartbeats)-most, 0):], b)
}

// LastHeartbeat is when a host's latest heartbeat was accepted, zero if none was.
func (c *Checker) LastHeartbeat(key string) time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.host(key).last().Ended
}

func (h *host) last() Heartbeat {
	if len(h.heartbeats) == 0 {
		return Heartbeat{}
	}
	return h.heartbeats[len(h.heartbeats)-1]
}

func (h *host) livesAt(at time.Time) bool {
	last := h.last()
	return at.Before(last.Began.Add(last.TTL))
}

// allows tells whether values have a host with the value of a heartbeat or of a later one.
func (h *host) allows(since Heartbeat, values map[string]string, key string) bool {
	value, there := values[key]
	return there && slices.ContainsFunc(h.heartbeats, func(b Heartbeat) bool {
		return !b.Ended.Before(since.Ended) && (b.Value == "" || b.Value == value)
	})
}

// mustShow tells by which heartbeat a node must show a host from one time to another, if it must. What the node has accepted itself it shows
// after ownLag.
func (c *Checker) mustShow(h *host, node string, from, to time.Time, ownLag time.Duration) (Heartbeat, bool) {
	for _, b := range slices.Backward(h.heartbeats) {
		ttl, lag := b.TTL, c.lag
		if h.keptBy == node {
			ttl += h.longer
		}
		switch between := pair(b.Node, node); {
		case b.Node != node:
			if c.apart[between] || c.since[between].After(b.Began) || c.silent[b.Node] {
				continue
			}
		case b.Began.After(c.node(node).ended):
			lag = ownLag
		case c.isCutOff(node):
			continue // It has what the others know, and they may not know this.
		}
		if !b.Ended.After(from.Add(-lag)) && to.Before(b.Began.Add(ttl)) {
			return b, true
		}
	}
	return Heartbeat{}, false
}

// checkHost checks that a listing has a host if it must.
func (c *Checker) checkHost(n *node, key string, h *host, l Listing) {
	b, must := c.mustShow(h, l.Node, l.Began, l.Ended, 0)
	if !must || h.allows(b, l.Values, key) {
		delete(n.missed, key)
		return
	}
	if n.missed[key].IsZero() {
		n.missed[key] = l.Ended
	}
	if !c.lossy || l.Ended.Sub(n.missed[key]) > b.TTL/3+time.Second { // Its next heartbeat has come.
		c.failf("%s shows %q for %s=%s, whose heartbeat %s accepted %v before", l.Node, l.Values[key], key, b.Value, b.Node, l.Ended.Sub(b.Ended))
	}
}

// write is what is known of a key that one client writes.
type write struct {
	node    string // where it was written last
	value   string // acknowledged last, "" for none
	index   uint64 // of the change at that node, 0 if it is not known
	leased  bool   // it has a TTL, and was written once
	at      time.Time
	deleted time.Time // zero if it is there, or may be

	open    bool   // there is no answer yet to a request
	pending string // which writes this value
	doubted bool   // nothing is known
}

// Writing notes that a client asks a node to write a value, or to remove the key with an empty one.
func (c *Checker) Writing(node, key, value string, leased bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	w := c.writes[key]
	if w == nil {
		w = &write{}
		c.writes[key] = w
	}
	w.node, w.open, w.pending = node, true, value
	if value != "" {
		w.leased, w.deleted = leased, time.Time{}
		for _, n := range c.nodes {
			delete(n.shown, key)
			delete(n.gone, key)
		}
	}
}

// Written notes that the node has done so, with the index of the change if that is known.
func (c *Checker) Written(key string, index uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	w := c.writes[key]
	w.value, w.index, w.at, w.open, w.doubted = w.pending, index, time.Now(), false, false
	if w.value == "" {
		w.deleted = w.at
	}
	c.node(w.node).showIndex(index, w.at)
}

// NotFound notes that the node has no such key to remove.
func (c *Checker) NotFound(key string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	w := c.writes[key]
	if w.value != "" && !c.isLate(w) {
		c.failf("%s does not find %s to remove it; known is %+v", w.node, key, *w)
	}
	w.value, w.open = "", false
}

// Doubt notes that the latest write of a key may be lost.
func (c *Checker) Doubt(key string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if w := c.writes[key]; w != nil {
		w.doubted = true
	}
}

// Below returns the keys below a directory that were written and not removed.
func (c *Checker) Below(dir string) (keys []string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for key, w := range c.writes {
		if strings.HasPrefix(key, dir+"/") && w.value != "" {
			keys = append(keys, key)
		}
	}
	return keys
}

// isLate tells whether a key was written just before the node was killed: the disk has a lease a second after the answer.
func (c *Checker) isLate(w *write) bool {
	killed := c.node(w.node).killed
	return w.leased && !killed.IsZero() && w.at.After(killed.Add(-time.Second))
}

// allows tells whether a listing has what is known of a key. The node that took the write shows it with the same index.
func (c *Checker) allows(w *write, l Listing, key string) bool {
	value := l.Values[key]
	sameIndex := w.leased || value == "" || w.index == 0 || w.node != l.Node || l.Indexes[key] == w.index
	return w.doubted || value == w.value && sameIndex || w.open && value == w.pending || value == "" && c.isLate(w)
}

// Take has what a node shows of the keys that were written there last count as known from now on, after a [Checker.Difference]: a request
// without an answer has been done or never will be.
func (c *Checker) Take(l Listing) {
	c.mu.Lock()
	defer c.mu.Unlock()
	const longestListing = time.Minute
	maps.DeleteFunc(c.forgotten, func(_ string, at time.Time) bool { return time.Since(at) > longestListing })
	for key, w := range c.writes {
		value := l.Values[key]
		switch {
		case w.node != l.Node || !isBelow(key, l.Dir):
		case value == "":
			delete(c.writes, key)
			c.forgotten[key] = l.Ended
		default:
			// If a peer brought it back, the node gives it an index that is not on its disk yet, and another one if it is killed
			// again at once.
			if value != w.value || !w.leased && l.Indexes[key] != w.index {
				w.index = 0
			}
			w.value, w.open = value, false
		}
	}
}
