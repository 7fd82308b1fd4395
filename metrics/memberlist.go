package metrics

import (
	"github.com/prometheus/client_golang/prometheus"

	"rollcall/gossip"
)

// memberlist exposes what the library counts that holds the list of members.
type memberlist struct {
	rows                    []row[gossip.MemberlistStats]
	changes                 *prometheus.Desc
	probe, gossip, pushPull *prometheus.Desc
}

func newMemberlist() memberlist {
	counter := func(name, help string, value func(gossip.MemberlistStats) uint64) row[gossip.MemberlistStats] {
		return newRow(prometheus.CounterValue, "rollcall_memberlist_"+name, help,
			func(s gossip.MemberlistStats) float64 { return float64(value(s)) })
	}
	desc := func(name, help string, labels ...string) *prometheus.Desc {
		return prometheus.NewDesc("rollcall_memberlist_"+name, help, labels, nil)
	}
	return memberlist{
		changes:  desc("news_total", "Membership updates that changed this node's view of a member, by kind.", "kind"),
		probe:    desc("probe_duration_seconds", "Duration of probes of a peer, until it responds or becomes suspect."),
		gossip:   desc("gossip_duration_seconds", "Duration of one round of membership gossip."),
		pushPull: desc("push_pull_duration_seconds", "Duration of full membership syncs started by this node, including failed ones."),
		rows: []row[gossip.MemberlistStats]{
			counter("probe_failures_total", "Probes without a response, which made the peer suspect.",
				func(s gossip.MemberlistStats) uint64 { return s.ProbeFailures }),
			counter("probe_fallbacks_total", "Probes that succeeded only over TCP because UDP is blocked.",
				func(s gossip.MemberlistStats) uint64 { return s.Fallbacks }),
			counter("degraded_probes_total", "Probes sent while this node's health score was degraded, which lowers its probe rate.",
				func(s gossip.MemberlistStats) uint64 { return s.DegradedProbes }),
			counter("degraded_timeouts_total", "Members declared dead with fewer confirmations than expected.",
				func(s gossip.MemberlistStats) uint64 { return s.DegradedTimeouts }),
			counter("streams_accepted_total", "Incoming streams from other nodes, including replication.",
				func(s gossip.MemberlistStats) uint64 { return s.Accepted }),
			counter("push_pull_streams_total", "Streams opened for full membership syncs.",
				func(s gossip.MemberlistStats) uint64 { return s.PushPulls }),
			newRow(prometheus.GaugeValue, "rollcall_memberlist_queued_messages", "Queued membership messages, sampled every 30 seconds.",
				func(s gossip.MemberlistStats) float64 { return float64(s.Queued) }),
		},
	}
}

func (m *memberlist) describe(ch chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{m.changes, m.probe, m.gossip, m.pushPull} {
		ch <- d
	}
	for _, r := range m.rows {
		ch <- r.desc
	}
}

func (m *memberlist) collect(ch chan<- prometheus.Metric, s gossip.MemberlistStats) {
	for _, kind := range []string{"alive", "suspect", "dead"} {
		ch <- prometheus.MustNewConstMetric(m.changes, prometheus.CounterValue, float64(s.MemberChanges[kind]), kind)
	}
	histogram := func(d *prometheus.Desc, h gossip.Histogram) {
		ch <- prometheus.MustNewConstHistogram(d, h.Count, h.Sum, h.Buckets)
	}
	histogram(m.probe, s.Probe)
	histogram(m.gossip, s.Gossip)
	histogram(m.pushPull, s.PushPull)
	for _, r := range m.rows {
		ch <- prometheus.MustNewConstMetric(r.desc, r.kind, r.value(s))
	}
}
