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

// NewLogCollector returns the metric of a process's log.
func NewLogCollector(dropped func() uint64) prometheus.Collector {
	return prometheus.NewCounterFunc(prometheus.CounterOpts{
		Name: "rollcall_log_dropped_lines_total", Help: "Log lines dropped because standard error was too slow or could not be written.",
	}, func() float64 { return float64(dropped()) })
}

// NewHostChecks returns the counter of a host's checks, by the key of the service and the result.
func NewHostChecks() *prometheus.CounterVec {
	return prometheus.NewCounterVec(prometheus.CounterOpts{
		Name: "rollcall_host_checks_total",
		Help: "Health checks of this host's services, by result: good, bad, or unknown if the check could not run.",
	}, []string{"key", "result"})
}

// NewAWSRequests returns the counter of the requests to AWS for queues and groups, by the operation and the result.
func NewAWSRequests() *prometheus.CounterVec {
	return prometheus.NewCounterVec(prometheus.CounterOpts{
		Name: "rollcall_hooks_aws_requests_total",
		Help: "Requests to SQS and Auto Scaling, by operation and result: success, failure, or throttled.",
	}, []string{"operation", "result"})
}
