package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"sync"
	"time"
)

// The client leaves a node that has not failed only on evidence that another one is better. It gets that from probes, which are
// requests for /health.
const (
	// requestSilence is how long a request waits before its node is probed.
	requestSilence = 500 * time.Millisecond
	// watchSilence is that for a watch. All watches at a node share one probe, and any other response replaces it.
	watchSilence = 2500 * time.Millisecond
	// probeGrace is how long the probe waits before the other nodes are probed.
	probeGrace = time.Second
	// probeStagger is the time between the probes of two other nodes, so that usually only one gets a new connection.
	probeStagger = 200 * time.Millisecond
	// slowFactor is how many times as long as another node's response the client still waits for its own node.
	slowFactor = 4
	// isolationInterval is the time between two searches for a node with peers while the client's own has none.
	isolationInterval = 5 * time.Second
	// maxProbeBody bounds what is read of a probe's response, in bytes.
	maxProbeBody = 4 << 10
)

// isolatedHeader is in the responses of a node that has lost all its peers.
const isolatedHeader = "X-Rollcall-Isolated"

var errAbandoned = errors.New("another node is preferred, because this one hangs or has lost its peers")

// patience says how long an exchange with a node may be silent.
type patience struct {
	silence time.Duration // until the node is probed
	grace   time.Duration // from then until the others are
}

// limit returns the context of one attempt at a node. A node that is known to be slow is probed later, because probes add to its load.
func (c *Client) limit(ctx context.Context, place int, timeout time.Duration) (_ context.Context, stop func()) {
	silence := max(min(requestSilence, timeout/6), min(2*c.nodes.state(place).latency, timeout*3/4))
	ctx, cancel := context.WithTimeoutCause(ctx, timeout, fmt.Errorf("timed out after %v", timeout))
	ctx, end := c.supervise(ctx, c.nodes.visit(place), patience{silence: silence, grace: min(probeGrace, timeout/3)})
	return ctx, func() { end(); cancel() }
}

// supervise returns a context for an exchange with a node. It ends when the client gives up on the node, and its cause says why.
func (c *Client) supervise(ctx context.Context, v visit, p patience) (_ context.Context, stop func()) {
	if c.nodes.choices() == 1 {
		return ctx, func() {}
	}
	ctx, cancel := context.WithCancelCause(ctx)
	done := make(chan struct{})
	timer := time.AfterFunc(p.silence, func() {
		defer close(done)
		cancel(c.awaitFailure(ctx, v, p))
	})
	return ctx, func() {
		cancel(nil)
		if !timer.Stop() {
			<-done
		}
	}
}

// awaitFailure checks a node whenever it has been silent, and returns the reason to give up on it, or the end of ctx.
func (c *Client) awaitFailure(ctx context.Context, v visit, p patience) error {
	for {
		next, err := c.check(ctx, v, p)
		if err != nil {
			return err
		}
		if c.leaveIsolated(ctx, v) {
			return errAbandoned
		}
		if err := sleep(ctx, next); err != nil {
			return err
		}
	}
}

// check probes a node unless it has just responded, and returns when to do that again. Only one check of a node runs at a time.
func (c *Client) check(ctx context.Context, v visit, p patience) (next time.Duration, _ error) {
	select {
	case c.nodes.checks[v.place] <- struct{}{}:
		defer func() { <-c.nodes.checks[v.place] }()
	case <-ctx.Done():
		return 0, ctx.Err()
	}
	if c.nodes.isAbandoned(v) {
		return 0, errAbandoned
	}
	if silent := time.Since(c.nodes.state(v.place).heardAt); silent < p.silence {
		return p.silence - silent, nil
	}
	return watchSilence, c.compare(ctx, v.place, p.grace)
}

// compare probes a node. It returns an error if that stays silent while another one responds, or for the whole time-out of a request.
func (c *Client) compare(ctx context.Context, place int, grace time.Duration) error {
	began := time.Now()
	search, end := context.WithTimeout(ctx, c.timeout)
	var own sync.WaitGroup
	defer own.Wait()
	defer end()
	own.Go(func() {
		if _, err := c.probe(search, place); err == nil {
			end()
		}
	})
	_ = sleep(search, max(grace, c.nodes.state(place).latency*3/2)) // If the search has ended, the next step finds nothing.
	other, found := c.findOther(search, place, func(candidate) bool { return true })
	if found {
		_ = sleep(search, max(slowFactor*other.latency, c.nodes.hesitation(other.place, grace)))
	} else {
		own.Wait()
	}
	switch {
	case ctx.Err() != nil || !c.nodes.state(place).heardAt.Before(began):
		return ctx.Err()
	case found:
		c.nodes.abandon(place, other)
		return fmt.Errorf("no response, while %s responds", cmp.Or(other.node, c.nodes.all[other.place].String()))
	case search.Err() != nil:
		return fmt.Errorf("no response for %v", c.timeout)
	}
	return nil
}

