package metrics

import "rollcall/internal/security/tlsfiles"

// TLSStats are the figures of a node's TLS.
type TLSStats = tlsfiles.Stats

// TLS collects them.
type TLS struct{ table[TLSStats] }

// NewTLSCollector returns a collector that calls stats for each scrape.
func NewTLSCollector(stats func() TLSStats) *TLS {
	return &TLS{table[TLSStats]{stats: stats, rows: []row[TLSStats]{
		gauge("rollcall_tls_certificate_expiry_timestamp_seconds", "Time at which the server certificate expires.",
			func(s TLSStats) float64 { return timestamp(s.NotAfter) }),
		gauge("rollcall_tls_certificate_start_timestamp_seconds", "Time from which the server certificate is valid.",
			func(s TLSStats) float64 { return timestamp(s.NotBefore) }),
		gauge("rollcall_tls_last_reload_success", "1 if the latest reload of the TLS files succeeded.",
			func(s TLSStats) float64 { return boolean(!s.Unusable) }),
		counter("rollcall_tls_reload_failures_total", "Failed reloads of the TLS files. The previous files stayed in use.",
			func(s TLSStats) uint64 { return s.Failures }),
	}}}
}
