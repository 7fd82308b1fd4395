package registry

import (
	"sync"
	"sync/atomic"
	"time"
)

// Node is one version of an entry: a file with a value, or a directory. It is
// immutable once published; a write replaces it by a new Node.
type Node struct {
	Key           Key
	Value         string // "" for a directory
	CreatedIndex  uint64 // 0 for the root
	ModifiedIndex uint64 // 0 for the root

	since int64   // when a file got its value, in microseconds since 1970 by the clock of the node that took it
	rec   *record // what replicates of it; nil for a directory that exists only because of what is below it. In a removal, its cause
	grant *grant  // nil without a lease
	dir   *dir    // the entries of a directory, guarded by the store's mutex; nil for a file
}

// grant is the lease of one version of a node. It is immutable.
type grant struct {
	ttl        time.Duration
	expiration time.Time // with a monotonic reading; zero while another node owns the lease
	lease      *lease    // in the expiry queue, shared by the versions of the node; nil while another node owns the lease
}

// IsDir tells whether the node is a directory.
func (n *Node) IsDir() bool { return n.dir != nil }

// Since returns when a file got its value. Heartbeats do not change that, nor does a node that takes over the lease.
func (n *Node) Since() time.Time { return time.UnixMicro(n.since).UTC() }

// HasLease tells whether the node expires.
func (n *Node) HasLease() bool { return n.grant != nil }

// TTL returns the lease as it was granted, 0 without one.
func (n *Node) TTL() time.Duration {
	if n.grant == nil {
		return 0
	}
	return n.grant.ttl
}

// Expiration returns when the lease runs out as known at time now, the zero time without a lease.
// While another node owns the lease, that is its whole TTL from now on.
func (n *Node) Expiration(now time.Time) time.Time {
	switch {
	case n.grant == nil:
		return time.Time{}
	case n.grant.expiration.IsZero():
		return now.Add(n.grant.ttl)
	default:
		return n.grant.expiration
	}
}

// lease returns the node's place in the expiry queue, nil if it has none.
func (n *Node) lease() *lease {
	if n == nil || n.grant == nil {
		return nil
	}
	return n.grant.lease
}

// TTLSeconds returns how long the lease has left at time now, rounded up to whole
// seconds as etcd does; 0 or less when it has run out. Only for nodes with a lease.
func (n *Node) TTLSeconds(now time.Time) int64 {
	left := n.Expiration(now).Sub(now)
	s := int64(left / time.Second)
	if left%time.Second > 0 {
		s++
	}
	return s
}

// withoutEntries returns the node as events show it. A directory stays a directory but no longer
// refers to its entries, so that the history does not keep a removed tree in memory.
func (n *Node) withoutEntries() *Node {
	if n.dir == nil {
		return n
	}
	bare := *n
	bare.dir = noEntries
	if n.dir.entries.Len() > 0 {
		bare.dir = lostEntries
	}
	return &bare
}

// The entries of directories in events: there were none, or some.
var noEntries, lostEntries = new(dir), new(dir)

// Listing is an immutable snapshot of a node and, for a directory, of what is in
// it, sorted by name, without hidden names.
type Listing struct {
	*Node
	Entries []Listing
}

// Action says what an event did to its key. The names are the v2 API's.
type Action uint8

// The actions. Get is no event, but answers carry it.
const (
	Get Action = iota
	Set
	Create
	Update
	CompareAndSwap
	Delete
	CompareAndDelete
	Expire
	nActions
)

var actionNames = [nActions]string{
	"get", "set", "create", "update", "compareAndSwap", "delete", "compareAndDelete", "expire",
}

// String returns the action's name in answers.
func (a Action) String() string { return actionNames[a] }

// Event is one change of the tree, or the answer to a heartbeat. It is immutable.
type Event struct {
	Action Action
	Node   *Node // the entry after the event; for removals without its value
	Prev   *Node // the entry before, nil if there was none

	at int64 // Unix time in nanoseconds: a time.Time is three times as large
}

// At returns when the event happened. Remaining TTLs are shown as of then.
func (e *Event) At() time.Time { return time.Unix(0, e.at) }

