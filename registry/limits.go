package registry

import (
	"fmt"
	"slices"
	"strings"
)

// Limits bound what clients may make a node hold. A field of 0 is no limit.
//
// They refuse only what would add to the state. A heartbeat, a removal, or a record from another
// node or from the journal is never refused, so a node may hold more than its limits. An existing
// entry can be changed when the other limits are reached; the size of its new value is still
// bounded.
type Limits struct {
	// Value is the bytes of a value, Key the bytes of a new key, Depth its segments.
	Value, Key, Depth int
	// Entries is how many keys and directories there may be, including the directories that a
	// write makes above its key.
	Entries int
	// Pool is how many entries a directory may have when one with a lease is added to it, or to a new
	// directory in it. A client
	// that holds less than a hundredth of so many leases may exceed it.
	Pool int
	// Bytes is the sum of the bytes of keys, directories and values. A change that does not make
	// a value larger is never refused.
	Bytes int64
	// Removals is how many tombstones there may be, see [Options.Retention], when a key is made
	// that has none.
	Removals int
	// Watches is how many watches may wait.
	Watches int
}

// ClientID tells clients from each other, such as by their addresses. The zero value is an unknown client.
type ClientID [16]byte

// Limit is one of the limits.
type Limit uint8

// The limits of a store.
const (
	LimitValue Limit = iota + 1
	LimitKey
	LimitDepth
	LimitEntries
	LimitPool
	LimitBytes
	LimitRemovals
	LimitWatches
	nLimits
)

var limitNames = [nLimits]string{
	"none", "value", "key", "depth", "entries", "pool", "bytes", "removals", "watches",
}

// String returns the limit's name as in the metrics, and with "max-" before it in flags.
func (l Limit) String() string { return limitNames[l] }

// exceeds tells whether a number is above a limit.
func exceeds[N int | int64](n, limit N) bool { return limit > 0 && n > limit }

// admit returns the error of a write that would exceed a limit, nil if it may be done. At
// is the place of what the write replaces; without a node it is that of the first key that is
// missing.
func (s *state) admit(key Key, at place, o PutOptions) *Error {
	value := o.kept()
	if at.node == nil {
		if err := s.admitNew(key, at.key, value); err != nil {
			return err
		}
		return s.admitToPool(at, o)
	}
	if value == at.node.Value {
		return nil
	}
	if exceeds(len(value), s.limits.Value) {
		return s.refuse(LimitValue, int64(len(value)), int64(s.limits.Value))
	}
	if len(value) <= len(at.node.Value) {
		return nil
	}
	return s.admitBytes(len(value)-len(at.node.Value), s.limitsFor(key))
}

// limitsFor returns the limits for a write to a key, with the reserve of [Options].Essential.
func (s *state) limitsFor(key Key) Limits {
	l := s.limits
	if slices.ContainsFunc(s.essential, key.IsBelow) {
		l.Entries = withReserve(l.Entries, 1000)
		l.Removals = withReserve(l.Removals, 1000)
		l.Bytes = withReserve(l.Bytes, 1<<20)
	}
	return l
}

// withReserve raises a limit. 0 stays unlimited, and so does a negative result of an overflow.
func withReserve[N int | int64](limit, least N) N {
	if limit == 0 {
		return 0
	}
	return limit + max(limit/4, least)
}

// admitNew is admit for a new key, whose directories are made from missing on.
func (s *state) admitNew(key, missing Key, value string) *Error {
	l := s.limitsFor(key)
	entries, bytes := key.since(missing)
	held := s.tree.files + s.tree.dirs + entries
	switch {
	case exceeds(len(value), l.Value):
		return s.refuse(LimitValue, int64(len(value)), int64(l.Value))
	case exceeds(len(key), l.Key):
		return s.refuse(LimitKey, int64(len(key)), int64(l.Key))
	case l.Depth > 0 && key.depth() > l.Depth:
		return s.refuse(LimitDepth, int64(key.depth()), int64(l.Depth))
	case exceeds(held, l.Entries):
		return s.refuse(LimitEntries, int64(held), int64(l.Entries))
	case exceeds(s.tombstones.byKey.Len()+1, l.Removals) && s.tombstones.at(key).isEmpty():
		return s.refuse(LimitRemovals, int64(s.tombstones.byKey.Len()+1), int64(l.Removals))
	default:
		return s.admitBytes(bytes+len(value), l)
	}
}

// clientShare is the part of a full pool that one client must hold before it is refused. The client
// that has filled the pool does not keep others out.
const clientShare = 100

// admitToPool refuses a new entry with a lease if its directory is full, or the one in which the
// write makes its directory.
func (s *state) admitToPool(at place, o PutOptions) *Error {
	if o.TTL <= 0 {
		return nil
	}
	held := at.dir.entries.Len() + 1
	if exceeds(held, s.limits.Pool) && s.leases.heldBy(o.Client) >= s.limits.Pool/clientShare {
		return s.refuse(LimitPool, int64(held), int64(s.limits.Pool))
	}
	return nil
}

func (s *state) admitBytes(more int, l Limits) *Error {
	if held := s.tree.bytes + int64(more); exceeds(held, l.Bytes) {
		return s.refuse(LimitBytes, held, l.Bytes)
	}
	return nil
}

// since returns the number of keys on the way from the ancestor above to k, both included, and
// their bytes.
func (k Key) since(above Key) (n, bytes int) {
	for end := len(above); ; {
		n++
		bytes += end
		if end >= len(k) {
			return n, bytes
		}
		next := strings.IndexByte(string(k[end+1:]), '/')
		if next < 0 {
			next = len(k) - end - 1
		}
		end += 1 + next
	}
}

// overLimit says what exceeds each of the limits.
var overLimit = [nLimits]string{
	LimitValue:    "bytes in the value",
	LimitKey:      "bytes in the key",
	LimitDepth:    "segments in the key",
	LimitEntries:  "entries including this write",
	LimitPool:     "entries in the directory including this write",
	LimitBytes:    "bytes of keys and values including this write",
	LimitRemovals: "tombstones including this key's",
	LimitWatches:  "watches including this one",
}

// refuse counts a refusal and returns its error.
func (s *state) refuse(l Limit, n, limit int64) *Error {
	s.stats.refusals[l].Add(1)
	code := CodeLimit
	if l <= LimitDepth {
		code = CodeInvalidField
	}
	return &Error{
		Code: code, Limit: l, Index: s.index.last,
		Cause: fmt.Sprintf("%d %s; the limit is %d (max-%s)", n, overLimit[l], limit, l),
	}
}

// Repeats tells whether a write would only renew an existing entry: a heartbeat or a refresh.
func (s *Store) Repeats(key Key, o PutOptions) bool {
	s.mu.RLock()
	defer s.mu.RUnlock()
	at, err := s.tree.find(key)
	if err != nil || o.Exist == MustNotExist {
		return false
	}
	return at.node.isRepeatedBy(o) || o.Refresh && at.node.HasLease()
}
