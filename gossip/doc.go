// Package gossip replicates a state between nodes. Membership, failure detection and
// the encrypted transport are hashicorp/memberlist's; what the state means is its
// owner's: this package moves opaque deltas and digests of it, see [State].
//
// Each node pushes its own changes to all others. It computes from the state what to send, when it is
// able to send. There are no queues of messages, so overload makes batches larger and takes no
// more memory. Repair (anti-entropy) brings what was lost: every few seconds each node sends a
// digest to a random other, which answers with what is missing. A node that cannot reach a peer asks a third
// one to do that exchange immediately (relay.go). After a cut, the joiner (join.go) finds the other side again,
// and startPeer (follow.go) asks it immediately.
//
// Nodes that can reach each other, directly or through others, end up with the same state,
// whatever was lost, repeated or reordered before. There is no guaranteed order between changes
// of different nodes. A message of [State.LeaseMessages] is sent again while its receiver is a
// member, and is lost with it.
//
// Anybody who has one of the keys is fully trusted. Without keys, anybody who reaches the port can
// read everything and stop any node.
package gossip
