package overview

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"sync"
	"time"

	"rollcall/internal/base/text"
	"rollcall/internal/security/enroll"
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
	// rules and secrets describe its access settings. They are empty if the node does not tell.
	rules, secrets string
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
		} else {
			urls = enroll.Admin{Client: c}.NodeURLs(ctx, m, known.Endpoint)
		}
		if m.MissingSince.IsZero() {
			group.Go(func() { n.probe(ctx, c, urls) })
		} else {
			n.miss()
		}
	}
	group.Wait()
	slices.SortFunc(nodes, func(a, b Node) int { return strings.Compare(a.Name, b.Name) })
	compareAccess(nodes)
	return nodes, ctx.Err()
}

// compareAccess gives the first node a problem for each access setting in which the nodes differ. A client that one node refuses asks the
// next, so the laxest one decides.
func compareAccess(nodes []Node) {
	compare := func(what, action string, setting func(Node) string) {
		if groups := groupNodes(nodes, setting); len(groups) > 1 {
			nodes[0].problems = append(nodes[0].problems, Problem{
				Severity: Degraded, Text: "Nodes differ in their " + what + ": " + strings.Join(groups, "; "), Action: action,
			})
		}
	}
	compare("secret prefixes", "Set the same secret_prefix in /etc/rollcall/registry.yaml on all nodes, and restart those that change.",
		func(n Node) string { return n.secrets })
	compare("access rules", "Copy the right /etc/rollcall/access.yaml to all nodes.", func(n Node) string { return n.rules })
}

// groupNodes returns each known value of a setting with the nodes that have it, such as "/creds on n1, n2".
func groupNodes(nodes []Node, setting func(Node) string) (groups []string) {
	names := map[string][]string{}
	for _, n := range nodes {
		if value := setting(n); value != "" {
			names[value] = append(names[value], n.Name)
		}
	}
	for value, holders := range names {
		groups = append(groups, value+" on "+strings.Join(holders, ", "))
	}
	slices.Sort(groups)
	return groups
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
	if found.Rules != "" {
		n.rules, n.secrets = found.Rules, cmp.Or(strings.Join(found.SecretPrefixes, ", "), "none")
	}
	for _, warning := range found.Warnings {
		if !strings.HasPrefix(warning, "members:") { // A missing node is listed once.
			n.add(Degraded, ": "+warning, action)
		}
	}
}
