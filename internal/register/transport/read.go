package transport

import (
	"context"
	"io"
	"net/http"
	"time"
)

// After its caller has given up, a read continues for handoverTime, and then for readGrace if it has a connection.
const (
	handoverTime = 50 * time.Millisecond
	readGrace    = 5 * time.Second
)

// read lets a request finish without its caller, because to cancel it would close the connection. The client cancels its probe of a slow
// node when that responds, which is just when the probe gets the connection. Writes are canceled, because they must not arrive late.
func (t *Transport) read(r *request, req *http.Request) (*http.Response, error) {
	caller := req.Context()
	ctx, cancel := context.WithCancel(context.WithoutCancel(caller))
	type result struct {
		resp *http.Response
		err  error
	}
	done := make(chan result)
	go func() {
		resp, err := t.send(r, req.WithContext(ctx))
		select {
		case done <- result{resp, err}:
		case <-caller.Done():
			discard(resp)
		}
	}()
	select {
	case got := <-done:
		context.AfterFunc(caller, cancel)
		return got.resp, got.err
	case <-caller.Done():
		t.abandon(r, cancel)
		return nil, context.Cause(caller)
	}
}

func (t *Transport) abandon(r *request, cancel func()) {
	t.update(r.end)
	time.AfterFunc(handoverTime, func() {
		t.mu.Lock()
		defer t.mu.Unlock()
		if r.hasConn {
			time.AfterFunc(readGrace, cancel)
		} else {
			cancel()
		}
	})
}

func discard(resp *http.Response) {
	if resp != nil {
		_, _ = io.Copy(io.Discard, resp.Body) // After an error, net/http closes the connection.
		_ = resp.Body.Close()
	}
}
