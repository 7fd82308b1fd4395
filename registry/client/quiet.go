package client

import (
	"math/rand/v2"
	"time"
)

// quietHeader is in the response to a heartbeat whose entry is quiet; see [RegisterOptions.OnQuiet].
const quietHeader = "X-Rollcall-Quiet"

// minWakeGap is the least time between two heartbeats that [Client.ConnectionClosed] causes. A proxy may close every connection.
const minWakeGap = 200 * time.Millisecond

// ConnectionClosed makes the registrations that are quiet send their next heartbeat now, because the node may have hung up for a question.
// Call it whenever a connection of the client has ended.
func (c *Client) ConnectionClosed() {
	r := c.registrations
	r.closes.Add(1)
	r.mu.Lock()
	defer r.mu.Unlock()
	for g := range r.all {
		signal(g.woken)
	}
}

// noteQuiet takes a node's answer to a heartbeat. closes is how many connections had ended before that was sent.
func (g *Registration) noteQuiet(isQuiet bool, closes uint64) {
	if isQuiet {
		g.quietUntil.Store(closes + 1)
	} else {
		g.quietUntil.Store(0)
	}
	if g.opts.OnQuiet != nil {
		g.opts.OnQuiet(isQuiet)
	}
}

// isWoken reports whether a connection has ended since a node called the entry quiet.
func (g *Registration) isWoken() bool {
	until := g.quietUntil.Load()
	return until > 0 && g.client.registrations.closes.Load() >= until
}

// wakeDelay returns the time until a woken registration's heartbeat. It is random, so that the first of many renews the others.
func (g *Registration) wakeDelay() time.Duration {
	r := g.client.registrations
	r.mu.Lock()
	defer r.mu.Unlock()
	spread := time.Duration(len(r.all)) * time.Millisecond
	gap := min(minWakeGap, g.opts.Interval)
	return max(gap-time.Since(r.wokenAt), 0) + rand.N(spread) //nolint:gosec // Jitter keeps no secret.
}

// beginHeartbeat returns the argument for [Registration.noteQuiet].
func (g *Registration) beginHeartbeat() (closes uint64) {
	r := g.client.registrations
	if g.isWoken() {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.wokenAt = time.Now()
	}
	return r.closes.Load()
}
