package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"sync/atomic"
	"time"
)

// maxAnswer bounds the size of an answer, in bytes: far above any listing, but small enough for
// this process.
const maxAnswer = 256 << 20

// nodeError is a failure of one node, as opposed to its answer.
type nodeError struct {
	endpoint endpoint
	err      error
	// sent is true when the node may have received the request, and may have done it.
	sent bool
}

func (e *nodeError) Error() string { return fmt.Sprintf("%s: %v", e.endpoint, e.err) }
func (e *nodeError) Unwrap() error { return e.err }

// A FailureObserver is told of each request, except watches, that no node answered or whose credentials were refused. It must be quick.
type FailureObserver interface{ RequestFailed(error) }

// do sends a request and reports its failure to [Options.OnFailure].
func (c *Client) do(ctx context.Context, r request) (*Response, error) {
	resp, err := c.doRounds(ctx, r)
	if c.onFailure != nil && err != nil && ctx.Err() == nil && (isUnauthorized(err) || !isRefusal(err)) {
		c.onFailure.RequestFailed(err)
	}
	return resp, err
}

// doRounds sends a request to the nodes in turn until one answers, an answer is lost that matters, or all rounds are over.
func (c *Client) doRounds(ctx context.Context, r request) (*Response, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	r.path = c.relay + r.path
	var failures []error
	for round := range c.rounds {
		if round > 0 {
			if err := sleep(ctx, pause(round)); err != nil {
				return nil, fmt.Errorf("%w: %w", err, &UnavailableError{Failures: failures})
			}
		}
		var resp *Response
		var err error
		if resp, failures, err = c.doRound(ctx, r); failures == nil {
			return resp, err
		}
	}
	return nil, &UnavailableError{Failures: failures}
}

// doRound tries each node once. It returns failures only when all of them have failed.
//
// Each node has its own rules, so one that refuses the credentials does not speak for the others. Its refusal is the result if no other
// node answers, and it stays the preferred one then.
//
// The answer of a node that has lost its peers is likewise the result only if no node with peers answers.
func (c *Client) doRound(ctx context.Context, r request) (_ *Response, failures []error, _ error) {
	var spare *Response // with spareErr the result if no other node has one
	var spareErr error
	tried := make([]bool, len(c.nodes.all))
	for n := 0; n < c.nodes.choices(); n++ { //nolint:intrange // The first response may show that there are more.
		v, resp, err := c.attemptNext(ctx, tried, r)
		failed, isFailure := errors.AsType[*nodeError](err)
		if isFailure {
			c.nameProxy(failed)
		}
		switch {
		case isUnauthorized(err) && !isFailure:
			if spare == nil && spareErr == nil {
				spareErr = err
			}
			continue
		case !isFailure && r.canMove() && c.leaveIsolated(ctx, v):
			spare, spareErr = resp, err
			continue
		case !isFailure:
			if c.nodes.prefer(v); spare != nil && r.method == http.MethodDelete && IsNotFound(err) { // The first deletion has got through.
				return spare, nil, nil
			}
			return resp, nil, err
		case failed.sent && !r.repeatable:
			c.leave(v)
			return nil, nil, &OutcomeUnknownError{Endpoint: failed.endpoint.String(), Err: failed.err}
		case ctx.Err() != nil:
			return nil, nil, cmp.Or(spareErr, fmt.Errorf("%s: %w", failed.endpoint, ctx.Err()))
		}
		c.logFailure(ctx, failed)
		c.leave(v)
		failures = append(failures, failed)
	}
	if spare != nil || spareErr != nil {
		return spare, nil, spareErr
	}
	return nil, failures, nil
}

// attemptNext sends a request to the best node that was not tried, and marks that one. A request that cannot be sent to another node
// afterwards goes only to one that has just responded.
func (c *Client) attemptNext(ctx context.Context, tried []bool, r request) (v visit, resp *Response, err error) {
	v = c.nodes.next(tried)
	if !r.canMove() {
		if err = c.vet(ctx, v.place); err == nil && c.leaveIsolated(ctx, v) {
			v = c.nodes.next(tried)
		}
	}
	if tried[v.place] = true; err == nil {
		resp, err = c.attempt(ctx, v.place, r)
	}
	return v, resp, err
}

// nameProxy adds to a failure that a proxy was in between. Docker sets one for every container, and it may refuse private addresses.
func (c *Client) nameProxy(failed *nodeError) {
	transport, _ := c.http.Transport.(*http.Transport)
	if wrapper, ok := c.http.Transport.(interface{ Unwrap() *http.Transport }); ok {
		transport = wrapper.Unwrap()
	}
	node, err := url.Parse(string(failed.endpoint))
	if transport == nil || transport.Proxy == nil || err != nil {
		return
	}
	if proxy, _ := transport.Proxy(&http.Request{URL: node}); proxy != nil {
		failed.err = fmt.Errorf("%w (through the proxy %s; to bypass it, add %s to NO_PROXY)", failed.err, proxy.Host, node.Hostname())
	}
}

