// Package overview prints the cluster for the command line: its status, services, hosts and routes. It also asks for what the keys do not
// have: whether the nodes are ready, and which machines have joined. Package status judges.
package overview

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"

	"rollcall/internal/fleet/snapshot"
	"rollcall/internal/fleet/status"
	"rollcall/internal/model/route"
	"rollcall/internal/security/enroll"
	"rollcall/registry/client"
)

// ReadStatus checks the whole cluster. It fails if no node serves keys.
func ReadStatus(ctx context.Context, src snapshot.Source) (*status.Status, error) {
	src.WithHTTPS = true
	snap, err := src.Read(ctx)
	if err != nil {
		return nil, err
	}
	var c status.Cluster
	if c.Nodes, err = readNodes(ctx, src.Client); err != nil {
		return nil, err
	}
	if err := readJoined(ctx, enroll.Admin{Client: src.Client}, snap, &c); err != nil {
		return nil, err
	}
	previous := func(name route.Name) route.Target { return src.PreviousTarget(ctx, name) }
	s := new(status.Judge).StatusWithRollbacks(snap, c, previous)
	for i := range s.Routes {
		s.Routes[i].Sides = s.SidesOf(&s.Routes[i])
	}
	return s, nil
}

// JudgeServices returns the verdict on the services of a snapshot, as [ReadStatus] does.
func JudgeServices(ctx context.Context, src snapshot.Source, snap *snapshot.Snapshot) ([]*status.Service, error) {
	var c status.Cluster
	if err := readJoined(ctx, enroll.Admin{Client: src.Client}, snap, &c); err != nil {
		return nil, err
	}
	return new(status.Judge).Status(snap, c).Services, nil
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
		if known.IsShared || known.IsTunneled {
			urls = known.URLsOf(m)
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
	joined, err := admin.Inventory(ctx)
	switch {
	case errors.Is(err, enroll.ErrNoCA):
		return nil
	case snapshot.IsDenied(err):
		snap.Denied = append(snap.Denied, string(enroll.Dir))
		return nil
	}
	c.Inventory = joined
	return err
}
