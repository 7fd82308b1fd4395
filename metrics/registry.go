package metrics

import (
	"unicode/utf8"

	"github.com/prometheus/client_golang/prometheus"

	"rollcall/registry"
)

// Registry collects the figures of a node's store.
type Registry struct {
	stats func() registry.Stats
	rows  []row[registry.Stats]
	ops   *prometheus.Desc

	prefixEntries, prefixLeases *prometheus.Desc

	replication []row[registry.ReplicationStats]
}

// row is one series without variable labels.
type row[S any] struct {
	desc  *prometheus.Desc
	kind  prometheus.ValueType
	value func(S) float64
}

func newRow[S any](kind prometheus.ValueType, name, help string, value func(S) float64) row[S] {
	return row[S]{prometheus.NewDesc(name, help, nil, nil), kind, value}
}

// NewRegistryCollector returns a collector that calls stats for each scrape.
func NewRegistryCollector(stats func() registry.Stats) *Registry {
	gauge := func(name, help string, value func(registry.Stats) float64) row[registry.Stats] {
		return newRow(prometheus.GaugeValue, name, help, value)
	}
	counter := func(name, help string, value func(registry.Stats) float64) row[registry.Stats] {
		return newRow(prometheus.CounterValue, name, help, value)
	}
	return &Registry{
		stats: stats,
		ops: prometheus.NewDesc("rollcall_operations_total",
			"Operations on keys, by action and result. A conditional write counts as the action that its conditions select.",
			[]string{"action", "result"}, nil),
		prefixEntries: prometheus.NewDesc("rollcall_prefix_entries",
			"Keys with a value, by top-level name. Names beyond the first 100 are grouped under an empty name.", []string{"prefix"}, nil),
		prefixLeases: prometheus.NewDesc("rollcall_prefix_leases",
			"Keys with a value and a TTL, by top-level name.", []string{"prefix"}, nil),
		rows: []row[registry.Stats]{
			gauge("rollcall_entries", "Keys with a value.",
				func(s registry.Stats) float64 { return float64(s.Files) }),
			gauge("rollcall_directories", "Directories, excluding the root.",
				func(s registry.Stats) float64 { return float64(s.Dirs) }),
			gauge("rollcall_leases", "Keys and directories with a TTL.",
				func(s registry.Stats) float64 { return float64(s.Leases) }),
			gauge("rollcall_entry_bytes", "Bytes of all keys, directories and values.",
				func(s registry.Stats) float64 { return float64(s.Bytes) }),
			gauge("rollcall_watchers", "Open watches.",
				func(s registry.Stats) float64 { return float64(s.Watchers) }),
			gauge("rollcall_history_events", "Events kept for resuming watches.",
				func(s registry.Stats) float64 { return float64(s.History) }),
			gauge("rollcall_history_limit_events", "Maximum number of events in the history.",
				func(s registry.Stats) float64 { return float64(s.HistoryLimit) }),
			gauge("rollcall_history_bytes", "Estimated memory of the history, including keys and values.",
				func(s registry.Stats) float64 { return float64(s.HistoryBytes) }),
			gauge("rollcall_index", "The node's index; it grows with time and with each write.",
				func(s registry.Stats) float64 { return float64(s.Index) }),
			counter("rollcall_renewals_total", "Heartbeats: writes that only renewed a lease and produced no event.",
				func(s registry.Stats) float64 { return float64(s.Renewals) }),
			counter("rollcall_expirations_total", "Expired leases.",
				func(s registry.Stats) float64 { return float64(s.Expirations) }),
			counter("rollcall_watches_total", "Watches started.",
				func(s registry.Stats) float64 { return float64(s.Watches) }),
			counter("rollcall_watches_lost_total", "Watches dropped because the client read too slowly.",
				func(s registry.Stats) float64 { return float64(s.WatchesLost) }),
			counter("rollcall_process_pauses_total", "Process pauses, after which all leases were extended by the length of the pause.",
				func(s registry.Stats) float64 { return float64(s.Replication.Pauses) }),
		},
		replication: replicationRows(),
	}
}

