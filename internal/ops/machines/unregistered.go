package machines

import (
	"context"
	"errors"
	"path"
	"slices"

	"rollcall/internal/fleet/snapshot"
	"rollcall/internal/fleet/wait"
	"rollcall/internal/model/drain"
	"rollcall/internal/model/hoststate"
	"rollcall/internal/model/reports"
	"rollcall/registry/client"
)

// findUnregistered returns the keys to wait for if a machine has no entries. A balancer may still hold one of its hosts, or have requests
// open there. And while the node lacks a peer, the machine may be registered there, so every balancer first has to answer a question.
// unconfirmed says which have not.
func (m *Machines) findUnregistered(ctx context.Context, id string, mark drain.Mark) (keys []*client.Node, unconfirmed string, err error) {
	resp, err := m.Client.Get(ctx, drain.Key(id), client.GetOptions{})
	if client.IsNotFound(err) { // The machine is back.
		return nil, "", nil
	}
	if err != nil {
		return nil, "", err
	}
	if resp.Outdated != 0 {
		if unconfirmed, err = m.askBalancers(ctx, id, mark); err != nil {
			return nil, "", err
		}
		if keys, err = m.entries(ctx, id, maybeHost, 0); err != nil || unconfirmed != "" {
			return keys, unconfirmed, err
		}
	}
	listed, err := m.freeKeys(ctx, id, func(b *hoststate.Balancer) bool { return b.Lists(hoststate.Host{Key: id}) })
	return append(keys, listed...), "", err
}

// askBalancers waits until each balancer has confirmed for one of its services that it has no host with a machine's name.
func (m *Machines) askBalancers(ctx context.Context, id string, mark drain.Mark) (unconfirmed string, err error) {
	seen := map[wait.Identity]bool{}
	keys, err := m.freeKeys(ctx, id, func(b *hoststate.Balancer) bool {
		who := wait.Identity{Name: reports.NameOf(&b.Report), Label: b.Label}
		isFirst := !seen[who]
		seen[who] = true
		return isFirst
	})
	if err != nil {
		return "", err
	}
	return m.releaseAll(ctx, id, keys, mark, nil)
}

// freeKeys returns the keys with a machine's name in the services of some balancers. It leaves out those that exist.
func (m *Machines) freeKeys(ctx context.Context, id string, matters func(*hoststate.Balancer) bool) (keys []*client.Node, err error) {
	balancers, err := m.Source().AllBalancers(ctx)
	if err != nil && !snapshot.IsDenied(err) {
		return nil, err
	}
	for i := range balancers {
		key := path.Join(balancers[i].Prefix, id)
		if !matters(&balancers[i]) || slices.ContainsFunc(keys, func(n *client.Node) bool { return n.Key == key }) {
			continue
		}
		switch _, exists, err := m.Source().Get(ctx, key); {
		case exists, errors.Is(err, snapshot.ErrIsDir), snapshot.IsDenied(err):
		case err != nil:
			return nil, err
		default:
			keys = append(keys, &client.Node{Key: key})
		}
	}
	return keys, nil
}
