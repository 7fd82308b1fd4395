// Package httpprobe sends requests of which only the status and the headers matter. It still reads each body, because servers such as
// Tomcat raise an exception when a client leaves early. It does so in the background, so a body neither delays nor changes a result.
package httpprobe

import (
	"context"
	"errors"
	"io"
	"net/http"
	"sync"
	"time"
)

// The limits of one body. The time is short because a body that is being read occupies one of the server's workers.
const (
	maxBodySize = 1 << 20
	maxBodyTime = 500 * time.Millisecond
)

// After maxUnfinished consecutive bodies that did not end, only one in retryEvery is read, until one ends.
const (
	maxUnfinished = 3
	retryEvery    = 20
)

// readers limits the bodies that the process reads at a time, and so its open files.
var readers = make(chan struct{}, 256)

// A Response is an HTTP response without its body.
type Response struct {
	Status int
	Header http.Header
	// Done is closed when the body has ended or reached its limits.
	Done <-chan struct{}
}

// A Client probes one URL. It is safe for concurrent use.
type Client struct {
	// Send is [http.Client.Do] or [http.Transport.RoundTrip].
	Send func(*http.Request) (*http.Response, error)

	mu          sync.Mutex
	stopReading context.CancelFunc // ends the latest request that has a response
	unfinished  int                // responses since a body was last read to its end
}

// Do returns as soon as the headers have arrived. From then on, the request's context has no effect.
func (c *Client) Do(req *http.Request) (Response, error) {
	c.freeWorker()
	ctx, cancel := context.WithCancel(context.WithoutCancel(req.Context()))
	detach := context.AfterFunc(req.Context(), cancel)
	defer detach()
	resp, err := c.Send(req.WithContext(ctx)) //nolint:bodyclose // finish closes it.
	if err != nil {
		cancel()
		return Response{}, err
	}
	go c.finish(resp, cancel, c.noteResponse(cancel))
	return Response{Status: resp.StatusCode, Header: resp.Header, Done: ctx.Done()}, nil
}

// freeWorker stops reading the previous body. The next request may need the worker that writes it.
func (c *Client) freeWorker() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.stopReading != nil {
		c.stopReading()
	}
}

// noteResponse reports whether the body of a new response is worth reading.
func (c *Client) noteResponse(cancel context.CancelFunc) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.stopReading = cancel
	c.unfinished++
	return c.unfinished <= maxUnfinished || c.unfinished%retryEvery == 0
}

// finish ends a request.
func (c *Client) finish(resp *http.Response, cancel context.CancelFunc, shouldRead bool) {
	defer resp.Body.Close()
	defer cancel()
	if !shouldRead || resp.StatusCode == http.StatusSwitchingProtocols { // cancel does not end a read of another protocol.
		return
	}
	timer := time.AfterFunc(maxBodyTime, cancel)
	defer timer.Stop()
	if discard(resp.Body) {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.unfinished = 0
	}
}

// discard reads a body, and reports whether it has reached the end.
func discard(body io.Reader) bool {
	select {
	case readers <- struct{}{}:
		defer func() { <-readers }()
	default:
		return false
	}
	_, err := io.CopyN(io.Discard, body, maxBodySize+1)
	return errors.Is(err, io.EOF)
}
