package metrics

import (
	"unicode/utf8"

	"github.com/prometheus/client_golang/prometheus"

	"rollcall/registry"
)

// Registry collects the figures of a node's store.
type Registry struct{ table[registry.Stats] }

// NewRegistryCollector returns a collector that calls stats for each scrape.
func NewRegistryCollector(stats func() registry.Stats) *Registry {
	return &Registry{table[registry.Stats]{stats: stats, rows: []row[registry.Stats]{
		vector(prometheus.CounterValue, "rollcall_operations_total",
			"Operations on keys, by action and result. A conditional write counts as the action that its conditions select.",
			[]string{"action", "result"}, operations),
		byPrefix("rollcall_prefix_entries", "Keys with a value, by top-level name. Names beyond the first 100 are grouped under an empty name.",
			func(p registry.PrefixStats) float64 { return float64(p.Files) }),
		byPrefix("rollcall_prefix_leases", "Keys with a value and a TTL, by top-level name.",
			func(p registry.PrefixStats) float64 { return float64(p.Leases) }),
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
			func(s registry.Stats) uint64 { return s.Renewals }),
		counter("rollcall_expirations_total", "Expired leases.",
			func(s registry.Stats) uint64 { return s.Expirations }),
		counter("rollcall_watches_total", "Watches started.",
			func(s registry.Stats) uint64 { return s.Watches }),
		counter("rollcall_watches_lost_total", "Watches dropped because the client read too slowly.",
			func(s registry.Stats) uint64 { return s.WatchesLost }),
		counter("rollcall_process_pauses_total", "Process pauses, after which all leases were extended by the length of the pause.",
			func(s registry.Stats) uint64 { return s.Replication.Pauses }),

		// These are a node's part in a cluster. A node alone has them, too, mostly at 0.
		gauge("rollcall_replication_authors", "Node runs that this node has data from, including its own.",
			func(s registry.Stats) float64 { return float64(s.Replication.Authors) }),
		gauge("rollcall_replication_removals", "Tombstones: removed keys that are still remembered.",
			func(s registry.Stats) float64 { return float64(s.Replication.Removals) }),
		gauge("rollcall_leases_orphaned", "Leases whose node is gone. They last one more TTL, timed on this node.",
			func(s registry.Stats) float64 { return float64(s.Replication.Orphans) }),
		gauge("rollcall_leases_elsewhere", "Leases owned by other nodes.",
			func(s registry.Stats) float64 { return float64(s.Replication.Elsewhere) }),
		gauge("rollcall_renewals_pending", "Forwarded heartbeats that the lease's owner has not acknowledged.",
			func(s registry.Stats) float64 { return float64(s.Replication.Pending) }),
		counter("rollcall_replication_records_merged_total", "Records from other nodes that changed this node's data.",
			func(s registry.Stats) uint64 { return s.Replication.Merged }),
		counter("rollcall_replication_records_refused_total", "Invalid records from other nodes, which were dropped.",
			func(s registry.Stats) uint64 { return s.Replication.Refused }),
		counter("rollcall_renewals_forwarded_total", "Heartbeats forwarded to the nodes that own the leases.",
			func(s registry.Stats) uint64 { return s.Replication.Forwarded }),
		counter("rollcall_lease_takeovers_total", "Leases taken over from other nodes.",
			func(s registry.Stats) uint64 { return s.Replication.Takeovers }),
		counter("rollcall_lease_reassertions_total", "Leases of this node that were restored after another node had expired them.",
			func(s registry.Stats) uint64 { return s.Replication.Reasserted }),
		counter("rollcall_replication_mismatches_total", "Times a peer held different data after receiving the same records, so that they were resent.",
			func(s registry.Stats) uint64 { return s.Replication.Mismatches }),
		counter("rollcall_replication_resets_total", "Full resyncs of this node after a long absence.",
			func(s registry.Stats) uint64 { return s.Replication.Resets }),
	}}}
}

func operations(s registry.Stats, emit emitter) {
	for action, n := range s.Operations {
		if a := registry.Action(action); a != registry.Expire { // That is rollcall_expirations_total.
			emit(float64(n.Success), a.String(), "success")
			emit(float64(n.Fail), a.String(), "fail")
		}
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

// byPrefix returns a gauge by top-level name. A name that is no UTF-8, or longer than what a metric should carry, counts among the others.
func byPrefix(name, help string, count func(registry.PrefixStats) float64) row[registry.Stats] {
	return vector(prometheus.GaugeValue, name, help, []string{"prefix"}, func(s registry.Stats, emit emitter) {
		others := count(s.Others)
		for prefix, p := range s.Prefixes {
			if len(prefix) > maxLabel || !utf8.ValidString(prefix) {
				others += count(p)
				continue
			}
			emit(count(p), "/"+prefix)
		}
		emit(others, "")
	})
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