// Time returns when the event happened where it was made, as far as that is known: a node that starts hears of old values late.
func (e *Event) Time() time.Time {
	if n := e.Node; n.since > 0 && (e.Prev == nil || e.Prev.Value != n.Value) && n.since < e.at/1000 {
		return n.Since()
	}
	return e.At().UTC()
}

// Notice is an event on its way to watches. All watches that get it share its encoding, which is
// freed when the last of them has sent it.
type Notice struct {
	*Event
	Rendering Rendering
}

// Index returns the index of the event, which is its node's ModifiedIndex.
func (e *Event) Index() uint64 { return e.Node.ModifiedIndex }

// removesDir tells whether the event took a directory away with all that was in it.
func (e *Event) removesDir() bool {
	return (e.Action == Delete || e.Action == Expire) && e.Node.IsDir()
}

// concerns tells whether a watch on key gets the event. Live delivery and history use this one
// rule, so that a watch sees the same whether or not it lagged:
//   - an event on the key itself,
//   - with recursive, an event below it, unless a name on the way down is hidden,
//   - the removal of a directory above it.
func (e *Event) concerns(key Key, recursive bool) bool {
	at := e.Node.Key
	switch {
	case at == key:
		return true
	case recursive && at.IsBelow(key):
		return !at.hiddenBelow(key)
	default:
		return e.removesDir() && key.IsBelow(at)
	}
}

// Rendering caches one encoded form of an immutable value. The first reader fills it and all
// others share the bytes. It is safe for concurrent use.
type Rendering struct {
	p      atomic.Pointer[rendered]
	budget *budget // nil: none
	// variant is nil until somebody asks for it.
	variant atomic.Pointer[Rendering]

	encoding sync.Mutex // held by the reader who encodes, so that others need not
}

type rendered struct {
	text  []byte
	until time.Time // zero: for ever
}

// holdsAt tells whether there is a text that is still valid.
func (r *rendered) holdsAt(now time.Time) bool {
	return r != nil && r != dropped && (r.until.IsZero() || now.Before(r.until))
}

// dropped marks a Rendering that caches nothing any more.
var dropped = new(rendered)

// Get returns the cached bytes if they are still valid at time now. Otherwise it calls encode and
// caches the result, unless that is nil or there is no room. The bytes must not be changed. A zero
// until means that the encoding never ages.
func (r *Rendering) Get(now time.Time, encode func() (text []byte, until time.Time)) []byte {
	if have := r.p.Load(); have.holdsAt(now) {
		return have.text
	}
	r.encoding.Lock()
	defer r.encoding.Unlock()
	have := r.p.Load()
	if have.holdsAt(now) {
		return have.text
	}
	text, until := encode()
	if text != nil && have != dropped && r.budget.take(len(text)) {
		fresh := &rendered{text, until}
		if r.p.CompareAndSwap(have, fresh) {
			r.budget.give(have)
		} else { // the value is gone
			r.budget.give(fresh)
		}
	}
	return text
}

// Variant returns the cache for a second encoding of the same value.
func (r *Rendering) Variant() *Rendering {
	if r.variant.Load() == nil {
		r.variant.CompareAndSwap(nil, &Rendering{budget: r.budget})
	}
	variant := r.variant.Load()
	if r.p.Load() == dropped {
		variant.drop()
	}
	return variant
}

// drop frees the room, also that of readers who are still encoding.
func (r *Rendering) drop() {
	r.budget.give(r.p.Swap(dropped))
	if variant := r.variant.Load(); variant != nil {
		variant.drop()
	}
}

// budget bounds the bytes that many Renderings cache. A nil budget sets no bound.
type budget struct {
	left atomic.Int64
}

// take reserves n bytes.
func (b *budget) take(n int) bool {
	if b == nil || b.left.Add(-int64(n)) >= 0 {
		return true
	}
	b.left.Add(int64(n))
	return false
}

// give returns the bytes of what is no longer cached.
func (b *budget) give(r *rendered) {
	if b != nil && r != nil {
		b.left.Add(int64(len(r.text)))
	}
}
