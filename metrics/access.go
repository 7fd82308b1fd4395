package metrics

import (
	"github.com/prometheus/client_golang/prometheus"

	"rollcall/internal/security/access"
)

const (
	refusedName = "rollcall_access_refused_requests_total"
	refusedHelp = "Requests rejected because of their credentials or the access rules."
)

// NewRefusedCollector returns the counter of refused requests for a node that has no rules and asks for certificates.
func NewRefusedCollector(refused func() uint64) prometheus.Collector {
	return prometheus.NewCounterFunc(prometheus.CounterOpts{Name: refusedName, Help: refusedHelp}, func() float64 { return float64(refused()) })
}

// Access collects the figures of the rules who may do what.
type Access struct {
	stats   func() access.Stats
	rows    []row[access.Stats]
	keysEnd *prometheus.Desc
}

// NewAccessCollector returns a collector that calls stats for each scrape.
func NewAccessCollector(stats func() access.Stats) *Access {
	return &Access{
		stats: stats,
		rows: []row[access.Stats]{
			newRow(prometheus.CounterValue, refusedName, refusedHelp,
				func(s access.Stats) float64 { return float64(s.Refused) }),
			newRow(prometheus.GaugeValue, "rollcall_access_last_reload_success", "1 if the latest reload of the access rules succeeded.",
				func(s access.Stats) float64 { return boolean(!s.Unusable) }),
		},
		keysEnd: prometheus.NewDesc("rollcall_access_issuer_keys_expiry_timestamp_seconds",
			"Time at which the cached public keys of an issuer expire, 0 without keys.", []string{"issuer"}, nil),
	}
}

// Describe implements [prometheus.Collector].
func (c *Access) Describe(ch chan<- *prometheus.Desc) {
	for _, r := range c.rows {
		ch <- r.desc
	}
	ch <- c.keysEnd
}

// Collect implements [prometheus.Collector].
func (c *Access) Collect(ch chan<- prometheus.Metric) {
	stats := c.stats()
	for _, r := range c.rows {
		ch <- prometheus.MustNewConstMetric(r.desc, r.kind, r.value(stats))
	}
	for issuer, end := range stats.KeysEnd {
		ch <- prometheus.MustNewConstMetric(c.keysEnd, prometheus.GaugeValue, timestamp(end), issuer)
	}
}

// NewAuditCollector returns the metric of the audit log.
func NewAuditCollector(lost func() uint64) prometheus.Collector {
	return prometheus.NewCounterFunc(prometheus.CounterOpts{
		Name: "rollcall_audit_lost_lines_total", Help: "Audit log lines lost because the disk was too slow or full.",
	}, func() float64 { return float64(lost()) })
}
