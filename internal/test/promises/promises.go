// Package promises checks what a cluster promises to those who read it. A test tells a [Checker] what nodes have accepted and what they
// show, in listings and events, and when it disturbs them. The checker complains when
//
//   - a host is missed though a node that can be reached has accepted its heartbeat within the TTL;
//   - a deleted key returns, a key appears that nobody wrote, or an acknowledged write is lost;
//   - an index falls;
//   - an event is lost or doubled: the events after a listing must lead to what later listings show.
package promises

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"rollcall/registry/client"
)

// A Checker knows what a cluster has accepted. Its methods may run at the same time.
type Checker struct {
	lag  time.Duration
	fail func(complaint string)

	mu     sync.Mutex // guards what follows
	looks  int
	hosts  map[string]*host
	writes map[string]*write
	nodes  map[string]*node
	apart  map[[2]string]bool      // pairs of nodes that are cut off
	since  map[[2]string]time.Time // when they had told each other all
	silent map[string]bool         // nodes whose changes the others may not have yet
	lossy  bool
	// forgotten has the deleted keys that [Checker.Take] has lately dropped from writes, and when. An earlier listing may still show them.
	forgotten map[string]time.Time
}

// node is what is known of one node.
type node struct {
	indexes []shownIndex         // the highest that it has shown, rising
	shown   map[string]bool      // keys that it has shown since they were written
	gone    map[string]uint64    // those of them that it did not show any more after they were deleted, with the index of then
	missed  map[string]time.Time // since when it has not shown hosts that it should
	streams map[*Stream]bool
	killed  time.Time // when the process before the present one was killed
	ended   time.Time // and when it had ended
}

type shownIndex struct {
	at    time.Time
	index uint64
}

// New returns a Checker that calls fail with each complaint. The lag is how long a change may take from one node to the others.
func New(lag time.Duration, fail func(complaint string)) *Checker {
	return &Checker{
		lag: lag, fail: fail, hosts: map[string]*host{}, writes: map[string]*write{}, nodes: map[string]*node{},
		apart: map[[2]string]bool{}, since: map[[2]string]time.Time{}, silent: map[string]bool{}, forgotten: map[string]time.Time{},
	}
}

// Looks counts the listings and events so far.
func (c *Checker) Looks() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.looks
}

func (c *Checker) failf(format string, args ...any) { c.fail(fmt.Sprintf(format, args...)) }

func (c *Checker) node(name string) *node {
	n := c.nodes[name]
	if n == nil {
		n = &node{shown: map[string]bool{}, gone: map[string]uint64{}, missed: map[string]time.Time{}, streams: map[*Stream]bool{}}
		c.nodes[name] = n
	}
	return n
}

// showIndex notes an index that an answer has shown.
func (n *node) showIndex(index uint64, at time.Time) {
	const most = 1024
	if len(n.indexes) == 0 || index > n.indexes[len(n.indexes)-1].index {
		n.indexes = append(n.indexes[max(len(n.indexes)-most, 0):], shownIndex{at, index})
	}
}

// indexAt is the highest index that the node had shown at a time.
func (n *node) indexAt(at time.Time) uint64 {
	for _, shown := range slices.Backward(n.indexes) {
		if !shown.at.After(at) {
			return shown.index
		}
	}
	return 0
}

// A Listing is what a node shows of a directory with all that is below it.
type Listing struct {
	Node         string
	Dir          string // "" for the root
	Index        uint64
	Began, Ended time.Time

	Values  map[string]string // by key; that of a directory ends with a slash
	Indexes map[string]uint64 // of the latest change of each key; may be nil
}

// NewListing takes a listing from a node's answer.
func NewListing(node string, r *client.Response, began, ended time.Time) Listing {
	l := Listing{Node: node, Index: r.Index, Began: began, Ended: ended, Values: map[string]string{}, Indexes: map[string]uint64{}}
	if r.Node != nil {
		l.Dir = r.Node.Key
		l.add(r.Node)
	}
	return l
}

func (l Listing) add(n *client.Node) {
	key := n.Key
	if n.Dir {
		key += "/"
	}
	l.Values[key], l.Indexes[key] = n.Value, n.ModifiedIndex
	for _, child := range n.Nodes {
		l.add(child)
	}
}

