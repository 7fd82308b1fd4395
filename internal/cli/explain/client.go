// Package explain tells people what lbsync does: why a host is in a pool or not, what each balancer runs, and what a round would
// change.
//
// A [Client] asks a running lbsync for its status. [Host] finds in it all that is known of one host. The Print functions write for
// terminals: they replace control characters, because keys, messages and files come from others.
package explain

import (
	"cmp"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"time"

	"rollcall/internal/base/text"
	"rollcall/internal/lbsyncd"
	"rollcall/lbsync"
)

const (
	// requestTimeout is long for a process on the same machine, and short for a person who waits.
	requestTimeout = 5 * time.Second
	// maxAnswer is far above the status of ten thousand hosts behind ten balancers.
	maxAnswer = 64 << 20
)

// A Client asks a running lbsync.
type Client struct {
	url string
	tls *tls.Config
}

// NewClient returns a client for an lbsync that listens at an address or URL.
func NewClient(address string, conf *tls.Config) (*Client, error) {
	if !strings.Contains(address, "://") {
		address = "http://" + address
	}
	if _, err := url.Parse(address); err != nil {
		return nil, err
	}
	return &Client{url: address, tls: conf}, nil
}

// An Error says that lbsync did not do what it was asked for.
type Error struct {
	// Refused is true if lbsync answered and refused. Otherwise it did not answer, or something else did.
	Refused bool
	err     error
}

func (e *Error) Error() string { return e.err.Error() }
func (e *Error) Unwrap() error { return e.err }

// Status returns what lbsync knows of its services and balancers.
func (c *Client) Status(ctx context.Context) (status lbsync.Status, err error) {
	err = c.do(ctx, http.MethodGet, "/status", &status)
	return status, err
}

// Release lets the held hosts of a service go. It returns how many those were.
func (c *Client) Release(ctx context.Context, service string) (int, error) {
	var answer lbsyncd.Released
	path := strings.Replace(lbsyncd.ReleasePath, "{name}", url.PathEscape(service), 1)
	err := c.do(ctx, http.MethodPost, path, &answer)
	return answer.Released, err
}

// do sends a request and decodes the JSON of the answer into v.
func (c *Client) do(ctx context.Context, method, path string, v any) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	r, err := http.NewRequestWithContext(ctx, method, strings.TrimSuffix(c.url, "/")+path, http.NoBody)
	if err != nil {
		return err
	}
	transport := &http.Transport{Proxy: http.ProxyFromEnvironment, TLSClientConfig: c.tls}
	defer transport.CloseIdleConnections()
	resp, err := (&http.Client{Transport: transport}).Do(r)
	if err != nil {
		return c.notAnswering(err)
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(io.LimitReader(resp.Body, maxAnswer))
	switch {
	case err != nil:
		return c.notAnswering(err)
	case resp.StatusCode == http.StatusBadRequest && string(body) == plainToTLS:
		return &Error{err: fmt.Errorf("lbsync at %s expects TLS; use https://", c.url)}
	case resp.StatusCode != http.StatusOK:
		return &Error{Refused: true, err: fmt.Errorf("lbsync at %s: %s", c.url, cmp.Or(firstLine(string(body)), resp.Status))}
	}
	if err := json.Unmarshal(body, v); err != nil {
		return &Error{err: fmt.Errorf("%s did not return an lbsync status: %w", c.url, err)}
	}
	return nil
}

// plainToTLS is what net/http answers to plain HTTP on a port with TLS.
const plainToTLS = "Client sent an HTTP request to an HTTPS server.\n"

// notAnswering makes an error of one of the transport. It removes the request's URL, which the message has already. It returns an
// interrupt as it is. It suggests to check the address only if nothing answers there, so not if TLS fails.
func (c *Client) notAnswering(err error) error {
	if wrapped, ok := errors.AsType[*url.Error](err); ok {
		err = wrapped.Err
	}
	if errors.Is(err, context.Canceled) {
		return err
	}
	_, untrusted := errors.AsType[*tls.CertificateVerificationError](err)
	if untrusted || errors.Is(err, http.ErrSchemeMismatch) {
		return &Error{err: fmt.Errorf("lbsync at %s: %w", c.url, err)}
	}
	return &Error{err: fmt.Errorf("failed to reach lbsync at %s: %w; check that listen is set in its lbsync.yaml", c.url, err)}
}

// firstLine returns the first line of a message, without control characters.
func firstLine(message string) string {
	line, _, _ := strings.Cut(strings.TrimSpace(message), "\n")
	return text.Printable(line)
}
