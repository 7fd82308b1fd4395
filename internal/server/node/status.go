package node

import (
	"fmt"
	"time"

	"rollcall/internal/base/faults"
	"rollcall/internal/base/text"
)

// notableStall is how long replication from a peer stands still before the status says so. A peer that has died is known as dead by then.
const notableStall = 15 * time.Second

// statusLine returns one line about the node. It takes the locks of the store and of gossip, so it hangs if one of them is stuck.
func (n *Node) statusLine() string {
	stats := n.store.Stats()
	line := fmt.Sprintf("serving %s: %s, %d watching", n.listener.Addr(), text.Count(stats.Files, "key"), stats.Watchers)
	if n.cluster != nil {
		if why := n.cluster.gossip.Ready(); why != nil {
			return "not ready: " + why.Error()
		}
		line += ", " + text.Count(len(n.cluster.others()), "other node")
	}
	return line + faults.Summary(append(n.failedChecks(), n.warnings()...))
}

// failedChecks returns why the node is not ready, nil if it is.
func (n *Node) failedChecks() (lines []string) {
	for _, c := range n.ready {
		if err := c.Fail(); err != nil {
			lines = append(lines, fmt.Sprintf("not ready: %s: %v", c.Name, err))
		}
	}
	return lines
}

// warnings returns the faults that leave the node ready. Most hit all nodes together, and an unready cluster would be worse than any of them.
// Everybody may read them, so they name no keys.
func (n *Node) warnings() []string {
	lines := n.cluster.warnings()
	warn := func(is bool, line string) {
		if is {
			lines = append(lines, line)
		}
	}
	warn(n.clientLimits.Stats().Connections >= n.cfg.Limits.Clients.Connections,
		fmt.Sprintf("connections: limit of %d reached; raise --max-connections and the open file limit", n.cfg.Limits.Clients.Connections))
	warn(n.access != nil && n.access.Stats().Unusable, "access: failed to reload the rules file; see the log")
	warn(n.tls != nil && n.tls.Stats().Unusable, "tls: failed to reload the TLS files; see the log")
	warn(n.tls != nil && time.Now().After(n.tls.Stats().NotAfter), "tls: the certificate has expired")
	expiry, isSoon := n.enroll.CAExpiry(time.Now())
	warn(isSoon, "ca: the cluster's CA is valid only until "+expiry.UTC().Format(time.RFC3339))
	warn(n.audit.Failing(), "audit: failed to write the audit log")
	warn(n.cfg.Lbsync != "" && n.lbsync == nil, "lbsync: not running; see the log")
	warn(n.cfg.Faults.Lines(faults.Source) != nil, "hooks: failed to read the queue; see the log")
	return lines
}

// warnings returns the faults of replication.
func (c *cluster) warnings() (lines []string) {
	if c == nil {
		return nil
	}
	stats := c.gossip.Stats()
	for _, p := range stats.Peers {
		if p.Stalled > notableStall {
			lines = append(lines, fmt.Sprintf("replication: no complete response from %q for %v; check the firewall (TCP) and the MTU between the nodes",
				p.Name, p.Stalled.Round(time.Second)))
		}
	}
	for _, m := range c.others() {
		if !m.MissingSince.IsZero() {
			lines = append(lines, fmt.Sprintf("members: %q has been missing since %s", m.Name, m.MissingSince.Format(time.RFC3339)))
		}
	}
	if stats.KeysUnusable {
		lines = append(lines, "gossip: failed to reload the key file; see the log")
	}
	return lines
}