// hasHeard tells whether a node must have heard before a listing that a key was deleted.
func (c *Checker) hasHeard(l Listing, w *write) bool {
	lag := c.lag
	if w.node == l.Node {
		lag = 0
	}
	return !w.deleted.IsZero() && !w.deleted.Add(lag).After(l.Began)
}

// files are the keys with values.
func (l Listing) files() map[string]string {
	files := maps.Clone(l.Values)
	maps.DeleteFunc(files, func(key, _ string) bool { return strings.HasSuffix(key, "/") })
	return files
}

func isBelow(key, dir string) bool { return strings.HasPrefix(key, dir+"/") }

// Listing checks a listing. It may be taken while the cluster works.
func (c *Checker) Listing(l Listing) {
	c.mu.Lock()
	defer c.mu.Unlock()
	n := c.node(l.Node)
	if l.Began.Before(n.ended) {
		return
	}
	c.looks++
	if before := n.indexAt(l.Began); l.Index < before {
		c.failf("%s: index %d after %d", l.Node, l.Index, before)
	}
	n.showIndex(l.Index, l.Ended)
	for key, h := range c.hosts {
		if isBelow(key, l.Dir) {
			c.checkHost(n, key, h, l)
		}
	}
	for key, w := range c.writes {
		_, there := l.Values[key]
		index, gone := n.gone[key]
		switch {
		case w.doubted || !isBelow(key, l.Dir):
		case there && gone && l.Index > index:
			c.failf("%s shows %s again, which was deleted %v before", l.Node, key, l.Ended.Sub(w.deleted))
		case there:
			n.shown[key] = true
		case n.shown[key] && c.hasHeard(l, w) && !c.lossy:
			n.gone[key] = l.Index
		}
	}
	for key := range l.Values {
		if c.hosts[key] == nil && c.writes[key] == nil && !strings.HasSuffix(key, "/") && !l.Began.Before(c.forgotten[key]) {
			c.failf("%s shows %s, which nobody wrote", l.Node, key)
		}
	}
	for s := range n.streams {
		if s.awaits == nil && l.Index >= s.index {
			s.awaits = &l
		}
	}
}

// Difference tells in what a listing is not what it should be when nobody writes and the nodes have told each other all, "" if it is.
func (c *Checker) Difference(l Listing) string {
	c.mu.Lock()
	defer c.mu.Unlock()
	for key, h := range c.hosts {
		if isBelow(key, l.Dir) && !h.allows(h.last(), l.Values, key) && h.livesAt(l.Ended) {
			return fmt.Sprintf("%s shows %q for %s, which lives and is %q", l.Node, l.Values[key], key, h.last().Value)
		}
	}
	for key, w := range c.writes {
		if isBelow(key, l.Dir) && !c.allows(w, l, key) {
			return fmt.Sprintf("%s shows %q for %s, changed at %d; known is %+v", l.Node, l.Values[key], key, l.Indexes[key], *w)
		}
	}
	for key := range l.files() {
		if c.hosts[key] == nil && c.writes[key] == nil {
			return fmt.Sprintf("%s shows %s, which nobody wrote", l.Node, key)
		}
	}
	return ""
}

// EventDifference tells in what the events that have come from a node have led to another state than a listing, "" if they have not.
func (c *Checker) EventDifference(l Listing) string {
	c.mu.Lock()
	defer c.mu.Unlock()
	n := c.node(l.Node)
	for s := range n.streams {
		if d := firstDifference(l.files(), s.below(l.Dir)); d != "" {
			return fmt.Sprintf("listing and events of %s: %s", l.Node, d)
		}
	}
	if len(n.streams) == 0 {
		return "no events come from " + l.Node
	}
	return ""
}

// Compare tells in what two nodes differ, "" if they do not.
func Compare(a, b Listing) string {
	if d := firstDifference(a.Values, b.Values); d != "" {
		return fmt.Sprintf("%s and %s: %s", a.Node, b.Node, d)
	}
	return ""
}

// firstDifference shows a key in which two listings differ.
func firstDifference(a, b map[string]string) string {
	for key, value := range a {
		if other, there := b[key]; !there || other != value {
			return fmt.Sprintf("%s is %q, and %q, %t", key, value, other, there)
		}
	}
	for key, value := range b {
		if _, there := a[key]; !there {
			return fmt.Sprintf("%s is absent, and %q", key, value)
		}
	}
	return ""
}

