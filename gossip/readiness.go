package gossip

import (
	"errors"
	"fmt"
	"sync"
	"time"
)

// readiness is whether the first sync is done, and if not, what is missing.
type readiness struct {
	done chan struct{} // closed when the node is ready

	mu         sync.Mutex
	err        error     // what is missing, nil when the node is ready
	began      time.Time // when Run started
	joined     time.Time // when the latest peer joined
	changed    time.Time // when the latest peer joined or went, or Run started
	peers      int
	aloneSince time.Time // since when there is no peer, zero if there is one
}

func newReadiness() *readiness {
	return &readiness{done: make(chan struct{}), err: errors.New("gossip has not started")}
}

// Ready returns nil once the first sync is done, and from then on. Before that it returns what is
// missing.
func (n *Node) Ready() error {
	n.ready.mu.Lock()
	defer n.ready.mu.Unlock()
	return n.ready.err
}

// Synced returns a channel that is closed when [Node.Ready] becomes nil.
func (n *Node) Synced() <-chan struct{} { return n.ready.done }

// IsCutOffSinceStart reports whether the node is ready only because no seed has responded, and has yet to sync with a peer.
func (n *Node) IsCutOffSinceStart() bool {
	return len(n.cfg.Seeds) > 0 && !n.hasMetSeeds.Load() && n.Ready() == nil
}

// start notes that Run has started.
func (r *readiness) start(now time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.began, r.aloneSince = now, now
	r.changed = now
	r.err = errors.New("no peer found yet")
}

// setPeers notes how many peers there are, and how many of them are new.
func (r *readiness) setPeers(now time.Time, all, fresh int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if fresh > 0 {
		r.joined = now
	}
	if fresh > 0 || all != r.peers {
		r.changed = now
	}
	r.peers = all
	switch {
	case all > 0:
		r.aloneSince = time.Time{}
	case r.aloneSince.IsZero():
		r.aloneSince = now
	}
}

// end makes the node ready. It reports false if it already was.
func (r *readiness) end() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.err == nil {
		return false
	}
	r.err = nil
	close(r.done)
	return true
}

// evaluate returns why the first sync is done, or an error that says what is missing.
func (r *readiness) evaluate(now time.Time, s syncState) (why string, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.err == nil {
		return "", nil
	}
	switch calm := now.Sub(r.joined); {
	case s.synced && s.clock != nil:
		err = s.clock
	case s.synced:
		return "synced with a ready peer", nil
	case s.needsPeer && s.peers > 0:
		err = fmt.Errorf("none of %d peers is ready, and this node must sync from a ready peer", s.peers)
	case s.peers == 0 && now.Sub(r.aloneSince) >= s.alone && !s.needsPeer:
		return "no peer found; continuing as a single node", nil
	case s.peers == 0:
		err = errors.New("no peer found yet")
	case s.missing > 0:
		err = fmt.Errorf("%d of %d peers have not responded yet, and none of the others is ready", s.missing, s.peers)
	case calm < s.joinWait || now.Sub(r.began) < s.joinWait:
		err = errors.New("no peer is ready, waiting for more to join")
	default:
		return "all peers responded, none was ready", nil
	}
	r.err = err
	return "", err
}

// syncState is what readiness depends on.
type syncState struct {
	synced          bool          // a ready peer has answered in full
	peers, missing  int           // live peers, and those that have not answered in full
	alone, joinWait time.Duration // Config.AloneAfter and Config.JoinWait
	needsPeer       bool
	clock           error // what is wrong with this machine's clock
}

// updateReadiness makes the node ready if the first sync is done, and reports whether it is.
func (n *Node) updateReadiness(now time.Time, synced bool, peers, missing int) bool {
	why, err := n.ready.evaluate(now, syncState{synced, peers, missing, n.cfg.AloneAfter, n.cfg.JoinWait, n.cfg.NeedsPeer, n.Clock()})
	if err != nil {
		return false
	}
	if why != "" && peers > 0 {
		n.hasMetSeeds.Store(true)
	}
	n.becomeReady(why)
	return true
}

func (n *Node) becomeReady(why string) {
	if n.ready.end() {
		n.log.Info("gossip is ready", "why", why)
	}
}

// lastChange returns since when the peers have been the same.
func (r *readiness) lastChange() time.Time {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.changed
}

// since returns when Run started.
func (r *readiness) since() time.Time {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.began
}
