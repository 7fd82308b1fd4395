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
type Access struct{ table[access.Stats] }

// NewAccessCollector returns a collector that calls stats for each scrape.
func NewAccessCollector(stats func() access.Stats) *Access {
	return &Access{table[access.Stats]{stats: stats, rows: []row[access.Stats]{
		counter(refusedName, refusedHelp,
			func(s access.Stats) uint64 { return s.Refused }),
		gauge("rollcall_access_last_reload_success", "1 if the latest reload of the access rules succeeded.",
			func(s access.Stats) float64 { return boolean(!s.Unusable) }),
		vector(prometheus.GaugeValue, "rollcall_access_issuer_keys_expiry_timestamp_seconds",
			"Time at which the cached public keys of an issuer expire, 0 without keys.", []string{"issuer"},
			func(s access.Stats, emit emitter) {
				for issuer, end := range s.KeysEnd {
					emit(timestamp(end), issuer)
				}
			}),
	}}}
}

// NewAuditCollector returns the metric of the audit log.
func NewAuditCollector(lost func() uint64) prometheus.Collector {
	return prometheus.NewCounterFunc(prometheus.CounterOpts{
		Name: "rollcall_audit_lost_lines_total", Help: "Audit log lines lost because the disk was too slow or full.",
	}, func() float64 { return float64(lost()) })
}
