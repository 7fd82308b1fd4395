package metrics

import (
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"rollcall/gossip"
)

// Gossip collects the figures of a node's part in the cluster.
type Gossip struct{ table[gossip.Stats] }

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
	return &Gossip{table[gossip.Stats]{stats: stats, rows: []row[gossip.Stats]{
		vector(prometheus.GaugeValue, "rollcall_gossip_members", "Cluster nodes by status, including this one.", []string{"status"},
			func(s gossip.Stats, emit emitter) {
				for _, status := range gossip.Statuses() {
					emit(float64(s.Members[status]), status.String())
				}
			}),
		vector(prometheus.CounterValue, "rollcall_gossip_wire_bytes_total", "Gossip bytes in packets (UDP) and streams (TCP), without IP headers.",
			[]string{"direction", "transport"}, func(s gossip.Stats, emit emitter) {
				emit(float64(s.Sent.Packets), "sent", "packets")
				emit(float64(s.Sent.Streams), "sent", "streams")
				emit(float64(s.Received.Packets), "received", "packets")
				emit(float64(s.Received.Streams), "received", "streams")
			}),
		byMessageKind("rollcall_gossip_messages_total", "Replication messages, by kind.",
			func(t gossip.Traffic, kind string) uint64 { return t.Messages[kind] }),
		byMessageKind("rollcall_gossip_message_bytes_total", "Bytes of replication messages before encryption.",
			func(t gossip.Traffic, kind string) uint64 { return t.Bytes[kind] }),
		byPeer("rollcall_gossip_peer_round_trip_seconds", "Duration of the latest sync with a peer, until the whole response was applied.",
			func(p gossip.PeerStats) (time.Duration, bool) { return p.RoundTrip, p.RoundTrip > 0 }),
		byPeer("rollcall_gossip_peer_exchange_age_seconds", "Time since the latest complete sync with a peer began: an upper bound on replication lag.",
			func(p gossip.PeerStats) (time.Duration, bool) { return p.Age, true }),
		byPeer("rollcall_gossip_peer_stalled_seconds", "How long repeated sync requests to a peer have had no complete response, 0 if it responds.",
			func(p gossip.PeerStats) (time.Duration, bool) { return p.Stalled, true }),
		gauge(clockAheadName, clockAheadHelp,
			func(s gossip.Stats) float64 { return s.ClockAhead.Seconds() }),
		gauge("rollcall_gossip_health_score", "memberlist's health score of this node: 0 is healthy, 7 is bad.",
			func(s gossip.Stats) float64 { return float64(s.Health) }),
		gauge("rollcall_gossip_last_contact_timestamp_seconds", "Time of the latest message from another node, 0 for never.",
			func(s gossip.Stats) float64 { return timestamp(s.LastContact) }),
		gauge("rollcall_gossip_keys_last_reload_success", "0 if the gossip key file failed to load and the previous keys are still in use.",
			func(s gossip.Stats) float64 { return boolean(!s.KeysUnusable) }),
		counter("rollcall_gossip_send_failures_total", "Messages that failed to send. Most are retried.",
			func(s gossip.Stats) uint64 { return s.SendFailures }),
		counter("rollcall_gossip_apply_errors_total", "Messages whose payload failed to decode.",
			func(s gossip.Stats) uint64 { return s.ApplyErrors }),
		counter("rollcall_gossip_malformed_total", "Malformed messages.",
			func(s gossip.Stats) uint64 { return s.Malformed }),
		counter("rollcall_gossip_dropped_total", "Incoming messages and streams dropped for lack of capacity. Data from members is repaired later.",
			func(s gossip.Stats) uint64 { return s.Dropped + s.HandoffDrops }),
		counter("rollcall_gossip_busy_given_total", "Repair requests that this node deferred.",
			func(s gossip.Stats) uint64 { return s.BusyGiven }),
		counter("rollcall_gossip_busy_received_total", "Repair requests of this node that a peer deferred.",
			func(s gossip.Stats) uint64 { return s.BusyReceived }),
		counter("rollcall_gossip_gaps_total", "Deltas received while an earlier one was missing.",
			func(s gossip.Stats) uint64 { return s.Gaps }),
		counter("rollcall_gossip_key_failures_total", "Failures to load the gossip key file.",
			func(s gossip.Stats) uint64 { return s.KeyFailures }),
		counter("rollcall_gossip_rejected_total", "Packets and streams rejected for a wrong key or cluster name.",
			func(s gossip.Stats) uint64 { return s.Rejected }),
		counter("rollcall_gossip_join_failures_total", "Failed attempts to join an address.",
			func(s gossip.Stats) uint64 { return s.JoinFailures }),

		// These are counted by the library that holds the list of members.
		vector(prometheus.CounterValue, "rollcall_memberlist_news_total", "Membership updates that changed this node's view of a member, by kind.", []string{"kind"},
			func(s gossip.Stats, emit emitter) {
				for _, kind := range []string{"alive", "suspect", "dead"} {
					emit(float64(s.Memberlist.MemberChanges[kind]), kind)
				}
			}),
		memberlistHistogram("rollcall_memberlist_probe_duration_seconds", "Duration of probes of a peer, until it responds or becomes suspect.",
			func(s gossip.MemberlistStats) gossip.Histogram { return s.Probe }),
		memberlistHistogram("rollcall_memberlist_gossip_duration_seconds", "Duration of one round of membership gossip.",
			func(s gossip.MemberlistStats) gossip.Histogram { return s.Gossip }),
		memberlistHistogram("rollcall_memberlist_push_pull_duration_seconds", "Duration of full membership syncs started by this node, including failed ones.",
			func(s gossip.MemberlistStats) gossip.Histogram { return s.PushPull }),
		counter("rollcall_memberlist_probe_failures_total", "Probes without a response, which made the peer suspect.",
			func(s gossip.Stats) uint64 { return s.Memberlist.ProbeFailures }),
		counter("rollcall_memberlist_probe_fallbacks_total", "Probes that succeeded only over TCP because UDP is blocked.",
			func(s gossip.Stats) uint64 { return s.Memberlist.Fallbacks }),
		counter("rollcall_memberlist_degraded_probes_total", "Probes sent while this node's health score was degraded, which lowers its probe rate.",
			func(s gossip.Stats) uint64 { return s.Memberlist.DegradedProbes }),
		counter("rollcall_memberlist_degraded_timeouts_total", "Members declared dead with fewer confirmations than expected.",
			func(s gossip.Stats) uint64 { return s.Memberlist.DegradedTimeouts }),
		counter("rollcall_memberlist_streams_accepted_total", "Incoming streams from other nodes, including replication.",
			func(s gossip.Stats) uint64 { return s.Memberlist.Accepted }),
		counter("rollcall_memberlist_push_pull_streams_total", "Streams opened for full membership syncs.",
			func(s gossip.Stats) uint64 { return s.Memberlist.PushPulls }),
		gauge("rollcall_memberlist_queued_messages", "Queued membership messages, sampled every 30 seconds.",
			func(s gossip.Stats) float64 { return float64(s.Memberlist.Queued) }),
	}}}
}

