package overview

import (
	"context"
	"slices"
	"strings"
	"sync"
	"time"

	"rollcall/internal/text"
	"rollcall/lbsync/reports"
	"rollcall/registry/client"
)

// A Node is one registry process.
type Node struct {
	Name string   `json:"name"`
	URLs []string `json:"urls"`
	// State is ready, not_ready, missing, or unreachable if other nodes see it and this command does not.
	State        string    `json:"state"`
	MissingSince time.Time `json:"missing_since,omitzero"`

	problems []Problem
}

const nodeReady = "ready"

// readNodes asks all nodes in parallel whether they are ready. They are sorted by name.
func readNodes(ctx context.Context, c *client.Client) ([]Node, error) {
	known, err := c.Members(ctx)
	if err != nil {
		return nil, err
	}
	nodes := make([]Node, len(known.Members))
	var group sync.WaitGroup
	for i, m := range known.Members {
		n, urls := &nodes[i], m.ClientURLs
		*n = Node{Name: m.Name, URLs: append([]string{}, urls...), MissingSince: m.MissingSince}
		if i == 0 { // It has answered there, possibly through a tunnel.
			urls = []string{known.Endpoint}
		}
		if m.MissingSince.IsZero() {
			group.Go(func() { n.probe(ctx, c, urls) })
		} else {
			n.miss()
		}
	}
	group.Wait()
	slices.SortFunc(nodes, func(a, b Node) int { return strings.Compare(a.Name, b.Name) })
	return nodes, ctx.Err()
}

func (n *Node) add(severity Health, what, action string) {
	n.problems = append(n.problems, Problem{Severity: severity, Text: "Node " + n.Name + what, Action: action})
}

// miss counts a missing node as a problem for as long as the web page does.
func (n *Node) miss() {
	if n.State = "missing"; time.Since(n.MissingSince) < reports.AbsenceTTL {
		n.add(Degraded, " is missing since "+text.Clock(n.MissingSince, time.Now())+" UTC",
			`Start it. If it is retired, run "registry members --forget `+text.ShellWord(n.Name)+`".`)
	}
}

func (n *Node) probe(ctx context.Context, c *client.Client, urls []string) {
	const action = `Check its log: "journalctl -u rollcall-registry". See docs/troubleshooting.md.`
	n.State = nodeReady
	found, err := c.Readiness(ctx, urls)
	switch {
	case err != nil:
		n.State = "unreachable"
		n.add(Unknown, " is unreachable from here: "+err.Error(), "Check that it runs, the firewall, and its --advertise URL.")
	case len(found.Failures) > 0:
		n.State = "not_ready"
		n.add(Degraded, " is not ready: "+strings.Join(found.Failures, "; "), action)
	}
	for _, warning := range found.Warnings {
		if !strings.HasPrefix(warning, "members:") { // A missing node is listed once.
			n.add(Degraded, ": "+warning, action)
		}
	}
}
