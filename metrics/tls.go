package metrics

import (
	"github.com/prometheus/client_golang/prometheus"

	"rollcall/internal/security/tlsfiles"
)

// TLSStats are the figures of a node's TLS.
type TLSStats = tlsfiles.Stats

// TLS collects them.
type TLS struct {
	stats func() TLSStats
	rows  []row[TLSStats]
}

// NewTLSCollector returns a collector that calls stats for each scrape.
func NewTLSCollector(stats func() TLSStats) *TLS {
	return &TLS{stats: stats, rows: []row[TLSStats]{
		newRow(prometheus.GaugeValue, "rollcall_tls_certificate_expiry_timestamp_seconds", "Time at which the server certificate expires.",
			func(s TLSStats) float64 { return timestamp(s.NotAfter) }),
		newRow(prometheus.GaugeValue, "rollcall_tls_certificate_start_timestamp_seconds", "Time from which the server certificate is valid.",
			func(s TLSStats) float64 { return timestamp(s.NotBefore) }),
		newRow(prometheus.GaugeValue, "rollcall_tls_last_reload_success", "1 if the latest reload of the TLS files succeeded.",
			func(s TLSStats) float64 { return boolean(!s.Unusable) }),
		newRow(prometheus.CounterValue, "rollcall_tls_reload_failures_total", "Failed reloads of the TLS files. The previous files stayed in use.",
			func(s TLSStats) float64 { return float64(s.Failures) }),
	}}
}

// Describe implements [prometheus.Collector].
func (c *TLS) Describe(ch chan<- *prometheus.Desc) {
	for _, r := range c.rows {
		ch <- r.desc
	}
}

// Collect implements [prometheus.Collector].
func (c *TLS) Collect(ch chan<- prometheus.Metric) {
	stats := c.stats()
	for _, r := range c.rows {
		ch <- prometheus.MustNewConstMetric(r.desc, r.kind, r.value(stats))
	}
}
