package client

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"time"
)

const (
	// defaultTimeout is long enough for a listing of 100,000 entries, and short enough for a
	// person who waits for a node that hangs.
	defaultTimeout = 5 * time.Second
	// maxDialTimeout ends an attempt to reach a host that does not answer at all. It is shorter than the time-out of
	// a request, so that the client can tell "never sent" from "sent, no answer".
	maxDialTimeout = 2 * time.Second
	// defaultRounds bridges the moment in which a single node restarts its listener.
	defaultRounds = 2
	// maxRedirects is one more than the way from a follower to a leader takes in old servers.
	maxRedirects = 2
)

// Options are the settings of a [Client]. The zero value is ready for use.
type Options struct {
	// Timeout bounds one attempt at one node: the whole of a plain request, and the wait for the headers of a watch.
	// 0 means 5 seconds.
	Timeout time.Duration
	// Rounds is how often a request tries all nodes before it fails with an UnavailableError. 0 means 2.
	Rounds int
	// TLS configures https nodes. nil means the system's certificate authorities. Ignored when Transport is set.
	TLS *tls.Config
	// Token proves who the client is to nodes that want to know. nil sends no token.
	Token TokenSource
	// Transport carries the requests; nil means one made for this purpose, with keep-alives that find a dead host
	// within half a minute. It must not buffer answers: a watch relies on headers that come before the body.
	// Its connections should have SO_LINGER 0, or the kernel may deliver a write after the client has given it up.
	Transport http.RoundTripper
	// OnFailure may be nil.
	OnFailure FailureObserver
	// Logger receives failures that the client handles itself, at level debug. nil discards them.
	Logger *slog.Logger
}

// Client sends requests to the nodes of a registry. It is safe for concurrent use. A probe may outlast the request that caused it by one time-out.
type Client struct {
	nodes   *nodeList
	http    *http.Client
	token   TokenSource // nil for none
	timeout time.Duration
	rounds  int
	log     *slog.Logger
	clock   *clock
	relay   string // begins each path, if the requests are for another node behind a shared endpoint

	onFailure     FailureObserver // nil for none
	registrations *registrations
}

// New returns a client of the given nodes, URLs like http://10.0.0.1:4001. A bare host:port means http. The order is
// the order of preference. New connects to nothing.
func New(endpoints []string, opts Options) (*Client, error) {
	nodes, err := newNodeList(endpoints)
	if err != nil {
		return nil, err
	}
	if opts.Timeout < 0 || opts.Rounds < 0 {
		return nil, errors.New("client: the timeout and the number of rounds must not be negative")
	}
	c := &Client{
		nodes: nodes, token: opts.Token, onFailure: opts.OnFailure, clock: &clock{},
		timeout:       cmp.Or(opts.Timeout, defaultTimeout),
		rounds:        cmp.Or(opts.Rounds, defaultRounds),
		log:           cmp.Or(opts.Logger, slog.New(slog.DiscardHandler)),
		registrations: &registrations{all: map[*Registration]bool{}},
	}
	transport := opts.Transport
	if transport == nil {
		loadSystemCAs(opts.TLS, nodes.urls())
		transport = newTransport(opts.TLS, c.timeout)
	}
	c.http = &http.Client{Transport: transport, CheckRedirect: checkRedirect}
	return c, nil
}

// Endpoints returns the URLs of the nodes, in order of preference.
func (c *Client) Endpoints() []string {
	return c.nodes.urls()
}

// Preferred returns the URL of the node that gets the next request first.
func (c *Client) Preferred() string {
	return string(c.nodes.all[c.nodes.first()])
}

// Close drops idle connections. Requests under way are not touched, and the client stays usable.
func (c *Client) Close() {
	c.http.CloseIdleConnections()
}

// newTransport returns a transport that detects dead hosts by keep-alives. A watch may receive
// nothing for days, so silence alone does not show that a host is dead.
func newTransport(conf *tls.Config, timeout time.Duration) *http.Transport {
	dialer := &net.Dialer{
		Timeout: min(maxDialTimeout, timeout/2),
		KeepAliveConfig: net.KeepAliveConfig{
			Enable: true, Idle: 15 * time.Second, Interval: 5 * time.Second, Count: 3,
		},
	}
	return &http.Transport{
		Proxy:                 http.ProxyFromEnvironment,
		DialContext:           resetOnClose(dialer),
		TLSClientConfig:       conf,
		TLSHandshakeTimeout:   maxDialTimeout,
		MaxIdleConnsPerHost:   64,
		IdleConnTimeout:       90 * time.Second,
		ExpectContinueTimeout: time.Second,
	}
}

// resetOnClose dials connections that discard what they have not delivered when they are closed. Otherwise the kernel would deliver an
// abandoned write as soon as the node is reachable again.
func resetOnClose(dialer *net.Dialer) func(context.Context, string, string) (net.Conn, error) {
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := dialer.DialContext(ctx, network, address)
		if tcp, ok := conn.(*net.TCPConn); ok {
			_ = tcp.SetLinger(0) // If the connection is broken, its first use says so.
		}
		return conn, err
	}
}

// checkRedirect follows a redirect only while the method stays the same. net/http would turn a
// redirected PUT into a GET, whose success means nothing.
func checkRedirect(req *http.Request, via []*http.Request) error {
	if len(via) > maxRedirects {
		return fmt.Errorf("stopped after %d redirects", maxRedirects)
	}
	if req.Method != via[0].Method {
		return http.ErrUseLastResponse
	}
	return nil
}