func byMessageKind(name, help string, count func(t gossip.Traffic, kind string) uint64) row[gossip.Stats] {
	return vector(prometheus.CounterValue, name, help, []string{"direction", "kind"}, func(s gossip.Stats, emit emitter) {
		for _, kind := range gossip.MessageKinds() {
			emit(float64(count(s.Sent, kind)), "sent", kind)
			emit(float64(count(s.Received, kind)), "received", kind)
		}
	})
}

// byPeer returns a gauge of the peers whose values are known.
func byPeer(name, help string, value func(gossip.PeerStats) (_ time.Duration, known bool)) row[gossip.Stats] {
	return vector(prometheus.GaugeValue, name, help, []string{"peer"}, func(s gossip.Stats, emit emitter) {
		for label, p := range peersByLabel(s.Peers) {
			if d, known := value(p); known {
				emit(d.Seconds(), label)
			}
		}
	})
}

func memberlistHistogram(name, help string, of func(gossip.MemberlistStats) gossip.Histogram) row[gossip.Stats] {
	desc := prometheus.NewDesc(name, help, nil, nil)
	return row[gossip.Stats]{desc, func(ch chan<- prometheus.Metric, s gossip.Stats) {
		h := of(s.Memberlist)
		ch <- prometheus.MustNewConstHistogram(desc, h.Count, h.Sum, h.Buckets)
	}}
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
