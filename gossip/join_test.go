package gossip

import (
	"context"
	"net"
	"sync/atomic"
	"testing"
	"time"
)

const joinWarning = "failed to join any seed"

// DNS still lists a pod that has left, until the pod has ended and the caches have expired.
func TestSeedThatHasLeftIsNotMissed(t *testing.T) {
	inBubble(t, func(c *cluster) {
		nodes := c.startAll(3)
		c.whole(5*time.Second, nodes)
		nodes[2].stop()
		time.Sleep(time.Minute)
		if got := c.log.count(joinWarning); got != 0 {
			t.Fatalf("%d warnings about a node that has left", got)
		}
		c.crash(nodes[1])
		c.until(time.Minute, "a warning about a node that has died", func() bool { return c.log.count(joinWarning) == 1 })
	})
}

// DNS lists a new pod before it listens, so during a rollout each attempt can fail at another address.
func TestSeedsThatFailOnceAreNotMissed(t *testing.T) {
	inBubble(t, func(c *cluster) {
		var lookups atomic.Int32
		c.start(0, []string{"registry.internal:7946"}, func(cfg *Config) {
			cfg.Resolve = func(context.Context, string) ([]string, error) {
				ip, _, err := net.SplitHostPort(addr(int(lookups.Add(1))))
				return []string{ip}, err
			}
		})
		time.Sleep(time.Minute)
		if got := c.log.count(joinWarning); got != 0 || lookups.Load() < 3 {
			t.Errorf("%d warnings after %d attempts", got, lookups.Load())
		}
	})
}
