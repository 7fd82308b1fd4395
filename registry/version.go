package registry

import (
	"encoding/binary"
	"encoding/hex"
	"strconv"
	"strings"
	"time"
)

// A Version identifies a change on all nodes of a cluster, and says which of two changes of a key stands. An index does neither.
type Version struct {
	version
	// The record's number at its author, by which a node knows whether it has received it.
	author, seq uint64
}

// Append appends the version as text. Of two such texts, the one that sorts later stands. The first 16 characters are microseconds since
// 1970 in hexadecimal.
func (v Version) Append(b []byte) []byte {
	ends := ".0."
	if v.ends {
		ends = ".1."
	}
	b = append(appendHex(b, v.time), '.')
	b = append(appendHex(b, v.node), ends...)
	b = strconv.AppendUint(b, v.seq, 16)
	if v.author != v.node {
		b = appendHex(append(b, '.'), v.author)
	}
	return b
}

// appendHex appends 16 digits.
func appendHex(b []byte, n uint64) []byte {
	var raw [8]byte
	binary.BigEndian.PutUint64(raw[:], n)
	return hex.AppendEncode(b, raw[:])
}

// ParseVersion reads what [Version.Append] has written, and reports whether the text is valid.
func ParseVersion(text string) (v Version, isValid bool) {
	var fields [5]uint64
	parts := strings.SplitN(text, ".", len(fields))
	for i, part := range parts {
		fields[i], _ = strconv.ParseUint(part, 16, 64) // The comparison below finds each error.
	}
	v = Version{version{time: fields[0], node: fields[1], ends: fields[2] == 1}, fields[1], fields[3]}
	if len(parts) == len(fields) {
		v.author = fields[4]
	}
	return v, string(v.Append(nil)) == text
}

// RestoredAt returns when the change was restored from a backup, or the zero time. Its version is then that of the whole backup.
func (v Version) RestoredAt() time.Time {
	if v.node == 0 || v.node&authorRandomBits != 0 {
		return time.Time{}
	}
	return indexEpoch.Add(time.Duration(v.node>>authorTimeShift) * time.Millisecond)
}

// identity returns the zero version for a nil record.
func (r *record) identity() Version {
	if r == nil {
		return Version{}
	}
	return Version{r.version(), r.author.id, r.seq}
}

// VersionOf returns the version of a file.
func (s *Store) VersionOf(n *Node) Version { return s.VersionOfEvent(&Event{Node: n}) }

// VersionOfEvent returns the version of a change. It is zero for the removal of a directory that has become empty.
func (s *Store) VersionOfEvent(e *Event) Version {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return e.version()
}

// version needs the store's mutex. It does not go by the record's kind: the record of an entry may have become its expiry since.
func (e *Event) version() Version {
	v := e.Node.rec.identity()
	v.ends = e.Action == Expire
	return v
}

// A Fate says what has become of a change, as far as one node knows.
type Fate string

const (
	// FateHeld means that the node has the change, or a later entry.
	FateHeld Fate = "held"
	// FateRemoved means that the node has a later removal.
	FateRemoved Fate = "removed"
	// FateReplaced means that the node has received the change, and has nothing as new. It has forgotten a removal.
	FateReplaced Fate = "replaced"
	// FateMissed means that the node has neither received the change nor a later one.
	FateMissed Fate = "missed"
	// FateUnknown is FateMissed at a node that keeps no removals, because it never had or expected a peer.
	FateUnknown Fate = "unknown"
)

// FateOf returns what has become of a change of a file. With [FateRemoved], it also returns the version of the removal.
func (s *Store) FateOf(key Key, change Version) (fate Fate, removal Version) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	standing := s.standingRecord(key)
	author := s.authors[change.author]
	switch {
	case standing != nil && !standing.kind.isEntry() && change.isBelow(standing.version()):
		return FateRemoved, standing.identity()
	case standing != nil && !standing.version().isBelow(change.version):
		return FateHeld, Version{}
	case author != nil && author.has(change.seq):
		return FateReplaced, Version{}
	case s.hadPeers:
		return FateMissed, Version{}
	}
	return FateUnknown, Version{}
}

// standingRecord returns the newest record that is for a key or removes a directory above it; nil if there is none.
func (s *state) standingRecord(key Key) *record {
	newest := s.currentRecord(key)
	for above := range key.path() {
		r := s.tombstones.at(above).subtree
		if r != nil && (newest == nil || newest.version().isBelow(r.version())) {
			newest = r
		}
	}
	return newest
}
