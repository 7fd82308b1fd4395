package agent

import (
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"net/http"

	"rollcall/internal/base/ownaddr"
	"rollcall/internal/security/enroll"
	"rollcall/registry/client"
)

// A connection is how a service reaches the nodes.
type connection struct {
	client *client.Client
	link   *enroll.Link // nil unless the host has joined
}

// connection returns that of a service. Services that are loaded together share it, and with it their heartbeats, if they ask the same
// nodes in the same way.
func (h *Host) connection(s *Settings) (connection, error) {
	way := fmt.Sprint(s.Endpoints, s.TLS, s.TokenFile, s.TTL)
	if c, exists := h.clients[way]; exists {
		return c, nil
	}
	c, err := h.newConnection(s)
	if err == nil {
		if h.clients == nil {
			h.clients = map[string]connection{}
		}
		h.clients[way] = c
	}
	return c, err
}

func (h *Host) newConnection(s *Settings) (connection, error) {
	conf, err := s.TLS.Config()
	if err != nil {
		return connection{}, err
	}
	transport := s.newTransport(conf, h.LocalAddr)
	options := client.Options{Logger: h.Log, Transport: h.Transport, Token: client.TokenFile(s.TokenFile)}
	if h.Transport == nil {
		options.Transport = transport
	}
	if s.TokenFile == "" && h.Token != nil {
		options.Token = h.Token.Get
	}
	c, err := client.New(s.Endpoints, options)
	if err != nil {
		return connection{}, err
	}
	if _, joined := enroll.Joined(s.TLS.Cert); !joined {
		return connection{client: c}, nil
	}
	return connection{client: c, link: enroll.NewLink(c, transport, s.TLS.Cert)}, nil
}

// newTransport keeps the connection between two heartbeats. A new one each time would cost the node several times the CPU.
// Requests come from the address of {ip}, as a rule with own_address demands.
func (s *Settings) newTransport(conf *tls.Config, from net.Addr) *http.Transport {
	dial := func(ctx context.Context, network, address string) (net.Conn, error) {
		return dialRegistry(ctx, from, network, address)
	}
	return &http.Transport{
		Proxy: http.ProxyFromEnvironment, DialContext: dial,
		TLSClientConfig: conf, TLSHandshakeTimeout: dialTimeout, IdleConnTimeout: 2 * s.TTL,
	}
}

// dialRegistry makes a connection that discards what it has not delivered when it is closed. Otherwise an abandoned heartbeat could arrive
// after the host has deregistered, and register it again.
func dialRegistry(ctx context.Context, from net.Addr, network, address string) (net.Conn, error) {
	conn, err := (&net.Dialer{Timeout: dialTimeout, LocalAddr: from, Control: ownaddr.PreferStable}).DialContext(ctx, network, address)
	if tcp, ok := conn.(*net.TCPConn); ok {
		_ = tcp.SetLinger(0) // If the connection is broken, its first use says so.
	}
	return conn, err
}

// links returns those of the running services. A service that a reload has not changed keeps its previous one.
func (h *Host) links() map[client.TLSFiles]*enroll.Link {
	links := map[client.TLSFiles]*enroll.Link{}
	for _, r := range h.services {
		if !r.ended {
			links[r.TLS] = r.link
		}
	}
	return links
}