// A Stream is what has come from a node since a listing, event after event.
type Stream struct {
	checker *Checker
	node    string
	index   uint64            // of the latest event
	files   map[string]string // by the listing and the events since
	awaits  *Listing          // to be compared when all events up to it have come
}

// Follow begins a stream with a listing of the whole tree.
func (c *Checker) Follow(l Listing) *Stream {
	c.mu.Lock()
	defer c.mu.Unlock()
	s := &Stream{checker: c, node: l.Node, index: l.Index, files: l.files()}
	c.node(l.Node).streams[s] = true
	return s
}

// End ends the stream.
func (s *Stream) End() {
	s.checker.mu.Lock()
	defer s.checker.mu.Unlock()
	delete(s.checker.node(s.node).streams, s)
}

func (s *Stream) below(dir string) map[string]string {
	files := maps.Clone(s.files)
	maps.DeleteFunc(files, func(key, _ string) bool { return !isBelow(key, dir) })
	return files
}

// Event checks an event.
func (s *Stream) Event(e *client.Response) {
	c, now := s.checker, time.Now()
	c.mu.Lock()
	defer c.mu.Unlock()
	c.looks++
	key, index := e.Node.Key, e.Node.ModifiedIndex
	if index <= s.index {
		c.failf("%s: event %s %s with index %d after %d", s.node, e.Action, key, index, s.index)
	}
	if s.awaits != nil && index > s.awaits.Index {
		if d := firstDifference(s.awaits.files(), s.below(s.awaits.Dir)); d != "" {
			c.failf("%s: the events up to %d lead to another state than the listing of that index: %s", s.node, s.awaits.Index, d)
		}
		s.awaits = nil
	}
	s.index = max(s.index, index)
	c.node(s.node).showIndex(index, now)
	switch e.Action {
	case client.ActionDelete, client.ActionExpire, client.ActionCompareAndDelete:
		if _, there := s.files[key]; !there && !e.Node.Dir {
			c.failf("%s: %s of %s, which was not there", s.node, e.Action, key)
		}
		maps.DeleteFunc(s.files, func(k, _ string) bool { return k == key || isBelow(k, key) })
		if h := c.hosts[key]; h != nil && !c.lossy {
			if b, must := c.mustShow(h, s.node, now, now, c.lag); must {
				c.failf("%s: %s of %s, whose heartbeat %s accepted %v before", s.node, e.Action, key, b.Node, now.Sub(b.Ended))
			}
		}
	default:
		if !e.Node.Dir {
			s.files[key] = e.Node.Value
		}
	}
}

// pair is the key of two nodes.
func pair(a, b string) [2]string { return [2]string{min(a, b), max(a, b)} }

// Cut notes that two groups of nodes do not reach each other.
func (c *Checker) Cut(group, others []string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, a := range group {
		for _, b := range others {
			c.apart[pair(a, b)] = a != b
		}
	}
}

// Silence notes that a node cannot tell the others anything, though it may hear of them.
func (c *Checker) Silence(node string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.silent[node] = true
}

// Whole notes that all nodes reach each other and have told each other all.
func (c *Checker) Whole() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for p := range c.apart {
		c.since[p] = time.Now()
	}
	clear(c.apart)
	clear(c.silent)
}

// SetLossy tells whether messages between nodes may be lost. While they are, a host may be missed until its next heartbeat, and a node that
// lacks a deleted key may not know yet that it was written.
func (c *Checker) SetLossy(lossy bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.lossy = lossy
}

// Ended notes that a node's process has ended, which was killed some time before. One that remembers its indexes goes on with higher ones.
func (c *Checker) Ended(name string, killed time.Time, remembers bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	n := c.node(name)
	n.killed, n.ended = killed, time.Now()
	if !remembers {
		n.indexes = nil
		for key := range n.gone {
			n.gone[key] = 0
		}
	}
}

// isCutOff tells whether a node is cut off from any other.
func (c *Checker) isCutOff(node string) bool {
	for p, apart := range c.apart {
		if apart && (p[0] == node || p[1] == node) {
			return true
		}
	}
	return false
}
