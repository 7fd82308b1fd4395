package gossip

import (
	"context"
	"errors"
	"fmt"
	"math"
	"net"
	"net/netip"
	"time"

	"rollcall/internal/base/sleep"
)

// ErrNameTaken is returned by [Node.Run] when a node with this node's name was there
// before and still is.
var ErrNameTaken = errors.New("node name is already in use")

const (
	// reclaimAfter is how long a dead node's name stays bound to its address. A node that comes
	// back with another address waits until its earlier run is found dead, and then for this
	// time.
	reclaimAfter = time.Second
	// youngFor is how long after its start a node gives way to an older one with its name.
	youngFor = 30 * time.Second
	// nameCheckInterval is the time between two checks of who has the name.
	nameCheckInterval = time.Second
	// nameCheckFresh is how recent the latest conflict must be at the end for the name to count
	// as taken.
	nameCheckFresh = 3 * nameCheckInterval
)

// nameCheck is a check whether another node still has this node's name. Node.nameCheckMu guards
// it.
type nameCheck struct {
	running bool
	last    time.Time // when memberlist last reported another node with the name
}

// handleNameConflict handles another node that has this node's name. The older one keeps the
// name. An established node only logs the conflict. A node that has just started checks whether
// the other one is still there, because it may be its own earlier run.
func (n *Node) handleNameConflict(r conflictingNode, now time.Time) {
	young := now.Sub(n.ready.since()) < youngFor || n.Ready() != nil
	if r.author == 0 || r.author >= n.author || !young {
		if suppressed, ok := n.logLimit.pass("name", now); ok {
			n.log.Warn("node name conflict: another node has the same name", "addr", r.addr, "suppressed", suppressed)
		}
		return
	}
	n.nameCheckMu.Lock()
	defer n.nameCheckMu.Unlock()
	n.nameCheck.last = now
	if !n.nameCheck.running {
		n.nameCheck.running = n.tasks.run(func(ctx context.Context) { n.checkName(ctx, r) })
	}
}

// checkName waits until the other node answers, or until the cluster has had enough time to find
// it dead.
func (n *Node) checkName(ctx context.Context, r conflictingNode) {
	n.log.Info("node name was in use; waiting to see whether the other node is still alive", "addr", r.addr)
	answers := 0
	for end := time.Now().Add(detectionTime(len(n.peers.list()) + 1)); ; {
		if n.answers(n.cfg.Name, r.addr) {
			answers++
		}
		now := time.Now()
		if answers > 1 || now.After(end) {
			break
		}
		fill(n.joiner.now)
		if !sleep.For(ctx, nameCheckInterval) {
			return
		}
	}
	n.nameCheckMu.Lock()
	defer n.nameCheckMu.Unlock()
	n.nameCheck.running = false
	if answers > 1 || time.Since(n.nameCheck.last) < nameCheckFresh {
		n.fail(fmt.Errorf("%w: %q at %s", ErrNameTaken, n.cfg.Name, r.addr))
		return
	}
	n.log.Info("node name is no longer in use by another node", "addr", r.addr)
}

// answers reports whether a node with that name answers at an address.
func (n *Node) answers(name, at string) bool {
	addr, err := netip.ParseAddrPort(at)
	if err != nil {
		return false
	}
	_, err = n.list.Ping(name, net.UDPAddrFromAddrPort(addr))
	return err == nil
}

// detectionTime returns how long memberlist may need to find a dead member in a cluster of this
// size: 12 s for ten members, some 30 s for 200.
func detectionTime(members int) time.Duration {
	return 12*time.Second + time.Duration(14*max(0, math.Log10(float64(members))-1)*float64(time.Second))
}
