package status

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"rollcall/internal/base/text"
	"rollcall/internal/fleet/snapshot"
	"rollcall/internal/model/pki"
	"rollcall/internal/model/reports"
	"rollcall/registry/client"
)

// A Node is one registry process.
type Node struct {
	Name string   `json:"name"`
	URLs []string `json:"urls"`
	// State is ready, not_ready, missing, or unreachable if other nodes see it and the caller does not. The judge sets it.
	State        string    `json:"state"`
	MissingSince time.Time `json:"missing_since,omitzero"`

	// Readiness is what the node says about itself, and Err why it has not answered.
	Readiness client.Readiness `json:"-"`
	Err       error            `json:"-"`
}

// The normal state of a node, and the states of a load balancer.
const (
	NodeReady         = "ready"
	BalancerReporting = "reporting"
	BalancerSilent    = "silent"
	BalancerStopped   = "stopped"
	BalancerWaiting   = "waiting"
)

func (s *Status) addNodes() {
	for i := range s.Nodes {
		s.addNode(&s.Nodes[i])
	}
	s.compareNodes("secret prefixes", "Set the same secret_prefix in /etc/rollcall/registry.yaml on all nodes, and restart those that change.",
		func(r client.Readiness) string { return cmp.Or(strings.Join(r.SecretPrefixes, ", "), "none") })
	s.compareNodes("access rules", "Copy the right /etc/rollcall/access.yaml to all nodes.", func(r client.Readiness) string { return r.Rules })
}

func (s *Status) addNode(n *Node) {
	const actionLog = `Check its log: "journalctl -u rollcall-registry". See docs/troubleshooting.md.`
	add := func(what, action string) {
		s.add(Problem{Severity: Degraded, Text: "Node " + n.Name + what, Action: action, Kind: OfNode, Subject: n.Name})
	}
	switch n.State = NodeReady; {
	case !n.MissingSince.IsZero():
		n.State = "missing"
		if s.snap.At.Sub(n.MissingSince) < reports.AbsenceTTL && !s.isRevoked(pki.Node, n.Name) {
			s.add(missingNode(n, s.snap.At))
		}
	case n.Err != nil:
		n.State = "unreachable"
		s.add(Problem{
			Severity: Unknown, Kind: OfNode, Subject: n.Name, Text: "Node " + n.Name + " is unreachable from here: " + n.Err.Error(),
			Action: "Check that it runs, the firewall, and its --advertise URL.",
		}.at(origin{absentMachine, n.Name}))
	case len(n.Readiness.Failures) > 0:
		n.State = "not_ready"
		add(" is not ready: "+strings.Join(n.Readiness.Failures, "; "), actionLog)
	}
	if n.MissingSince.IsZero() && s.isRevoked(pki.Node, n.Name) {
		add(" is revoked, but runs and receives all data, including secrets",
			"Stop it and wipe its disk. If you cannot, rotate the gossip key without it; see docs/guides/cluster.md#a-revoked-node-runs.")
	}
	for _, warning := range n.Readiness.Warnings {
		kind, _, _ := strings.Cut(warning, ":")
		switch kind {
		case "members": // A missing node is listed once.
		case "ca":
			add(": "+warning, "Renew it before then, or no machine can reach the nodes. See docs/reference/tls.md#renew-the-ca.")
		default:
			add(": "+warning, actionLog)
		}
	}
}

func missingNode(n *Node, now time.Time) Problem {
	retire := ` If it is retired, run "registry members --forget ` + text.ShellWord(n.Name) + `".`
	return Problem{
		Severity: Degraded, Kind: OfNode, Subject: n.Name,
		Text:   "Node " + n.Name + " is missing since " + text.Clock(n.MissingSince, now) + " UTC",
		Action: "Start it." + retire, advice: adviseStart(units[pki.Node], n.Name) + retire,
	}.at(origin{absentMachine, n.Name})
}

// compareNodes adds an access setting in which the nodes differ. A client that one node refuses asks the next, so the laxest one decides.
func (s *Status) compareNodes(what, action string, setting func(client.Readiness) string) {
	var holders groups[string, string]
	for _, n := range s.Nodes {
		if n.Readiness.Rules != "" { // Otherwise it does not tell.
			holders.add(setting(n.Readiness), n.Name)
		}
	}
	var parts []string
	for value, names := range holders.all {
		parts = append(parts, value+" on "+strings.Join(names, ", "))
	}
	if slices.Sort(parts); len(parts) > 1 {
		s.add(Problem{Severity: Degraded, Text: "Nodes differ in their " + what + ": " + strings.Join(parts, "; "), Action: action, Kind: OfNode})
	}
}

// A Balancer is a load balancer with its state.
type Balancer struct {
	snapshot.Balancer
	// State is reporting, silent, stopped if lbsync reports that HAProxy or nginx is not running, or waiting if it has joined and has
	// had no host yet.
	State string `json:"state"`
}

func (s *Status) addBalancer(b snapshot.Balancer) {
	state := BalancerReporting
	switch {
	case b.Silent:
		state = BalancerSilent
		forget := `run "registry balancers --forget ` + text.ShellWord(cmp.Or(b.ID, b.Name)) + `".`
		action := "Start its lbsync. If it is retired, " + forget
		advice := adviseStart(units[pki.Balancer], b.Name) + " If it is retired, " + forget
		switch {
		case s.isRevoked(pki.Balancer, b.Name):
			action = "It is revoked, and keeps its last hosts. Stop its HAProxy or nginx, then " + forget
			advice = ""
		case s.isJoined(pki.Balancer, b.Name):
			advice += ` Then also run "` + revokeCommand(pki.Balancer, b.Name) + `".`
		}
		s.add(Problem{
			Severity: Unknown, Text: "Load balancer " + b.String() + " does not report, so it is unknown which hosts it serves",
			Action: action, advice: advice,
			Kind: OfSilentBalancer, Subject: b.Keys[0],
		}.at(origin{absentMachine, b.Name}))
	case b.Stopped:
		state = BalancerStopped
	}
	s.Balancers = append(s.Balancers, Balancer{b, state})
}
