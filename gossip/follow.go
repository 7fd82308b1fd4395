package gossip

import (
	"context"
	"slices"
	"time"

	"rollcall/internal/base/sleep"
)

// gatherTime is how long callbacks are collected before they are handled. When many nodes start
// at once, each of them hears of all others within a second.
const gatherTime = 10 * time.Millisecond

// followMembers turns memberlist's callbacks into members, peers and the state's list of authors
// that are alive, until the context ends.
func (n *Node) followMembers(ctx context.Context) {
	tick := time.NewTicker(pruneEvery)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-n.incoming.signal:
			if !sleep.For(ctx, gatherTime) {
				return
			}
			n.applyMemberEvents(n.incoming.take(), time.Now())
		case now := <-tick.C:
			if n.table.prune(now) {
				n.showMembers()
			}
		}
	}
}

// applyMemberEvents applies what the callbacks have reported.
func (n *Node) applyMemberEvents(t memberEvents, now time.Time) {
	for _, s := range t.nodes {
		n.logChange(n.table.update(s, now))
		if s.gone {
			n.joiner.rejoin(s.meta.author)
			time.AfterFunc(2*reclaimAfter, func() { fill(n.joiner.gone) }) // It may be back at another address, see NotifyConflict.
		}
	}
	suspects := 0
	for name, status := range t.suspects {
		if n.table.suspect(name, status, now) {
			suspects++
		}
	}
	if len(t.nodes) > 0 || t.back {
		n.updatePeers(now)
	}
	if len(t.nodes) > 0 || suspects > 0 {
		n.showMembers()
	}
	if t.conflict != nil {
		n.handleNameConflict(*t.conflict, now)
	}
}

// updatePeers starts sending to new live members, stops sending to those that are gone, and tells
// the state who is alive.
func (n *Node) updatePeers(now time.Time) {
	live := n.table.live()
	fresh := n.peers.update(live, n.author, n.state.Digest)
	all := n.peers.list()
	n.ready.setPeers(now, len(all), len(fresh))
	n.repair.forget(func(author uint64) bool { return n.peers.get(author) != nil })
	n.replays.setMembers(all)
	hasOld := slices.ContainsFunc(all, func(p *peer) bool { return !p.numbered })
	if n.hasOldPeers.Swap(hasOld) != hasOld {
		fill(n.metaChanged)
	}
	addrs := make([]string, 0, len(all))
	authors := []uint64{n.author}
	for _, p := range all {
		addrs = append(addrs, p.node.Address())
		if !n.replays.isAbsent(p.author) {
			authors = append(authors, p.author)
		}
	}
	n.joiner.peersFile.note(addrs, now)
	slices.Sort(authors)
	n.state.SetAlive(authors)
	for _, p := range fresh {
		n.startPeer(p)
	}
}

// startPeer starts sending to a new peer and requests what is missing here.
func (n *Node) startPeer(p *peer) {
	n.tasks.run(func(ctx context.Context) { n.push(ctx, p) })
	n.tasks.run(func(ctx context.Context) { p.inbox.run(ctx, p.gone, n.handle) })
	fill(p.wake)
	n.repair.want(p.author)
}

// showMembers calls OnMembers.
func (n *Node) showMembers() {
	if n.cfg.OnMembers != nil {
		n.cfg.OnMembers(n.table.list())
	}
}

// logChange logs what has happened to a member.
func (n *Node) logChange(before, after entry) {
	log := n.log.With("name", after.Name, "addr", after.Addr)
	known := before.Name != ""
	switch {
	case after.Self:
	case !after.Status.isLive() && (!known || before.Status.isLive()):
		log.Info("member left or failed", "status", after.Status.String())
	case after.Status.isLive() && (!known || !before.Status.isLive()):
		log.Info("member joined")
	case after.Author != before.Author:
		log.Info("member restarted")
	}
}
