package metrics

import (
	"github.com/prometheus/client_golang/prometheus"

	"rollcall/internal/base/faults"
)

// NewFaultsCollector returns the gauge of a process's current faults, by kind.
func NewFaultsCollector(set *faults.Set) prometheus.Collector {
	desc := prometheus.NewDesc("rollcall_faults", "Current faults, by kind. The process's status shows the causes.", []string{"kind"}, nil)
	return prometheus.CollectorFunc(func(ch chan<- prometheus.Metric) {
		for _, kind := range faults.Kinds() {
			ch <- prometheus.MustNewConstMetric(desc, prometheus.GaugeValue, float64(len(set.Lines(kind))), string(kind))
		}
	})
}

// NewReadyCollector returns the gauge of a node's readiness.
func NewReadyCollector(isReady func() bool) prometheus.Collector {
	return prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: "rollcall_ready", Help: "1 if all checks of /readyz pass."},
		func() float64 { return boolean(isReady()) })
}
