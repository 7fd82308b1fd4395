package enroll

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"math/big"
	"net"
	"net/http"
	"net/http/httptrace"

	"rollcall/internal/base/ownaddr"
	"rollcall/registry/client"
)

// A Link lets check-ins use the connections of a host's heartbeats. A TLS handshake costs a node as much as several heartbeats.
type Link struct {
	client *client.Client
	http   *http.Client
}

// A Transport carries the requests of a host. Unwrap returns the one that dials for it.
type Transport interface {
	http.RoundTripper
	Unwrap() *http.Transport
}

// NewLink returns the link of a client with a transport. cert is the path of its certificate. It wraps the transport's DialContext, so
// call it before the first request.
func NewLink(c *client.Client, requests Transport, cert string) *Link {
	transport := requests.Unwrap()
	dial := transport.DialContext
	transport.DialContext = func(ctx context.Context, network, address string) (net.Conn, error) {
		current, unreadable := ReadCert(cert)
		conn, err := dial(ctx, network, address)
		if err != nil || unreadable != nil {
			return conn, err
		}
		return &certifiedConn{Conn: conn, serial: current.SerialNumber}, nil
	}
	return &Link{client: c, http: &http.Client{Transport: requests, Timeout: requestTimeout, CheckRedirect: keepRedirect}}
}

// A certifiedConn knows which certificate was on the disk before its handshake.
type certifiedConn struct {
	net.Conn
	serial *big.Int
}

// shows reports whether a connection is known to have a client certificate.
func shows(conn net.Conn, cert *x509.Certificate) bool {
	switch c := conn.(type) {
	case *tls.Conn:
		return shows(c.NetConn(), cert)
	case *certifiedConn:
		return c.serial.Cmp(cert.SerialNumber) == 0
	default:
		return false
	}
}

// send checks in at one node. If it gets a connection with a previous certificate, it closes that unused, and may fail: the node would
// renew that certificate again. No heartbeat has the connection at that moment, so none is interrupted.
func (l *Link) send(ctx context.Context, endpoint string, cert *x509.Certificate, req checkInRequest) (*Answer, error) {
	ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{GotConn: func(info httptrace.GotConnInfo) {
		if !shows(info.Conn, cert) {
			info.Conn.Close()
		}
	}})
	body, err := json.Marshal(req)
	if err != nil {
		return nil, err
	}
	return postOne(ctx, l.http, endpoint, CheckInPath, body)
}

// seeSameAddress reports whether two nodes see this machine at the same address, as far as it can tell. A NAT gateway may lie before a
// public one.
func seeSameAddress(ctx context.Context, a, b string) bool {
	if a == b {
		return true
	}
	ctx, cancel := context.WithTimeout(ctx, connectTimeout)
	defer cancel()
	toA, errA := ownaddr.RouteTo(ctx, a)
	toB, errB := ownaddr.RouteTo(ctx, b)
	return cmp.Or(errA, errB) == nil && toA.From == toB.From && ownaddr.IsPublic(toA.To) == ownaddr.IsPublic(toB.To)
}