// replicationRows are a node's part in a cluster. A node alone has them, too, mostly at 0.
func replicationRows() []row[registry.ReplicationStats] {
	gauge := func(name, help string, value func(registry.ReplicationStats) float64) row[registry.ReplicationStats] {
		return newRow(prometheus.GaugeValue, name, help, value)
	}
	counter := func(name, help string, value func(registry.ReplicationStats) uint64) row[registry.ReplicationStats] {
		return newRow(prometheus.CounterValue, name, help,
			func(s registry.ReplicationStats) float64 { return float64(value(s)) })
	}
	return []row[registry.ReplicationStats]{
		gauge("rollcall_replication_authors", "Node runs that this node has data from, including its own.",
			func(s registry.ReplicationStats) float64 { return float64(s.Authors) }),
		gauge("rollcall_replication_removals", "Tombstones: removed keys that are still remembered.",
			func(s registry.ReplicationStats) float64 { return float64(s.Removals) }),
		gauge("rollcall_leases_orphaned", "Leases whose node is gone. They last one more TTL, timed on this node.",
			func(s registry.ReplicationStats) float64 { return float64(s.Orphans) }),
		gauge("rollcall_leases_elsewhere", "Leases owned by other nodes.",
			func(s registry.ReplicationStats) float64 { return float64(s.Elsewhere) }),
		gauge("rollcall_renewals_pending", "Forwarded heartbeats that the lease's owner has not acknowledged.",
			func(s registry.ReplicationStats) float64 { return float64(s.Pending) }),
		counter("rollcall_replication_records_merged_total", "Records from other nodes that changed this node's data.",
			func(s registry.ReplicationStats) uint64 { return s.Merged }),
		counter("rollcall_replication_records_refused_total", "Invalid records from other nodes, which were dropped.",
			func(s registry.ReplicationStats) uint64 { return s.Refused }),
		counter("rollcall_renewals_forwarded_total", "Heartbeats forwarded to the nodes that own the leases.",
			func(s registry.ReplicationStats) uint64 { return s.Forwarded }),
		counter("rollcall_lease_takeovers_total", "Leases taken over from other nodes.",
			func(s registry.ReplicationStats) uint64 { return s.Takeovers }),
		counter("rollcall_lease_reassertions_total", "Leases of this node that were restored after another node had expired them.",
			func(s registry.ReplicationStats) uint64 { return s.Reasserted }),
		counter("rollcall_replication_mismatches_total", "Times a peer held different data after receiving the same records, so that they were resent.",
			func(s registry.ReplicationStats) uint64 { return s.Mismatches }),
		counter("rollcall_replication_resets_total", "Full resyncs of this node after a long absence.",
			func(s registry.ReplicationStats) uint64 { return s.Resets }),
	}
}

// Describe implements [prometheus.Collector].
func (c *Registry) Describe(ch chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{c.ops, c.prefixEntries, c.prefixLeases} {
		ch <- d
	}
	for _, r := range c.rows {
		ch <- r.desc
	}
	for _, r := range c.replication {
		ch <- r.desc
	}
}

// Collect implements [prometheus.Collector].
func (c *Registry) Collect(ch chan<- prometheus.Metric) {
	s := c.stats()
	for _, r := range c.rows {
		ch <- prometheus.MustNewConstMetric(r.desc, r.kind, r.value(s))
	}
	for _, r := range c.replication {
		ch <- prometheus.MustNewConstMetric(r.desc, r.kind, r.value(s.Replication))
	}
	c.collectPrefixes(ch, s)
	for action, n := range s.Operations {
		name := registry.Action(action).String()
		if registry.Action(action) == registry.Expire {
			continue // rollcall_expirations_total
		}
		ch <- prometheus.MustNewConstMetric(c.ops, prometheus.CounterValue, float64(n.Success), name, "success")
		ch <- prometheus.MustNewConstMetric(c.ops, prometheus.CounterValue, float64(n.Fail), name, "fail")
	}
}

// WithoutNames returns stats that have no names of keys: all entries count among the others.
func WithoutNames(stats func() registry.Stats) func() registry.Stats {
	return func() registry.Stats {
		s := stats()
		for _, p := range s.Prefixes {
			s.Others.Files, s.Others.Leases = s.Others.Files+p.Files, s.Others.Leases+p.Leases
		}
		s.Prefixes = nil
		return s
	}
}

// collectPrefixes exposes the counts by top-level name. A name that is no UTF-8, or longer than what a metric should
// carry, counts among the others.
func (c *Registry) collectPrefixes(ch chan<- prometheus.Metric, s registry.Stats) {
	other := s.Others
	expose := func(name string, p registry.PrefixStats) {
		ch <- prometheus.MustNewConstMetric(c.prefixEntries, prometheus.GaugeValue, float64(p.Files), name)
		ch <- prometheus.MustNewConstMetric(c.prefixLeases, prometheus.GaugeValue, float64(p.Leases), name)
	}
	for name, p := range s.Prefixes {
		if len(name) > maxLabel || !utf8.ValidString(name) {
			other.Files, other.Leases = other.Files+p.Files, other.Leases+p.Leases
			continue
		}
		expose("/"+name, p)
	}
	expose("", other)
}

// maxLabel is the length of names that become labels, in bytes.
const maxLabel = 128

// NewSilentBalancers returns the gauge of the load balancers that waits need an answer from, and that do not report.
func NewSilentBalancers(count func() int) prometheus.Collector {
	return prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "rollcall_silent_balancers",
		Help: "Load balancers that drains and deploys wait for, and that are not reporting.",
	}, func() float64 { return float64(count()) })
}
