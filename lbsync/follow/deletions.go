package follow

import (
	"maps"
	"strings"
	"sync"
	"time"

	"rollcall/registry/client"
)

const (
	// deletionAge is how long a deletion is remembered that no listing has contradicted. lbsync has left an isolated node by then.
	deletionAge = time.Minute
	// deletionRecheck is the time between two listings while they have a deleted entry with a lease. If its host registers again, the
	// node takes that for a heartbeat, and no watch wakes.
	deletionRecheck = time.Second
)

// deletions are those that lbsync has seen lately. A node that was cut off before it noticed has kept its last ones to itself, so the
// next node still lists these hosts. A new value, such as that of a host that drains, counts as the deletion of the previous one.
//
// Unlike in a [ledger], the later version does not win for good: a heartbeat has no version, and yet it proves its entry.
type deletions struct {
	mu      sync.Mutex          // guards what follows
	byKey   map[string]deletion // by absolute key
	pruneAt int                 // the size at which old ones are dropped
	recheck map[string]bool     // the prefixes whose latest listing had a deleted entry with a lease
}

type deletion struct {
	version   version
	index     uint64
	seenAt    time.Time
	successor *client.Node // the entry with its new value; nil if it is gone
	// isDeregistration is true if an entry with a lease is gone, and the version is exact.
	isDeregistration bool

	contradictedAt uint64    // the index of the latest listing that lacked the change; 0 for none
	staleIndex     uint64    // that of the previous entry in this listing; 0 for none
	staleUntil     time.Time // when that entry has expired at the latest, unless it gets heartbeats
}

// see takes a change from a watch, and reports whether it counts. One from a node's history does not if another node has made a later one.
func (d *deletions) see(change *client.Response) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	one := deletion{version: versionOf(change.Node, 0), index: change.Node.ModifiedIndex, seenAt: time.Now()}
	known := d.byKey[change.Node.Key]
	isPast := isSameNode(one.index, known.contradictedAt) && one.index <= known.contradictedAt
	switch kind := ChangeOf(change, "").Kind; {
	case isPast && one.version < known.version:
		return false
	case isSameNode(one.index, known.index) && one.index < known.index: // The watch is ahead of a search in the history.
		return true
	case kind == ChangeSet:
		one.successor = change.Node
	case kind != ChangeDeleted:
		delete(d.byKey, change.Node.Key)
		return true
	default:
		one.isDeregistration = !one.version.isEstimated() && change.PrevNode != nil && hasLease(change.PrevNode)
	}
	d.addLocked(change.Node.Key, one)
	return true
}

// seeListedLocked takes an entry of a listing as a change if it is recent: a listing may overtake the watch.
func (d *deletions) seeListedLocked(n *client.Node) {
	v := version(n.Version)
	if d.byKey[n.Key].version < v && time.Since(v.time()) < deletionAge {
		d.addLocked(n.Key, deletion{version: v, index: n.ModifiedIndex, seenAt: time.Now(), successor: n})
	}
}

func (d *deletions) addLocked(key string, one deletion) {
	if len(d.byKey) >= d.pruneAt {
		maps.DeleteFunc(d.byKey, func(_ string, one deletion) bool { return one.isOld() })
		d.pruneAt = 2*len(d.byKey) + 64
	}
	d.byKey[key] = one
}

func (one deletion) isOld() bool {
	return one.contradictedAt == 0 && time.Since(one.seenAt) > deletionAge
}

func (one deletion) isRecentDeregistration() bool {
	return one.isDeregistration && time.Since(one.seenAt) < deletionAge
}

// mayBeMissedBy reports whether the node of a listing may lack the deletion. One that was just cut off does not know that it is outdated.
// Nor does any node if the only one with the deletion has lost its disk. So a recent deregistration counts until a heartbeat disproves it.
func (one deletion) mayBeMissedBy(l fileListing) bool {
	mayBeCutOff := !isSameNode(one.index, l.index) && time.Since(one.seenAt) < unnoticedLag
	return !one.isOld() && (l.outdated != 0 || mayBeCutOff || one.isRecentDeregistration())
}

// hasSeenHeartbeat reports whether a host has renewed an entry since its deletion: at this node, or at another one that keeps it alive.
func (one deletion) hasSeenHeartbeat(n *client.Node, l fileListing) bool {
	if !hasLease(n) || one.staleIndex == 0 {
		return false
	}
	isRenewedHere := isSameNode(one.staleIndex, n.ModifiedIndex) && one.staleIndex < n.ModifiedIndex && n.ModifiedIndex > l.outdated
	return isRenewedHere || time.Now().After(one.staleUntil)
}

// noteStale records that a listing has the previous entry.
func (one *deletion) noteStale(n *client.Node, l fileListing) {
	if one.staleIndex == 0 {
		one.staleUntil = time.Now().Add(unnoticedLag + 2*time.Duration(n.TTL)*time.Second)
	}
	one.staleIndex = n.ModifiedIndex
	one.contradictedAt = l.index
}

// filter returns the files of a listing without those whose deletion the node has missed, and with the values that it has missed.
func (d *deletions) filter(prefix string, l fileListing) []*client.Node {
	d.mu.Lock()
	defer d.mu.Unlock()
	delete(d.recheck, prefix)
	d.noteMissingLocked(prefix, l)
	kept := make([]*client.Node, 0, len(l.files))
	for _, n := range l.files {
		d.seeListedLocked(n)
		one, isKnown := d.byKey[n.Key]
		switch {
		case !isKnown:
		case one.successor != nil && one.successor.Value == n.Value: // It is remembered, because the next node may lack it.
		case !one.mayBeMissedBy(l) || one.hasSeenHeartbeat(n, l) || one.version < versionOf(n, l.outdated):
			delete(d.byKey, n.Key)
		default:
			one.noteStale(n, l)
			d.byKey[n.Key] = one
			d.recheck[prefix] = d.recheck[prefix] || hasLease(n) || l.outdated == 0
			n = one.successor
		}
		if n != nil {
			kept = append(kept, n)
		}
	}
	return kept
}

// noteMissingLocked marks the new entries that a listing lacks. The node's history will be searched for their deletions.
func (d *deletions) noteMissingLocked(prefix string, l fileListing) {
	var listed map[string]bool
	for key, one := range d.byKey {
		switch {
		case !strings.HasPrefix(key, prefix+"/"):
		case !one.mayBeMissedBy(l) && one.contradictedAt != 0:
			delete(d.byKey, key)
		case one.successor != nil && one.mayBeMissedBy(l):
			if listed == nil {
				listed = l.keys()
			}
			if !listed[key] {
				one.contradictedAt = l.index
				d.byKey[key] = one
			}
		}
	}
}

func (d *deletions) needsRecheck(prefix string) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.recheck[strings.TrimSuffix(prefix, "/")]
}
