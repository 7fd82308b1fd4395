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

// deletions are those that watches have seen lately. A node that was cut off before it noticed has kept its last ones to itself, so the
// next node still lists these hosts. A new value, such as that of a host that drains, counts as the deletion of the previous one.
type deletions struct {
	mu      sync.Mutex          // guards what follows
	byKey   map[string]deletion // by absolute key
	pruneAt int                 // the size at which old ones are dropped
	recheck map[string]bool     // the prefixes whose latest listing had a deleted entry with a lease
}

type deletion struct {
	index          uint64
	seenAt         time.Time
	successor      *client.Node // the entry with its new value; nil if it is gone
	contradictedAt uint64       // the index of the latest listing that lacked the change; 0 for none
}

// see takes a change from a watch, and reports whether it counts. One from a node's history does not if another node has made a later one.
func (d *deletions) see(change *client.Response) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	one := deletion{index: change.Node.ModifiedIndex, seenAt: time.Now()}
	switch known, kind := d.byKey[change.Node.Key], ChangeOf(change, "").Kind; {
	case isSameNode(one.index, known.contradictedAt) && one.index <= known.contradictedAt && !known.precedes(one.index, known.contradictedAt):
		return false
	case isSameNode(one.index, known.index) && one.index < known.index: // The watch is ahead of a search in the history.
		return true
	case kind == ChangeSet:
		one.successor = change.Node
	case kind != ChangeDeleted:
		delete(d.byKey, change.Node.Key)
		return true
	}
	if len(d.byKey) >= d.pruneAt {
		maps.DeleteFunc(d.byKey, func(_ string, one deletion) bool { return one.isOld() })
		d.pruneAt = 2*len(d.byKey) + 64
	}
	d.byKey[change.Node.Key] = one
	return true
}

// precedes reports whether the deletion was before an index of another node, whose present index is also given.
func (one deletion) precedes(index, present uint64) bool {
	return momentOf(one.index).withoutLead(one.seenAt, present) < momentOf(index)
}

func (one deletion) isOld() bool {
	return one.contradictedAt == 0 && time.Since(one.seenAt) > deletionAge
}

// filter returns the files of a listing without those whose deletion an outdated node has missed, and with the values that it has missed.
func (d *deletions) filter(prefix string, l fileListing) []*client.Node {
	d.mu.Lock()
	defer d.mu.Unlock()
	delete(d.recheck, prefix)
	if l.outdated == 0 {
		maps.DeleteFunc(d.byKey, func(key string, one deletion) bool {
			return one.contradictedAt != 0 && strings.HasPrefix(key, prefix+"/")
		})
		return l.files
	}
	d.noteMissingLocked(prefix, l)
	var kept []*client.Node
	for _, n := range l.files {
		one, is := d.byKey[n.Key]
		if one.successor != nil && one.successor.Value == n.Value { // It is remembered, because the next node may lack it.
			kept = append(kept, n)
			continue
		}
		isRenewed := n.TTL > 0 && time.Since(one.seenAt) > unnoticedLag+2*time.Duration(n.TTL)*time.Second
		if !is || one.isOld() || isRenewed || isSameNode(one.index, l.index) || one.precedes(n.ModifiedIndex, l.index) {
			delete(d.byKey, n.Key)
			kept = append(kept, n)
			continue
		}
		if one.successor != nil {
			kept = append(kept, one.successor)
		}
		one.contradictedAt = l.index
		d.byKey[n.Key], d.recheck[prefix] = one, d.recheck[prefix] || n.TTL > 0
	}
	return kept
}

// noteMissingLocked marks the new entries that a listing lacks. The node's history will be searched for their deletions.
func (d *deletions) noteMissingLocked(prefix string, l fileListing) {
	listed := make(map[string]bool, len(l.files))
	for _, n := range l.files {
		listed[n.Key] = true
	}
	for key, one := range d.byKey {
		if one.successor != nil && !listed[key] && !one.isOld() && !isSameNode(one.index, l.index) && strings.HasPrefix(key, prefix+"/") {
			one.contradictedAt = l.index
			d.byKey[key] = one
		}
	}
}

func (d *deletions) needsRecheck(prefix string) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.recheck[strings.TrimSuffix(prefix, "/")]
}
