package gossip

import (
	"context"
	"fmt"
	"time"

	"rollcall/internal/base/sleep"
)

// clockTolerance is how far the clocks of two nodes may be apart. Within it a node with a wrong clock
// does no harm but that its writes win or lose against those that others make at the same time.
const clockTolerance = 24 * time.Hour

// clockInterval is how often a node compares its clock with those of its peers.
const clockInterval = time.Second

// shownClock is the clock of a peer's machine as its latest message showed it.
type shownClock struct {
	clock time.Time
	at    time.Time // when the message arrived, by this node's monotonic clock
}

// shownTime returns what this machine's clock shows at a time.
func (n *Node) shownTime(now time.Time) time.Time { return now.Add(n.cfg.ClockSkew()) }

// clockAhead returns how far the peer's clock is ahead of this machine's. Known is false before the
// first message.
func (p *peer) clockAhead(clock, now time.Time) (ahead time.Duration, known bool) {
	shown := p.clock.Load()
	if shown == nil {
		return 0, false
	}
	return shown.clock.Add(now.Sub(shown.at)).Sub(clock), true
}

// Clock returns an error while this machine's clock seems to be wrong: more than a day from those of
// most nodes. Clocks are never used to decide which host is alive, but the later write wins.
//
// A node that starts compares itself with the ready peers that have answered; one is enough. Later a
// node needs most of the cluster against it.
func (n *Node) Clock() error {
	now := time.Now()
	starting := n.Ready() != nil
	agree, differ := 1, 0 // with itself
	if starting {
		agree = 0
	}
	var farthest time.Duration
	for _, p := range n.peers.list() {
		ahead, known := p.clockAhead(n.shownTime(now), now)
		switch {
		case !known || starting && !p.ready.Load():
		case ahead.Abs() <= clockTolerance:
			agree++
		default:
			differ++
			if ahead.Abs() > farthest.Abs() {
				farthest = ahead
			}
		}
	}
	if differ <= agree {
		return nil
	}
	direction := "behind"
	if farthest < 0 {
		direction = "ahead of"
	}
	return fmt.Errorf("clock skew: this machine's clock is %v %s the other nodes' clocks; synchronize it (NTP)", farthest.Abs().Round(time.Minute), direction)
}

// followClock logs when this machine's clock begins or ceases to seem wrong, until the context ends.
func (n *Node) followClock(ctx context.Context) {
	for wrong := false; sleep.For(ctx, clockInterval); {
		err := n.Clock()
		switch {
		case err != nil && !wrong:
			n.log.Error("this node is not ready", "error", err)
		case err == nil && wrong:
			n.log.Info("clock skew resolved")
		}
		wrong = err != nil
	}
}
