// Package memnet lets servers and clients use the simulated network of package gossiptest, and so run in virtual time.
package memnet

import (
	"context"
	"net"
	"net/netip"
	"sync"
	"time"

	"rollcall/gossip/gossiptest"
)

// DialTimeout is the same as in the programs' own transports.
const DialTimeout = 2 * time.Second

// Listen returns the listener of a port.
func Listen(port *gossiptest.Transport) net.Listener {
	return &listener{port: port, closed: make(chan struct{})}
}

type listener struct {
	port   *gossiptest.Transport
	closed chan struct{}
	once   sync.Once
}

// Addr implements [net.Listener].
func (l *listener) Addr() net.Addr {
	return net.TCPAddrFromAddrPort(netip.MustParseAddrPort(l.port.Addr()))
}

// Accept implements [net.Listener].
func (l *listener) Accept() (net.Conn, error) {
	select {
	case conn := <-l.port.StreamCh():
		return conn, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

// Close implements [net.Listener].
func (l *listener) Close() error {
	l.once.Do(func() { close(l.closed) })
	return nil
}

// Dialer dials from a port. Its connections discard what they have not delivered when they are closed, as the programs' own do.
func Dialer(from *gossiptest.Transport) func(ctx context.Context, network, address string) (net.Conn, error) {
	return func(_ context.Context, _, address string) (net.Conn, error) {
		conn, err := from.DialTimeout(address, DialTimeout)
		if err != nil {
			return nil, err
		}
		return clientConn{conn.(*gossiptest.Conn)}, nil
	}
}

type clientConn struct{ *gossiptest.Conn }

// Close implements [net.Conn].
func (c clientConn) Close() error {
	c.Abort()
	return nil
}
