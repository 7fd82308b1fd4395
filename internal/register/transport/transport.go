// Package transport carries an agent's requests to the nodes on as few TLS connections as it can.
//
// All hosts react to a slow node in the same way. If each opened another connection, the handshakes would make the node slower still.
// So a request waits for the connection that its node has, even for one whose handshake has not been answered yet. The client still leaves
// a node that hangs, because each other node can get a connection too.
package transport

import (
	"context"
	"crypto/tls"
	"net"
	"net/http"
	"net/http/httptrace"
	"sync"
	"time"

	"rollcall/internal/base/ownaddr"
	"rollcall/internal/model/pki"
)

const (
	// DialTimeout leaves time to ask another node before the next heartbeat.
	DialTimeout = 2 * time.Second
	// patiencePerNode, times the number of nodes, is how long a handshake may wait. So while no node answers, an agent opens one
	// connection in this time.
	patiencePerNode = 5 * time.Second
)

// sharedHeader is in the responses of an endpoint that leads to any one of several nodes.
const sharedHeader = "X-Rollcall-Node"

// Options are the settings of a [Transport].
type Options struct {
	// TLS may be nil.
	TLS *tls.Config
	// Dial opens connections; see [Network].
	Dial Dial
	// Nodes is the number of endpoints.
	Nodes int
	// IdleTimeout must be longer than the time between two heartbeats.
	IdleTimeout time.Duration
}

// A Transport is an [http.RoundTripper].
type Transport struct {
	// OnClose is called when a node's connection has ended after some use. It must be quick. Set it before the first request.
	OnClose func()

	dial      Dial
	patience  time.Duration   // for the first response on a connection
	limited   *http.Transport // dials by the rules of [endpoint.admits]
	unlimited *http.Transport // for watches, which keep a connection busy, and for plain HTTP

	mu        sync.Mutex // guards what follows, and all endpoints and requests
	endpoints map[string]*endpoint
	changed   chan struct{} // is closed and replaced when a dial that waits has to look again
}

// New returns a transport without connections.
func New(o Options) *Transport {
	t := &Transport{OnClose: func() {}, dial: o.Dial, endpoints: map[string]*endpoint{}, changed: make(chan struct{})}
	t.patience = time.Duration(o.Nodes) * patiencePerNode
	t.unlimited = &http.Transport{
		Proxy: http.ProxyFromEnvironment, DialContext: o.Dial,
		TLSClientConfig: o.TLS, TLSHandshakeTimeout: DialTimeout, IdleConnTimeout: o.IdleTimeout,
	}
	t.limited = &http.Transport{
		Proxy: http.ProxyFromEnvironment, DialContext: t.dialIfNeeded, MaxIdleConnsPerHost: 1,
		TLSClientConfig: pki.AsAgent(o.TLS), TLSHandshakeTimeout: t.patience, IdleConnTimeout: o.IdleTimeout,
	}
	return t
}

// Unwrap returns the transport of the heartbeats, with its dialer and its proxy.
func (t *Transport) Unwrap() *http.Transport { return t.limited }

// CloseIdleConnections is for [http.Client.CloseIdleConnections].
func (t *Transport) CloseIdleConnections() {
	t.limited.CloseIdleConnections()
	t.unlimited.CloseIdleConnections()
}

// RoundTrip implements [http.RoundTripper].
func (t *Transport) RoundTrip(req *http.Request) (*http.Response, error) {
	if req.URL.Scheme != "https" {
		return t.unlimited.RoundTrip(req)
	}
	if req.URL.Query().Has("wait") {
		return t.watch(req)
	}
	r := t.begin(req.URL.Host)
	ctx := httptrace.WithClientTrace(context.WithValue(req.Context(), requestKey{}, r), &httptrace.ClientTrace{
		GetConn: func(string) { t.update(func() { r.hasConn = false }) },
		GotConn: func(httptrace.GotConnInfo) { t.update(func() { r.hasConn = true }) },
	})
	if req.Method == http.MethodGet {
		return t.read(r, req.WithContext(ctx))
	}
	return t.send(r, req.WithContext(ctx))
}

// watch leaves no connection behind if it is canceled during its dial.
func (t *Transport) watch(req *http.Request) (*http.Response, error) {
	resp, err := t.unlimited.RoundTrip(req)
	if err != nil {
		t.unlimited.CloseIdleConnections()
	}
	return resp, err
}

func (t *Transport) send(r *request, req *http.Request) (*http.Response, error) {
	resp, err := t.limited.RoundTrip(req)
	t.update(func() { t.endLocked(r, resp) })
	return resp, err
}

// update changes the state, and lets the dials that wait look at it.
func (t *Transport) update(change func()) {
	t.mu.Lock()
	defer t.mu.Unlock()
	change()
	close(t.changed)
	t.changed = make(chan struct{})
}

func (t *Transport) begin(host string) *request {
	t.mu.Lock()
	defer t.mu.Unlock()
	e := t.endpoints[host]
	if e == nil {
		e = &endpoint{unanswered: map[*conn]bool{}}
		t.endpoints[host] = e
	}
	e.requests++
	return &request{endpoint: e, responsesBefore: e.responses}
}

// endLocked notes the end of a request. After a response, it gives up the handshakes that no request needs, before a node works on them.
func (t *Transport) endLocked(r *request, resp *http.Response) {
	r.end()
	if resp == nil {
		return
	}
	r.endpoint.noteResponse(resp.Header[sharedHeader] != nil)
	for _, e := range t.endpoints {
		if e.requests == 0 {
			e.abortHandshakes()
		}
	}
}

// A Dial opens a connection.
type Dial func(ctx context.Context, network, address string) (net.Conn, error)

// Network dials from an address, or from the kernel's choice if that is nil. Its connections discard what they have not delivered when they
// are closed. Otherwise an abandoned heartbeat could arrive after the host has deregistered, and register it again.
func Network(from net.Addr) Dial {
	dialer := net.Dialer{Timeout: DialTimeout, LocalAddr: from, Control: ownaddr.PreferStable}
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		c, err := dialer.DialContext(ctx, network, address)
		if tcp, ok := c.(*net.TCPConn); ok {
			_ = tcp.SetLinger(0) // If the connection is broken, its first use says so.
		}
		return c, err
	}
}
