package metrics

import "github.com/prometheus/client_golang/prometheus"

// NewLogCollector returns the metric of a process's log.
func NewLogCollector(dropped func() uint64) prometheus.Collector {
	return prometheus.NewCounterFunc(prometheus.CounterOpts{
		Name: "rollcall_log_dropped_lines_total", Help: "Log lines dropped because standard error was too slow or could not be written.",
	}, func() float64 { return float64(dropped()) })
}
