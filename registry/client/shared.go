package client

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"time"
)

// Each connection to a shared endpoint may lead to another node, but an index is valid only at one. So the client names the node that it
// wants. Another node refuses the request and closes the connection, which leaves only connections to the right node in the pool.
const (
	// nodeHeader names the node that responds at a shared endpoint, and in a request the node that is wanted.
	nodeHeader = "X-Rollcall-Node"
	// tunnelHeader marks the list of members for a client that has not dialed the node's own address.
	tunnelHeader = "X-Rollcall-Tunnel"
	// relayPath, followed by a node's name, is where any node passes an inquiry on to that one.
	relayPath = "/v1/nodes/"
	// maxRedials misses one of three nodes once in 17,000 times, and one of five once in 200.
	maxRedials = 24
	// maxFailedDials is how many connections in a row may fail before the endpoint itself counts as down.
	maxFailedDials = 6
	// redialDelay is how long a request waits for a connection before it dials another. It uses the first one that is ready.
	redialDelay = 250 * time.Millisecond
	// sharedProbes is how many connections a search for another node opens to a shared endpoint.
	sharedProbes = 5
)

var errRedial = errors.New("the connection does not lead to the client's node")

// send returns a node's answer with the body unread, or a nodeError.
func (c *Client) send(ctx context.Context, place int, r request) (*http.Response, error) {
	v := c.nodes.visit(place)
	failedDials := 0
	for range maxRedials {
		answer, err := c.sendOnce(ctx, place, r)
		failed, isFailure := errors.AsType[*nodeError](err)
		if !isFailure || failed.sent || ctx.Err() != nil || !c.nodes.state(place).isShared || c.nodes.isAbandoned(v) {
			return answer, err
		}
		failedDials++
		if errors.Is(err, errRedial) {
			failedDials = 0
		}
		if failedDials == maxFailedDials {
			return nil, err
		}
	}
	return nil, &nodeError{endpoint: c.nodes.all[place], err: fmt.Errorf("%w, after %d attempts", errRedial, maxRedials)}
}

// sendOnce uses one connection. It fails with errRedial if that leads to the wrong node.
func (c *Client) sendOnce(ctx context.Context, place int, r request) (*http.Response, error) {
	state := c.nodes.state(place)
	r.node = state.node
	r.redials = state.isShared
	answer, latency, err := c.exchange(ctx, place, r)
	if err != nil {
		return nil, err
	}
	node := answer.Header.Get(nodeHeader)
	isMisdirected := node != "" && answer.StatusCode == http.StatusMisdirectedRequest
	switch {
	case node == "" || !isMisdirected && c.nodes.adopt(place, node, answer.StatusCode):
		c.nodes.noteResponse(place, latency, answer.Header)
	case isMisdirected || r.method == http.MethodGet: // A concurrent request may have chosen another node.
		closeBody(answer)
		return nil, &nodeError{endpoint: c.nodes.all[place], err: errRedial}
	}
	return answer, nil
}

// limitDial returns a context that ends if a request has no connection after redialDelay. The transport continues that dial.
func limitDial(ctx context.Context, isConnecting func() bool) (_ context.Context, stop func() bool) {
	ctx, cancel := context.WithCancelCause(ctx)
	timer := time.AfterFunc(redialDelay, func() {
		if isConnecting() {
			cancel(errRedial)
		}
	})
	return ctx, timer.Stop
}

// adopt makes a working node the client's at a shared endpoint. It reports false if the client has another one there.
func (l *nodeList) adopt(i int, node string, status int) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	s := &l.states[i]
	s.isShared = true
	if s.node == "" && status < http.StatusInternalServerError {
		s.node = node
	}
	return s.node == "" || s.node == node
}

// leave moves on from a node that has failed during a visit.
func (c *Client) leave(v visit) {
	c.nodes.leave(v.place)
	if c.nodes.release(v) {
		c.http.CloseIdleConnections()
	}
}

// release lets the next response choose the node at a shared endpoint. It reports false if there is nothing to give up.
func (l *nodeList) release(v visit) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	s := &l.states[v.place]
	if !s.isShared || s.abandons != v.abandons {
		return false
	}
	if s.node != "" {
		*s = nodeState{isShared: true, abandons: s.abandons + 1, abandonedAt: s.abandonedAt}
	}
	return true
}

// choices is how many nodes one round tries. A lone shared endpoint stands for the client's node and another one.
func (l *nodeList) choices() int {
	if len(l.all) == 1 && l.state(0).isShared {
		return 2
	}
	return len(l.all)
}

// probeShared reports whether a new connection to a shared endpoint leads to another node that is ready.
func (c *Client) probeShared(ctx context.Context, place int) (other candidate, isReady bool) {
	own := c.nodes.state(place).node
	c.http.CloseIdleConnections()
	answer, latency, err := c.exchange(ctx, place, request{method: http.MethodGet, path: "/health", isLast: true})
	if err != nil {
		return candidate{}, false
	}
	closeBody(answer)
	other = candidate{place: place, node: answer.Header.Get(nodeHeader), latency: latency}
	other.isolated = answer.Header[isolatedHeader] != nil
	return other, other.node != own && answer.StatusCode == http.StatusOK
}

// URLsOf returns the URLs for [Client.Readiness] that lead to one member. Behind a shared address, its ClientURLs lead to any node, and
// from the far end of a tunnel to none.
func (m *Membership) URLsOf(member Member) []string {
	if !m.IsShared && !m.IsTunneled {
		return member.ClientURLs
	}
	if !m.IsShared && member.Name == m.Members[0].Name {
		return []string{m.Endpoint}
	}
	return []string{m.Endpoint + relayPath + url.PathEscape(member.Name)}
}

// relayOf returns the path of a result of [Membership.URLsOf] if the client's own node relays it, or an empty string.
func (c *Client) relayOf(urls []string) string {
	for _, e := range c.nodes.all {
		if len(urls) == 1 && strings.HasPrefix(urls[0], string(e)+relayPath) {
			return strings.TrimPrefix(urls[0], string(e))
		}
	}
	return ""
}
