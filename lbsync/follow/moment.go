package follow

import "time"

const (
	// unnoticedLag is how far a node may be behind the others before it notices that and its clients have moved.
	unnoticedLag = 20 * time.Second
	// indexesPerNode is the size of the range of indexes that a node has. Within it, an index counts milliseconds. The first range is
	// no node's: etcd's indexes are there.
	indexesPerNode = 3_125_000_000_000
)

// A moment is the time of an index, in milliseconds. It says where to begin in the history of another node. Which of two
// changes is later is for their versions to say: after a crash, a node's moments are up to half an hour ahead.
type moment uint64

func momentOf(index uint64) moment { return moment(index % indexesPerNode) }

// indexEpoch is the time of the moment 0.
var indexEpoch = time.Date(2020, 1, 1, 0, 0, 0, 0, time.UTC)

func (m moment) time() time.Time { return indexEpoch.Add(time.Duration(m) * time.Millisecond) }

func (m moment) before(d time.Duration) moment { return m - min(m, moment(max(d.Milliseconds(), 0))) }

// indexAt returns the index that the node of another index had at this moment.
func (m moment) indexAt(other uint64) uint64 { return other - other%indexesPerNode + uint64(m) }

func isOfEtcd(index uint64) bool { return index < indexesPerNode }

func isSameNode(a, b uint64) bool { return a/indexesPerNode == b/indexesPerNode }
