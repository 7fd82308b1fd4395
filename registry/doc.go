// Package registry holds the state of one registry node: keys, their values and leases, the
// events that change them, and the watches that follow the events.
//
// A [Store] is a tree of files and directories with the rules of etcd's v2 keys API. It lives
// in memory and answers every read and write alone. It uses no network, and no disk unless a
// [Journal] is attached.
//
// The path of a write: [Store.Put] takes the mutex, ends the leases that are due, and checks the
// write's conditions (write.go). Then it makes a record and applies it like one of another node
// (merge.go). That gives an [Event] with an index, which goes to the history and to the watches.
// Only operations on memory run under the mutex. Each watch has a bounded queue of its own: a
// reader that is too slow loses its place, and is told, but never delays a writer. What a read
// returns is immutable: a write replaces a [Node] and never changes it.
//
// [Options.Limits] bound what clients may add to the state. They never refuse a heartbeat, a
// removal, or a record that comes from another node or from disk.
//
// A heartbeat is not replicated. A Put that repeats the value and the TTL of a live lease moves
// its deadline and gets a new index. It is no event: it wakes no watch and takes no place in
// the history. [Options.RenewalEvents] turns on etcd's stricter behaviour.
//
// What replicates are records. Each write makes one: what became of a key, with a version from
// a hybrid logical clock. The version decides which of two records stands, in whatever order
// they arrive; the rules are in merge.go. One run of one node is an author. It gives each record
// that it replicates the next sequence number. So a version vector, with one number for each
// author, says what a store has received ([Store.Digest]), and a peer finds what is missing by
// comparing ([Store.Delta], [Store.OwnDelta], [Store.Apply]). Removals are records too
// (tombstones) and are kept for [Options.Retention].
//
// The author of an entry's record owns its lease. Another store forwards the heartbeats that it
// gets to the owner ([Store.LeaseMessages], [Store.HandleLeaseMessages]). When an owner is gone
// ([Store.SetAlive]), its leases begin to run on every node.
//
// Peers compare sequence numbers, not sums of what they hold, because numbers say exactly what is
// missing while writes go on. Sums differ whenever a change is on its way: with 1,000 changes a
// second in nearly every comparison, although nothing is lost. With 20,000 hosts and 1 % of the
// packets lost, nodes that compare sums send 1.2 to 1.4 times as many bytes for a change, and up
// to 1.8 times as many after a partition. Numbers also show that a node has missed a removal which
// no node remembers any more; sums do not.
//
// Whoever connects the store to a network carries these bytes and need not understand them.
// docs/design/replication.md has the guarantees, codec.go the format.
package registry
