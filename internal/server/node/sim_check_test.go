package node

import (
	"bytes"
	"context"
	"encoding/hex"
	"errors"
	"maps"
	"slices"
	"testing/synctest"
	"time"

	"rollcall/internal/test/promises"
	"rollcall/registry"
	"rollcall/registry/client"
)

// settleTime is how long after a fault the checker asks no more of two nodes than that
// each is right by itself: the others have to notice, and orphans to run out.
const settleTime = 20*time.Second + 2*simMaxTTL

// check looks at everything that must hold at any moment.
func (s *sim) check() {
	synctest.Wait() // from here on nothing happens by itself
	settled := s.isWhole() && time.Since(s.shaken) > settleTime
	if settled {
		s.checker.Whole()
	} else {
		s.checker.Cut(s.names, s.names)
	}
	s.checker.SetLossy(s.lossy || !settled)
	for _, k := range s.keys {
		calm := s.isWhole() && !slices.ContainsFunc(s.nodes, func(n *simNode) bool { return !n.serves() }) && time.Since(s.shaken) > healBound && time.Since(k.at) > healBound
		k.safe = k.safe || calm && k.by != nil && k.by.serves()
		if !k.safe && k.boot != nil && (!k.by.up || k.by.store != k.boot) {
			s.checker.Doubt(k.key)
		}
	}
	for _, n := range s.nodes {
		if n.up {
			n.check(settled)
		}
	}
}

// check looks at what the node lists, and at what its watch has told since the last look.
func (n *simNode) check(settled bool) {
	listing := n.listed() // first, for a read ends what is due
	if n.serves() || !settled {
		n.sim.checker.Listing(listing)
	}
	ended, cancel := context.WithCancel(context.Background())
	cancel()
	for {
		notice, err := n.watch.Next(ended)
		if err != nil {
			if !errors.Is(err, context.Canceled) {
				n.sim.failf("%v: watch: %v", n, err)
			}
			break
		}
		e := notice.Node
		if index := n.store.Index(); index < notice.Index() {
			n.sim.failf("%v: index %d after event %d", n, index, notice.Index())
		}
		n.events.Event(&client.Response{
			Action: notice.Action.String(),
			Node:   &client.Node{Key: string(e.Key), Value: e.Value, Dir: e.IsDir(), ModifiedIndex: notice.Index()},
		})
	}
	if d := n.sim.checker.EventDifference(listing); d != "" {
		n.sim.failf("%s", d)
	}
}

// listed returns what a node lists.
func (n *simNode) listed() promises.Listing {
	r, err := n.store.Get(registry.Root, registry.GetOptions{Recursive: true})
	if err != nil {
		n.sim.failf("%v: list: %v", n, err)
	}
	l := promises.Listing{Node: n.String(), Index: r.Index, Began: time.Now(), Ended: time.Now(), Values: map[string]string{}}
	collect(r.Listing, l.Values)
	return l
}

func collect(l registry.Listing, into map[string]string) {
	if !l.IsDir() {
		into[string(l.Key)] = l.Value
	}
	for _, entry := range l.Entries {
		collect(entry, into)
	}
}

// isWhole reports whether no node is cut off. One whose packets are cut lives by its streams;
// where these are lost, too, the others may well take it for dead.
func (s *sim) isWhole() bool { return len(s.links) == 0 && (!s.deaf || !s.lossy) }

// isSettled reports whether nothing about a key is under way.
func (s *sim) isSettled(key string) bool {
	for _, h := range s.hosts {
		if string(h.key) == key {
			return h.died.IsZero() && !h.since.IsZero() && time.Since(h.since) > 3*time.Second
		}
	}
	for _, k := range s.keys {
		if k.key == key {
			return time.Since(k.at) > 3*time.Second
		}
	}
	return true
}

// checkEqual tests that all nodes list the same, but for keys that are still on their way.
func (s *sim) checkEqual(when string, counts func(key string) bool) {
	for _, n := range s.nodes {
		if !n.serves() {
			s.failf("%s: %v is not ready: %v", when, n, n.cluster.gossip.Ready())
		}
	}
	if difference := s.difference(counts); difference != "" {
		s.failf("%s: %s", when, difference)
	}
}

// difference tells in what a node lists other files than the first one; "" for none.
func (s *sim) difference(counts func(key string) bool) string {
	listed := func(n *simNode) promises.Listing {
		l := n.listed()
		maps.DeleteFunc(l.Values, func(key, _ string) bool { return !counts(key) })
		return l
	}
	first := listed(s.nodes[0])
	for _, n := range s.nodes[1:] {
		if d := promises.Compare(first, listed(n)); d != "" {
			return d
		}
	}
	return ""
}

// checkEnd tests what must be true when all has been well for long.
func (s *sim) checkEnd() {
	for _, n := range s.nodes {
		l := n.listed()
		if d := s.checker.Difference(l); d != "" {
			s.failf("in the end: %s", d)
		}
		for _, h := range s.hosts {
			if _, ok := l.Values[string(h.key)]; ok && !h.died.IsZero() && time.Since(h.died) > settleTime {
				s.failf("%v has %s, which died %v ago", n, h.key, time.Since(h.died))
			}
		}
	}
	for _, n := range s.nodes[1:] {
		s.checkDigests(s.nodes[0], n)
	}
}

// checkDigests tests that two nodes have seen the same. While hosts come and go the
// digests are of different moments, so they get some tries.
func (s *sim) checkDigests(a, b *simNode) {
	for range 40 {
		if bytes.Equal(a.store.Digest(), b.store.Digest()) {
			return
		}
		time.Sleep(simTick)
	}
	s.failf("the digests of %v and %v differ:\n%s\n%s", a, b, hex.EncodeToString(a.store.Digest()), hex.EncodeToString(b.store.Digest()))
}
