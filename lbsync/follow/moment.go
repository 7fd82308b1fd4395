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

func (m moment) before(d time.Duration) moment { return m - min(m, moment(max(d.Milliseconds(), 0))) }

// indexAt returns the index that the node of another index had at this moment.
func (m moment) indexAt(other uint64) uint64 { return other - other%indexesPerNode + uint64(m) }

func isSameNode(a, b uint64) bool { return a/indexesPerNode == b/indexesPerNode }
