package metrics

import (
	"github.com/prometheus/client_golang/prometheus"

	"rollcall/registry"
	"rollcall/registry/httpapi"
)

// Limits collects how often a node's limits have refused something, and its open connections.
type Limits struct{ table[limitStats] }

type limitStats struct {
	store   registry.Stats
	clients httpapi.ClientLimitStats
}

// NewLimitsCollector returns a collector that calls store and clients for each scrape.
func NewLimitsCollector(store func() registry.Stats, clients func() httpapi.ClientLimitStats) *Limits {
	stats := func() limitStats { return limitStats{store(), clients()} }
	return &Limits{table[limitStats]{stats: stats, rows: []row[limitStats]{
		vector(prometheus.CounterValue, "rollcall_limit_refusals_total",
			"Writes, watches, requests and connections rejected by a limit, by limit.", []string{"limit"}, limitStats.refusals),
		gauge("rollcall_http_connections", "Open client connections.",
			func(s limitStats) float64 { return float64(s.clients.Connections) }),
		gauge("rollcall_http_answer_bytes", "Bytes of large responses in flight.",
			func(s limitStats) float64 { return float64(s.clients.AnswerBytes) }),
		counter("rollcall_http_connections_evicted_total", "Idle connections closed to accept new ones.",
			func(s limitStats) uint64 { return s.clients.Evicted }),
	}}}
}

func (s limitStats) refusals(emit emitter) {
	for l, n := range s.store.Refusals {
		if l > 0 { // 0 is no limit
			emit(float64(n), registry.Limit(l).String())
		}
	}
	for l, n := range s.clients.Refusals {
		emit(float64(n), httpapi.ClientLimit(l).String())
	}
}
