package metrics

import (
	"strings"

	"github.com/prometheus/client_golang/prometheus"

	"rollcall/gossip"
)

// Gossip collects the figures of a node's part in the cluster.
type Gossip struct {
	stats func() gossip.Stats
	rows  []row[gossip.Stats]

	members, wire, messages, messageBytes *prometheus.Desc
	roundTrip, age, stalled               *prometheus.Desc
	memberlist                            memberlist
}

// Every node has this gauge.
const (
	clockAheadName = "rollcall_clock_ahead_seconds"
	clockAheadHelp = "Clock skew: how far the fastest clock of another node is ahead of this one."
)

// NewNoGossipCollector returns the collector of a node without gossip. No clock is ahead of its own.
func NewNoGossipCollector() prometheus.Collector {
	return prometheus.NewGauge(prometheus.GaugeOpts{Name: clockAheadName, Help: clockAheadHelp})
}

// NewGossipCollector returns a collector that calls stats for each scrape.
func NewGossipCollector(stats func() gossip.Stats) *Gossip {
	gauge := func(name, help string, value func(gossip.Stats) float64) row[gossip.Stats] {
		return newRow(prometheus.GaugeValue, "rollcall_gossip_"+name, help, value)
	}
	counter := func(name, help string, value func(gossip.Stats) uint64) row[gossip.Stats] {
		return newRow(prometheus.CounterValue, "rollcall_gossip_"+name, help,
			func(s gossip.Stats) float64 { return float64(value(s)) })
	}
	desc := func(name, help string, labels ...string) *prometheus.Desc {
		return prometheus.NewDesc("rollcall_gossip_"+name, help, labels, nil)
	}
	return &Gossip{
		stats:        stats,
		memberlist:   newMemberlist(),
		members:      desc("members", "Cluster nodes by status, including this one.", "status"),
		wire:         desc("wire_bytes_total", "Gossip bytes in packets (UDP) and streams (TCP), without IP headers.", "direction", "transport"),
		messages:     desc("messages_total", "Replication messages, by kind.", "direction", "kind"),
		messageBytes: desc("message_bytes_total", "Bytes of replication messages before encryption.", "direction", "kind"),
		roundTrip:    desc("peer_round_trip_seconds", "Duration of the latest sync with a peer, until the whole response was applied.", "peer"),
		age:          desc("peer_exchange_age_seconds", "Time since the latest complete sync with a peer began: an upper bound on replication lag.", "peer"),
		stalled:      desc("peer_stalled_seconds", "How long repeated sync requests to a peer have had no complete response, 0 if it responds.", "peer"),
		rows: []row[gossip.Stats]{
			newRow(prometheus.GaugeValue, clockAheadName, clockAheadHelp,
				func(s gossip.Stats) float64 { return s.ClockAhead.Seconds() }),
			gauge("health_score", "memberlist's health score of this node: 0 is healthy, 7 is bad.",
				func(s gossip.Stats) float64 { return float64(s.Health) }),
			gauge("last_contact_timestamp_seconds", "Time of the latest message from another node, 0 for never.",
				func(s gossip.Stats) float64 { return timestamp(s.LastContact) }),
			gauge("keys_last_reload_success", "0 if the gossip key file failed to load and the previous keys are still in use.",
				func(s gossip.Stats) float64 { return boolean(!s.KeysUnusable) }),
			counter("send_failures_total", "Messages that failed to send. Most are retried.",
				func(s gossip.Stats) uint64 { return s.SendFailures }),
			counter("apply_errors_total", "Messages whose payload failed to decode.",
				func(s gossip.Stats) uint64 { return s.ApplyErrors }),
			counter("malformed_total", "Malformed messages.",
				func(s gossip.Stats) uint64 { return s.Malformed }),
			counter("dropped_total", "Incoming messages and streams dropped for lack of capacity. Data from members is repaired later.",
				func(s gossip.Stats) uint64 { return s.Dropped + s.HandoffDrops }),
			counter("busy_given_total", "Repair requests that this node deferred.",
				func(s gossip.Stats) uint64 { return s.BusyGiven }),
			counter("busy_received_total", "Repair requests of this node that a peer deferred.",
				func(s gossip.Stats) uint64 { return s.BusyReceived }),
			counter("gaps_total", "Deltas received while an earlier one was missing.",
				func(s gossip.Stats) uint64 { return s.Gaps }),
			counter("key_failures_total", "Failures to load the gossip key file.",
				func(s gossip.Stats) uint64 { return s.KeyFailures }),
			counter("rejected_total", "Packets and streams rejected for a wrong key or cluster name.",
				func(s gossip.Stats) uint64 { return s.Rejected }),
			counter("join_failures_total", "Failed attempts to join an address.",
				func(s gossip.Stats) uint64 { return s.JoinFailures }),
		},
	}
}

// Describe implements [prometheus.Collector].
func (c *Gossip) Describe(ch chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{c.members, c.wire, c.messages, c.messageBytes, c.roundTrip, c.age, c.stalled} {
		ch <- d
	}
	for _, r := range c.rows {
		ch <- r.desc
	}
	c.memberlist.describe(ch)
}

// Collect implements [prometheus.Collector].
func (c *Gossip) Collect(ch chan<- prometheus.Metric) {
	s := c.stats()
	for _, status := range gossip.Statuses() {
		ch <- prometheus.MustNewConstMetric(c.members, prometheus.GaugeValue, float64(s.Members[status]), status.String())
	}
	for direction, t := range map[string]gossip.Traffic{"sent": s.Sent, "received": s.Received} {
		counter := func(d *prometheus.Desc, v uint64, label string) {
			ch <- prometheus.MustNewConstMetric(d, prometheus.CounterValue, float64(v), direction, label)
		}
		counter(c.wire, t.Packets, "packets")
		counter(c.wire, t.Streams, "streams")
		for _, kind := range gossip.MessageKinds() {
			counter(c.messages, t.Messages[kind], kind)
			counter(c.messageBytes, t.Bytes[kind], kind)
		}
	}
	for name, p := range peersByLabel(s.Peers) {
		ch <- prometheus.MustNewConstMetric(c.age, prometheus.GaugeValue, p.Age.Seconds(), name)
		ch <- prometheus.MustNewConstMetric(c.stalled, prometheus.GaugeValue, p.Stalled.Seconds(), name)
		if p.RoundTrip > 0 {
			ch <- prometheus.MustNewConstMetric(c.roundTrip, prometheus.GaugeValue, p.RoundTrip.Seconds(), name)
		}
	}
	for _, r := range c.rows {
		ch <- prometheus.MustNewConstMetric(r.desc, r.kind, r.value(s))
	}
	c.memberlist.collect(ch, s.Memberlist)
}

// peersByLabel makes labels of the peers' names, which other nodes have chosen. Where two are the same then, the later
// one stands for both.
func peersByLabel(peers []gossip.PeerStats) map[string]gossip.PeerStats {
	byLabel := make(map[string]gossip.PeerStats, len(peers))
	for _, p := range peers {
		byLabel[strings.ToValidUTF8(p.Name, "?")] = p
	}
	return byLabel
}
