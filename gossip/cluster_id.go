package gossip

import (
	"errors"
	"hash/fnv"
	"slices"
	"time"
)

// A cluster has an id, which its nodes keep on disk beside the addresses of their peers. It prevents
// that two clusters with the same name become one when an address of the first comes to belong to the
// second. The first nodes of a cluster make the id. A node without one takes that of its first peer.
// Two nodes with different ids refuse each other.
//
// A node with neither a PeersFile nor a ClusterID keeps none. It goes with the id of its peers while one of
// them lives.

// clusterIDAfter is how long the members must stay the same before nodes without an id make one. All of
// them choose the same.
const clusterIDAfter = 3 * time.Second

var errOtherCluster = errors.New("it belongs to another cluster")

// acceptCluster reports whether a node with the given cluster id, 0 for none, may be a member here. The
// first id that it is given becomes this node's, which taken reports.
func (k *peersFile) acceptCluster(id uint64) (ok, taken bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.clusterID == 0 && id != 0 {
		k.clusterID, taken = id, true
	}
	return id == 0 || id == k.clusterID, taken
}

// shownClusterID returns the id that others are told, 0 for a node that keeps none.
func (k *peersFile) shownClusterID() uint64 {
	k.mu.Lock()
	defer k.mu.Unlock()
	if !k.keepsID {
		return 0
	}
	return k.clusterID
}

// followClusterID makes an id if there is none and the cluster has been the same for a while. A node that
// keeps none drops an id that no member has any more.
func (n *Node) followClusterID(now time.Time) {
	k := n.joiner.peersFile
	live := n.table.live()
	switch {
	case !k.keepsID:
		k.dropClusterID(live)
	case k.shownClusterID() != 0 || n.Ready() != nil:
	case n.cfg.ClusterID != "":
		n.takeClusterID(hashOf(n.cfg.ClusterID))
	case now.Sub(n.ready.lastChange()) >= clusterIDAfter && n.knowsCluster(live):
		lowest := n.author
		for _, row := range live {
			lowest = min(lowest, row.Author)
		}
		n.takeClusterID(lowest)
	}
}

func (n *Node) takeClusterID(id uint64) {
	if _, taken := n.joiner.peersFile.acceptCluster(id); taken {
		fill(n.metaChanged)
	}
}

func hashOf(text string) uint64 {
	h := fnv.New64a()
	h.Write([]byte(text))
	return h.Sum64()
}

// knowsCluster reports whether no other part of the cluster can be making an id of its own: most of the
// seeds are members and answer now, or this node is alone and never had a seed or a peer. Nodes of
// earlier releases do not show their id.
func (n *Node) knowsCluster(live []entry) bool {
	if len(live) == 1 {
		return len(n.cfg.Seeds) == 0 && n.joiner.peersFile.isEmpty()
	}
	answer := 0
	for _, row := range live {
		if slices.Contains(n.joiner.seeds, row.Addr) && (row.Self || n.answers(row.Name, row.Addr)) {
			answer++
		}
	}
	return !n.hasOldPeers.Load() && 2*answer > len(n.joiner.seeds)
}

// dropClusterID forgets an id that no live member has.
func (k *peersFile) dropClusterID(live []entry) {
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, row := range live {
		if row.clusterID == k.clusterID {
			return
		}
	}
	k.clusterID = 0
}

// lacksClusterID reports whether the node keeps an id and has none yet.
func (k *peersFile) lacksClusterID() bool { return k.keepsID && k.shownClusterID() == 0 }
