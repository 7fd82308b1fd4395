package node

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"rollcall/gossip/gossiptest"
	"rollcall/internal/test/testenv"
	"rollcall/registry"
)

// A host moves to a node that cannot reach the owner of its lease. The owner must learn of the takeover
// through a third node before the lease ends.
func TestTakeoverAcrossCutLink(t *testing.T) {
	for seed := uint64(1); seed <= 6; seed++ {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			testenv.Long(t)
			t.Parallel()
			synctest.Test(t, func(t *testing.T) { moveHostsAcrossCut(newSim(t, seed)) })
		})
	}
}

// moveHostsAcrossCut registers a host at one node each second. All its heartbeats go to another node.
func moveHostsAcrossCut(s *sim) {
	defer s.stop()
	s.net.SetFaults(gossiptest.Faults{MinDelay: time.Millisecond, MaxDelay: 5 * time.Millisecond})
	for _, n := range s.nodes {
		n.start()
	}
	time.Sleep(8 * time.Second)
	owner, next := s.nodes[0], s.nodes[1]
	s.net.Cut(owner.addr, next.addr)
	if s.seed%2 == 0 {
		s.net.Cut(next.addr, owner.addr)
	}
	put := func(n *simNode, key registry.Key) {
		if _, err := n.store.Put(key, registry.PutOptions{Value: "10.0.1.1", TTL: 4 * time.Second}); err != nil {
			s.t.Fatalf("heartbeat of %s at %v: %v", key, n, err)
		}
	}
	var keys []registry.Key
	for i := range 30 {
		for _, key := range keys {
			put(next, key)
		}
		keys = append(keys, registry.Key(fmt.Sprint("/frontends/fe", i)))
		put(owner, keys[i])
		time.Sleep(time.Second)
	}
	for _, n := range s.nodes {
		if expired := n.store.Stats().Expirations; expired != 0 {
			s.t.Errorf("%v expired %d hosts that send heartbeats", n, expired)
		}
	}
}
