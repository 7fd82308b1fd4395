package sim

import (
	"context"
	"crypto/tls"
	"net"
	"net/http"
	"net/netip"
	"sync"
	"time"

	"rollcall/gossip/gossiptest"
)

// dialTimeout is that of the programs' own transports.
const dialTimeout = 2 * time.Second

// A listener is a node's client port on the simulated network.
type listener struct {
	port   *gossiptest.Transport
	closed chan struct{}
	once   sync.Once
}

func newListener(port *gossiptest.Transport) *listener {
	return &listener{port: port, closed: make(chan struct{})}
}

func (l *listener) Addr() net.Addr {
	return net.TCPAddrFromAddrPort(netip.MustParseAddrPort(l.port.Addr()))
}

func (l *listener) Accept() (net.Conn, error) {
	select {
	case conn := <-l.port.StreamCh():
		return conn, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

func (l *listener) Close() error {
	l.once.Do(func() { close(l.closed) })
	return nil
}

// A clientConn discards what it has not delivered when it is closed, as the programs' own connections do.
type clientConn struct{ *gossiptest.Conn }

func (c clientConn) Close() error {
	c.Abort()
	return nil
}

// newTransport returns the way from a machine to the nodes.
func newTransport(from *gossiptest.Transport, conf *tls.Config, sessions tls.ClientSessionCache) *http.Transport {
	conf.CurvePreferences = []tls.CurveID{tls.X25519} // This and the sessions save CPU time.
	conf.ClientSessionCache = sessions
	dial := func(_ context.Context, _, address string) (net.Conn, error) {
		conn, err := from.DialTimeout(address, dialTimeout)
		if err != nil {
			return nil, err
		}
		return clientConn{conn.(*gossiptest.Conn)}, nil
	}
	return &http.Transport{DialContext: dial, TLSClientConfig: conf, TLSHandshakeTimeout: dialTimeout, MaxIdleConnsPerHost: 64}
}
