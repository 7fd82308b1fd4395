package node

import (
	"context"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"rollcall/internal/base/memo"
	"rollcall/internal/fleet/status"
	"rollcall/internal/model/inventory"
	"rollcall/registry/client"
)

const (
	// peerTimeout bounds the question whether another node is ready.
	peerTimeout = 500 * time.Millisecond
	// peerWait and inventoryWait are how long a verdict waits for news before it uses what it had.
	peerWait      = 30 * time.Millisecond
	inventoryWait = 5 * time.Second
)

// A view is what "registry status" asks for besides the keys, as this node knows it. The page and the metrics share it.
type view struct {
	node      *Node
	peers     *memo.Value[map[string]client.Readiness] // by name
	inventory *memo.Value[inventory.Inventory]
}

func newView(n *Node) *view {
	return &view{node: n, peers: memo.New(n.askPeers, peerWait), inventory: memo.New(n.enroll.Inventory, inventoryWait)}
}

func (v *view) cluster() status.Cluster {
	n := v.node
	c := status.Cluster{Nodes: []status.Node{{Name: n.cfg.Name, URLs: n.cfg.Advertise, Readiness: n.readiness()}}}
	var peers map[string]client.Readiness
	if n.enroll != nil && n.synced() == nil { // Only a joined node has a credential for the others.
		c.Inventory = v.inventory.Get()
		peers = v.peers.Get()
	}
	if n.cluster != nil {
		for _, m := range n.cluster.others() {
			c.Nodes = append(c.Nodes, status.Node{Name: m.Name, URLs: m.ClientURLs, MissingSince: m.MissingSince, Readiness: peers[m.Name]})
		}
	}
	slices.SortFunc(c.Nodes, func(a, b status.Node) int { return strings.Compare(a.Name, b.Name) })
	return c
}

// readiness returns what this node says at /readyz.
func (n *Node) readiness() client.Readiness {
	r := client.Readiness{Warnings: n.warnings()}
	for _, c := range n.ready {
		if err := c.Fail(); err != nil {
			r.Failures = append(r.Failures, c.Name+" failed: "+err.Error())
		}
	}
	if n.access != nil {
		r.Rules = n.access.Fingerprint()
	}
	for _, key := range slices.Compact(slices.Sorted(slices.Values(n.secret))) {
		r.SecretPrefixes = append(r.SecretPrefixes, string(key))
	}
	return r
}

// askPeers returns what the other nodes say at /readyz. One that does not answer is left out: replication does not need its client port.
func (n *Node) askPeers() map[string]client.Readiness {
	conf, err := n.peerTLS()
	if err != nil || n.cluster == nil {
		return nil
	}
	c, err := client.New(n.cfg.Advertise, client.Options{Transport: &http.Transport{TLSClientConfig: conf, DisableKeepAlives: true}})
	if err != nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), peerTimeout)
	defer cancel()
	others := n.cluster.others()
	answers := make([]client.Readiness, len(others))
	var group sync.WaitGroup
	for i, m := range others {
		if m.MissingSince.IsZero() {
			group.Go(func() { answers[i], _ = c.Readiness(ctx, m.ClientURLs) })
		}
	}
	group.Wait()
	byName := map[string]client.Readiness{}
	for i, m := range others {
		byName[m.Name] = answers[i]
	}
	return byName
}
