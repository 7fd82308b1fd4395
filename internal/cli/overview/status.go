// Package overview prints the cluster for the command line: its status, services, hosts and routes. It also asks for what the keys do not
// have: whether the nodes are ready, and which machines have joined. Package status judges.
package overview

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"time"

	"rollcall/internal/fleet/route"
	"rollcall/internal/fleet/snapshot"
	"rollcall/internal/fleet/status"
	"rollcall/internal/security/enroll"
	"rollcall/internal/security/pki"
	"rollcall/registry/client"
)

// maxRollbacks is for how many failing routes the previous target is looked up.
const maxRollbacks = 5

// ReadStatus checks the whole cluster. It fails if no node serves keys.
func ReadStatus(ctx context.Context, src snapshot.Source) (*status.Status, error) {
	snap, err := src.Read(ctx)
	if err != nil {
		return nil, err
	}
	c := status.Cluster{Previous: map[route.Name]route.Target{}}
	if c.Nodes, err = readNodes(ctx, src.Client); err != nil {
		return nil, err
	}
	if err := readJoined(ctx, enroll.Admin{Client: src.Client}, snap, &c); err != nil {
		return nil, err
	}
	var judge status.Judge
	s := judge.Status(snap, c)
	for _, r := range s.Routes[:min(len(s.Routes), maxRollbacks)] {
		if r.Health == status.Outage || r.Health == status.Degraded && len(r.Problems) == 0 {
			c.Previous[r.Name] = src.PreviousTarget(ctx, r.Name)
		}
	}
	if len(c.Previous) > 0 {
		s = judge.Status(snap, c)
	}
	for i := range s.Routes {
		s.Routes[i].Sides = s.SidesOf(&s.Routes[i])
	}
	return s, nil
}

// readNodes asks all nodes in parallel whether they are ready. They are sorted by name.
func readNodes(ctx context.Context, c *client.Client) ([]status.Node, error) {
	known, err := c.Members(ctx)
	if err != nil {
		return nil, err
	}
	nodes := make([]status.Node, len(known.Members))
	var group sync.WaitGroup
	for i, m := range known.Members {
		n, urls := &nodes[i], []string{known.Endpoint} // The first has answered there, possibly through a tunnel.
		if *n = (status.Node{Name: m.Name, URLs: append([]string{}, m.ClientURLs...), MissingSince: m.MissingSince}); i > 0 {
			urls = enroll.Admin{Client: c}.NodeURLs(ctx, m, known.Endpoint)
		}
		if m.MissingSince.IsZero() {
			group.Go(func() { n.Readiness, n.Err = c.Readiness(ctx, urls) })
		}
	}
	group.Wait()
	slices.SortFunc(nodes, func(a, b status.Node) int { return strings.Compare(a.Name, b.Name) })
	return nodes, ctx.Err()
}

// readJoined adds the machines and the tokens of a cluster with a CA.
func readJoined(ctx context.Context, admin enroll.Admin, snap *snapshot.Snapshot, c *status.Cluster) error {
	machines, err := admin.Machines(ctx)
	switch {
	case errors.Is(err, enroll.ErrNoCA):
		return nil
	case snapshot.IsDenied(err):
		snap.Denied = append(snap.Denied, string(enroll.Dir))
		return nil
	case err != nil:
		return err
	}
	if c.Machines = current(machines); len(c.Machines) == 0 {
		return nil
	}
	states, err := admin.Tokens(ctx)
	tokens := make([]enroll.Token, len(states))
	for i, state := range states {
		tokens[i] = state.Token
	}
	for _, t := range enroll.Expiring(tokens, snap.At) {
		c.Tokens = append(c.Tokens, status.Token{Role: t.Role, ID: t.ID, Expires: t.Expires})
	}
	if snapshot.IsDenied(err) {
		return nil
	}
	return err
}

// current returns the machines that are neither revoked nor replaced.
func current(all []enroll.MachineState) (machines []status.Machine) {
	type name struct {
		role pki.Role
		name string
	}
	all = slices.DeleteFunc(all, func(m enroll.MachineState) bool { return m.State == enroll.Revoked })
	latest := map[name]time.Time{}
	for _, m := range all {
		if n := (name{m.Role, m.Name}); m.Expires.After(latest[n]) {
			latest[n] = m.Expires
		}
	}
	for _, m := range all {
		if isOnline := m.State == enroll.Online; isOnline || !m.Expires.Before(latest[name{m.Role, m.Name}]) {
			machines = append(machines, status.Machine{Role: m.Role, Name: m.Name, Services: m.Services, IsOnline: isOnline, Overdue: m.Overdue})
		}
	}
	return machines
}
