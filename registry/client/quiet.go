package client

import (
	"math/rand/v2"
	"time"
)

// quietHeader is in the response to a heartbeat whose entry is quiet; see [RegisterOptions.OnQuiet].
const quietHeader = "X-Rollcall-Quiet"

// minWakeGap is the least time between a heartbeat and one that [Client.EndQuiet] causes. A proxy may close every connection.
const minWakeGap = 200 * time.Millisecond

// EndQuiet makes the registrations that are quiet send their next heartbeat now. Call it whenever a connection of the client has ended.
func (c *Client) EndQuiet() {
	c.registrations.mu.Lock()
	defer c.registrations.mu.Unlock()
	for g := range c.registrations.all {
		signal(g.woken)
	}
}

func (g *Registration) noteQuiet(isQuiet bool) {
	g.isQuiet.Store(isQuiet)
	if g.opts.OnQuiet != nil {
		g.opts.OnQuiet(isQuiet)
	}
}

// wakeDelay returns the time from [Client.EndQuiet] to the heartbeat. It is random, so that the first of many registrations renews the others.
func (g *Registration) wakeDelay(latest time.Time) time.Duration {
	r := g.client.registrations
	r.mu.Lock()
	defer r.mu.Unlock()
	spread := time.Duration(len(r.all)) * time.Millisecond
	return max(minWakeGap-time.Since(latest), 0) + rand.N(spread) //nolint:gosec // Jitter keeps no secret.
}