// leaveIsolated reports whether the client has left a node during a visit. If the node has lost its peers, it searches for one that
// has some. Only the first search makes the caller wait, so that a lone survivor is as quick as any node.
func (c *Client) leaveIsolated(ctx context.Context, v visit) bool {
	if c.nodes.isAbandoned(v) {
		return true
	}
	search := func(ctx context.Context, limit time.Duration) {
		ctx, cancel := context.WithTimeout(ctx, limit)
		defer cancel()
		if other, found := c.findOther(ctx, v.place, func(other candidate) bool { return !other.isolated }); found {
			c.nodes.abandon(v.place, other)
		}
	}
	switch due, first := c.nodes.claimSearch(v.place); {
	case first:
		search(ctx, min(probeGrace, c.timeout))
	case due:
		go search(context.WithoutCancel(ctx), c.timeout)
	}
	return c.nodes.isAbandoned(v)
}

// IsAtEmptyNode reports whether the client's node has started without data and, as of its latest response, has reached none of its peers.
// Such a node knows only what clients have written to it since.
func (c *Client) IsAtEmptyNode() bool { return c.nodes.state(c.nodes.first()).isEmpty }

// A candidate is a node that has responded to a probe.
type candidate struct {
	place    int
	node     string // its name, if the endpoint is shared
	latency  time.Duration
	isolated bool
}

// findOther probes the nodes after the one at a place, and returns the first that is ready and suits.
func (c *Client) findOther(ctx context.Context, place int, suits func(candidate) bool) (_ candidate, found bool) {
	ctx, cancel := context.WithCancel(ctx)
	var probes sync.WaitGroup
	defer probes.Wait()
	defer cancel()
	others := len(c.nodes.all) - 1
	// A client without a node at a shared endpoint takes the first that responds. A search would only add handshakes to an overload.
	if c.nodes.state(place).node != "" {
		others += sharedProbes
	}
	results := make(chan *candidate, others) // nil for a node that does not suit
	for n := range others {
		probes.Go(func() {
			var result *candidate
			if sleep(ctx, time.Duration(n)*probeStagger) == nil {
				if other, ready := c.probeOther(ctx, place, n); ready && suits(other) {
					result = &other
				}
			}
			results <- result
		})
	}
	for range others {
		if other := <-results; other != nil {
			return *other, true
		}
	}
	return candidate{}, false
}

// probeOther probes the n-th endpoint after a place, counted from 0. After the last one come the nodes that share the place.
func (c *Client) probeOther(ctx context.Context, place, n int) (_ candidate, ready bool) {
	if n >= len(c.nodes.all)-1 {
		return c.probeShared(ctx, place)
	}
	i := c.nodes.after(place + n)
	ready, _ = c.probe(ctx, i)
	s := c.nodes.state(i)
	return candidate{place: i, node: s.node, latency: s.latency, isolated: s.isolated}, ready
}

// probe asks a node for a sign of life. Any response is one: a proxy in front of the node may not pass /health.
func (c *Client) probe(ctx context.Context, place int) (ready bool, _ error) {
	answer, err := c.send(ctx, place, request{method: http.MethodGet, path: "/health"})
	if err != nil {
		return false, err
	}
	defer closeBody(answer)
	_, _ = io.CopyN(io.Discard, answer.Body, maxProbeBody) // Only then is the connection kept.
	return answer.StatusCode < http.StatusInternalServerError, nil
}

// vet probes a node unless it has just responded. Its error says that no request was sent.
func (c *Client) vet(ctx context.Context, place int) error {
	if c.nodes.choices() == 1 || time.Since(c.nodes.state(place).heardAt) < watchSilence {
		return nil
	}
	ctx, stop := c.limit(ctx, place, c.timeout)
	defer stop()
	_, err := c.probe(ctx, place)
	if failed, is := errors.AsType[*nodeError](err); is {
		failed.sent = false
	}
	return err
}
