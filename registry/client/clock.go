package client

import (
	"net/http"
	"sync/atomic"
	"time"
)

// clockTolerance is how far this machine's clock may be from a node's, and still counts as right. The header Date has whole seconds.
const clockTolerance = 2 * time.Second

// A clock tracks the nodes' time. Between two answers it follows the monotonic clock, so setting this machine's date does not move it.
type clock struct {
	latest atomic.Pointer[reading]
}

// A reading is one moment by both clocks.
type reading struct{ node, local time.Time }

// Now returns the time by the clock of the node that has answered last. Use it for times that are stored in the registry: the clock of a
// laptop or a CI runner may be wrong. Before the first answer, and while the two agree within seconds, it is this machine's time.
func (c *Client) Now() time.Time {
	r := c.clock.latest.Load()
	if r == nil {
		return time.Now()
	}
	return r.node.Add(time.Since(r.local))
}

// note takes the time from the answer to a request. A node that is not ready may be so because of its clock.
func (c *clock) note(sentAt time.Time, answer *http.Response) {
	date, err := time.Parse(http.TimeFormat, answer.Header.Get("Date"))
	if err != nil || answer.StatusCode >= http.StatusInternalServerError {
		return
	}
	now := time.Now()
	r := reading{node: date.Add(time.Second / 2), local: now}
	if r.node.After(sentAt.Add(-clockTolerance)) && r.node.Before(now.Add(clockTolerance)) {
		r.node = now
	}
	c.latest.Store(&r)
}
