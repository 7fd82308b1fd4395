package testsite

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net/http"

	"rollcall/lbsync/lbtest/ports"
)

// A Node is a machine that runs "registry serve".
type Node struct {
	*Machine
	*Service
	URL string

	listen, gossip string
}

// A Place is a network namespace of "ip netns" for one node, with an IP that the caller and the other nodes reach.
// An empty Namespace is the caller's own.
type Place struct{ Namespace, IP string }

func (s *Site) addNode(ctx context.Context) error {
	n := &Node{}
	var errs [3]error
	n.Machine, errs[0] = s.newMachine(fmt.Sprint("n", len(s.Nodes)+1))
	n.listen, errs[1] = ports.FreeAddr(ctx)
	n.gossip, errs[2] = ports.FreeAddr(ctx)
	if err := errors.Join(errs[:]...); err != nil {
		return err
	}
	if len(s.options.Places) > 0 {
		place := s.options.Places[len(s.Nodes)]
		n.listen = place.IP + ":4001"
		n.gossip = place.IP + ":7946"
		if place.Namespace != "" {
			n.enter = []string{"ip", "netns", "exec", place.Namespace}
		}
	}
	if err := s.setup.node(ctx, n); err != nil {
		return err
	}
	s.Nodes = append(s.Nodes, n)
	if err := n.Start(); err != nil {
		return err
	}
	return n.AwaitReady(ctx)
}

// AwaitReady returns when the node serves.
func (n *Node) AwaitReady(ctx context.Context) error {
	return await(ctx, n.Service, func() error { return checkReady(ctx, n.site.TLS, n.URL) })
}

func checkReady(ctx context.Context, config *tls.Config, url string) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url+"/readyz", http.NoBody)
	if err != nil {
		return err
	}
	transport := &http.Transport{TLSClientConfig: config.Clone(), DisableKeepAlives: true}
	resp, err := transport.RoundTrip(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return errors.New(resp.Status)
	}
	return nil
}
