package agent

import (
	"fmt"
	"slices"

	"rollcall/internal/register/transport"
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
	nodes := s.Endpoints
	_, hasJoined := enroll.Joined(s.TLS.Cert)
	if hasJoined { // The join of each service writes them in a random order.
		nodes = slices.Sorted(slices.Values(nodes))
	}
	way := fmt.Sprint(nodes, s.TLS, s.TokenFile, s.TTL)
	if c, exists := h.clients[way]; exists {
		return c, nil
	}
	c, err := h.newConnection(s, hasJoined)
	if err == nil {
		if h.clients == nil {
			h.clients = map[string]connection{}
		}
		h.clients[way] = c
	}
	return c, err
}

func (h *Host) newConnection(s *Settings, hasJoined bool) (connection, error) {
	conf, err := s.TLS.Config()
	if err != nil {
		return connection{}, err
	}
	dial := h.Dial
	if dial == nil {
		dial = transport.Network(nil) // Requests come from the address of {ip}, as a rule with own_address demands.
	}
	requests := transport.New(transport.Options{TLS: conf, Dial: dial, Nodes: len(s.Endpoints), IdleTimeout: 2 * s.TTL})
	options := client.Options{Logger: h.Log, Transport: h.Transport, Token: client.TokenFile(s.TokenFile)}
	if h.Transport == nil {
		options.Transport = requests
	}
	if s.TokenFile == "" && h.Token != nil {
		options.Token = h.Token.Get
	}
	c, err := client.New(s.Endpoints, options)
	if err != nil {
		return connection{}, err
	}
	requests.OnClose = c.ConnectionClosed
	if !hasJoined {
		return connection{client: c}, nil
	}
	return connection{client: c, link: enroll.NewLink(c, requests, s.TLS.Cert)}, nil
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
