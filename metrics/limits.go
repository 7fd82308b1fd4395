package metrics

import (
	"github.com/prometheus/client_golang/prometheus"

	"rollcall/registry"
	"rollcall/registry/httpapi"
)

// Limits collects how often a node's limits have refused something, and its open connections.
type Limits struct {
	store    func() registry.Stats
	clients  func() httpapi.ClientLimitStats
	refusals *prometheus.Desc
	rows     []row[httpapi.ClientLimitStats]
}

// NewLimitsCollector returns a collector that calls store and clients for each scrape.
func NewLimitsCollector(store func() registry.Stats, clients func() httpapi.ClientLimitStats) *Limits {
	return &Limits{
		store:   store,
		clients: clients,
		refusals: prometheus.NewDesc("rollcall_limit_refusals_total",
			"Writes, watches, requests and connections rejected by a limit, by limit.", []string{"limit"}, nil),
		rows: []row[httpapi.ClientLimitStats]{
			newRow(prometheus.GaugeValue, "rollcall_http_connections", "Open client connections.",
				func(s httpapi.ClientLimitStats) float64 { return float64(s.Connections) }),
			newRow(prometheus.GaugeValue, "rollcall_http_answer_bytes", "Bytes of large responses in flight.",
				func(s httpapi.ClientLimitStats) float64 { return float64(s.AnswerBytes) }),
			newRow(prometheus.CounterValue, "rollcall_http_connections_evicted_total", "Idle connections closed to accept new ones.",
				func(s httpapi.ClientLimitStats) float64 { return float64(s.Evicted) }),
		},
	}
}

// Describe implements [prometheus.Collector].
func (c *Limits) Describe(ch chan<- *prometheus.Desc) {
	ch <- c.refusals
	for _, r := range c.rows {
		ch <- r.desc
	}
}

// Collect implements [prometheus.Collector].
func (c *Limits) Collect(ch chan<- prometheus.Metric) {
	refused := func(limit string, n uint64) {
		ch <- prometheus.MustNewConstMetric(c.refusals, prometheus.CounterValue, float64(n), limit)
	}
	for l, n := range c.store().Refusals {
		if l > 0 { // 0 is no limit
			refused(registry.Limit(l).String(), n)
		}
	}
	clients := c.clients()
	for l, n := range clients.Refusals {
		refused(httpapi.ClientLimit(l).String(), n)
	}
	for _, r := range c.rows {
		ch <- prometheus.MustNewConstMetric(r.desc, r.kind, r.value(clients))
	}
}
