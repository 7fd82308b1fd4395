package client

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"sync"
	"time"
)

// Page gets a part of the status page from some node. The path is below /ui, and empty for the overview. The status of the response is
// 200 or 404, and the caller closes its body. That may be an endless stream, which fails when the client leaves the node.
func (c *Client) Page(ctx context.Context, path string, query url.Values) (*http.Response, error) {
	var answer *http.Response
	_, err := c.do(ctx, request{
		method: http.MethodGet, path: "/ui" + path, query: query, repeatable: true,
		attempt: func(ctx context.Context, place int, r request) (_ *Response, err error) {
			answer, err = c.openPage(ctx, place, r) //nolint:bodyclose,nolintlint // The caller closes it.
			return nil, err
		},
	})
	return answer, err
}

// openPage waits for the headers within the timeout of a request, and supervises the rest like a watch.
func (c *Client) openPage(ctx context.Context, place int, r request) (*http.Response, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	ctx, stop := c.supervise(ctx, c.nodes.visit(place), patience{silence: watchSilence, grace: probeGrace})
	release := func() {
		stop()
		cancel(nil)
	}
	timer := time.AfterFunc(c.timeout, func() { cancel(fmt.Errorf("timed out after %v", c.timeout)) })
	defer timer.Stop()
	answer, err := c.send(ctx, place, r)
	if err != nil {
		release()
		return nil, err
	}
	answer.Body = pageBody{answer.Body, sync.OnceFunc(release)}
	if answer.StatusCode == http.StatusOK || answer.StatusCode == http.StatusNotFound {
		return answer, nil
	}
	defer closeBody(answer)
	_, err = readAnswer(ctx, c.nodes.all[place], answer, func(_ http.Header, status int, body []byte) (*Response, error) {
		return nil, decodeError(status, body)
	})
	return nil, err
}

// A pageBody ends the supervision of its node when it is closed.
type pageBody struct {
	io.ReadCloser
	release func()
}

func (b pageBody) Close() error {
	defer b.release()
	return b.ReadCloser.Close()
}
