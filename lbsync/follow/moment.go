package follow

import "time"

const (
	// unnoticedLag is how far a node may be behind the others before it notices that and its clients have moved.
	unnoticedLag = 20 * time.Second
	// indexesPerNode is the size of the range of indexes that a node has. Within it, an index counts milliseconds. The first range is
	// no node's: etcd's indexes are there.
	indexesPerNode = 3_125_000_000_000
)

// A moment is the time of an index, in milliseconds. Unlike indexes, those of different nodes can be compared.
type moment uint64

func momentOf(index uint64) moment { return moment(index % indexesPerNode) }

// indexEpoch is the time of the moment 0.
var indexEpoch = time.Date(2020, 1, 1, 0, 0, 0, 0, time.UTC)

func momentAt(t time.Time) moment { return moment(max(t.Sub(indexEpoch).Milliseconds(), 0)) }

// withoutLead returns a moment as it compares with those of another node, whose present index is given. After a crash, a node's indexes are
// up to half an hour ahead. Then the time when the moment was seen replaces it, by this machine's clock or that node's, whichever is later.
// It stays if the other node is ahead as well, because all of that node's old changes would count as newer.
func (m moment) withoutLead(seenAt time.Time, present uint64) moment {
	latest := momentAt(time.Now().Add(unnoticedLag))
	if m <= latest || momentOf(present) > latest {
		return m
	}
	return max(momentAt(seenAt), momentOf(present).before(time.Since(seenAt)))
}

func (m moment) before(d time.Duration) moment { return m - min(m, moment(max(d.Milliseconds(), 0))) }

// indexAt returns the index that the node of another index had at this moment.
func (m moment) indexAt(other uint64) uint64 { return other - other%indexesPerNode + uint64(m) }

func isSameNode(a, b uint64) bool { return a/indexesPerNode == b/indexesPerNode }