// attempt sends a request to one node, within the time-out of one attempt.
func (c *Client) attempt(ctx context.Context, place int, r request) (*Response, error) {
	if r.attempt != nil {
		return r.attempt(ctx, place, r)
	}
	ctx, stop := c.limit(ctx, place, cmp.Or(r.timeout, c.timeout))
	defer stop()
	answer, err := c.send(ctx, place, r)
	if err != nil {
		return nil, err
	}
	defer closeBody(answer)
	if r.decode == nil {
		r.decode = decode
	}
	return readAnswer(ctx, c.nodes.all[place], answer, r.decode)
}

// exchange is [Client.send] to whichever node the connection leads to. The latency leaves out the wait for that connection, which a busy
// node admits last.
func (c *Client) exchange(ctx context.Context, place int, r request) (_ *http.Response, latency time.Duration, _ error) {
	e := c.nodes.all[place]
	var conn connectionTrace
	traced := conn.begin(ctx)
	if r.redials {
		var stop func() bool
		traced, stop = limitDial(traced, conn.isConnecting)
		defer stop()
	}
	req, err := r.build(traced, e)
	if err != nil {
		return nil, 0, &nodeError{endpoint: e, err: err}
	}
	if c.token != nil {
		token, err := c.token()
		if err != nil {
			return nil, 0, err
		}
		req.Header.Set("Authorization", "Bearer "+token)
	}
	if r.node != "" {
		req.Header.Set(nodeHeader, r.node)
	}
	req.Close = r.isLast
	sentAt := time.Now()
	answer, err := c.http.Do(req)
	if err != nil {
		return nil, 0, &nodeError{endpoint: e, err: reason(traced, err), sent: !conn.isConnecting() && !neverSent(err)}
	}
	c.clock.note(sentAt, answer)
	return answer, time.Since(*cmp.Or(conn.gotAt.Load(), &sentAt)), nil
}

// A connectionTrace follows how a request gets its connection. It stays zero with a transport that does not support tracing.
type connectionTrace struct {
	isWanted atomic.Bool
	gotAt    atomic.Pointer[time.Time]
}

// begin returns the context for the request.
func (t *connectionTrace) begin(ctx context.Context) context.Context {
	return httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{
		GetConn: func(string) { t.isWanted.Store(true) },
		GotConn: func(httptrace.GotConnInfo) { t.gotAt.Store(new(time.Now())) },
	})
}

// isConnecting reports whether the request still waits for its first connection.
func (t *connectionTrace) isConnecting() bool { return t.isWanted.Load() && t.gotAt.Load() == nil }

// reason is why a request failed, without net/http's wrapping: that holds the key, and the node is named already.
func reason(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	if u, ok := errors.AsType[*url.Error](err); ok {
		return u.Err
	}
	return err
}

func closeBody(answer *http.Response) {
	_ = answer.Body.Close() // All that was wanted has been read.
}

// readAnswer returns what the node says: a Response or an *Error. What is not an answer, or says that the node cannot
// answer now, is a nodeError.
func readAnswer(ctx context.Context, e endpoint, answer *http.Response, decode decoder) (*Response, error) {
	body, err := io.ReadAll(io.LimitReader(answer.Body, maxAnswer+1))
	if err == nil && len(body) > maxAnswer {
		err = fmt.Errorf("response is larger than %d bytes", maxAnswer)
	}
	if err != nil {
		return nil, &nodeError{endpoint: e, err: reason(ctx, err), sent: true}
	}
	resp, err := decode(answer.Header, answer.StatusCode, body)
	if err != nil {
		if _, isAnswer := errors.AsType[*Error](err); isAnswer && answer.StatusCode < 500 {
			return nil, err
		}
		return nil, &nodeError{endpoint: e, err: err, sent: mayBeDone(answer.StatusCode, err)}
	}
	resp.Endpoint = string(e)
	return resp, nil
}

// mayBeDone tells whether a request may have been done although this status and error came back. A node that
// is not ready has done nothing, nor has a proxy that answers 503 because it reached none. Any other 5xx, or a
// success with an unreadable body, may follow a write that was done.
func mayBeDone(status int, err error) bool {
	return status != http.StatusServiceUnavailable && !hasCode(err, codeNotReady) && (status >= 500 || status < 300)
}

// neverSent tells whether a request failed before its first byte was sent.
func neverSent(err error) bool {
	op, ok := errors.AsType[*net.OpError](err)
	return ok && op.Op == "dial" || isRefusedHandshake(err)
}

// logFailure notes a node's failure at level debug: it is overcome here, or comes back to the caller as an error.
func (c *Client) logFailure(ctx context.Context, failure error) {
	c.log.LogAttrs(ctx, slog.LevelDebug, "node failed", errAttr(failure))
}

func errAttr(err error) slog.Attr {
	return slog.String("error", err.Error())
}
