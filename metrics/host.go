package metrics

import "github.com/prometheus/client_golang/prometheus"

// NewHostChecks returns the counter of a host's checks, by the key of the service and the result.
func NewHostChecks() *prometheus.CounterVec {
	return prometheus.NewCounterVec(prometheus.CounterOpts{
		Name: "rollcall_host_checks_total",
		Help: "Health checks of this host's services, by result: good, bad, or unknown if the check could not run.",
	}, []string{"key", "result"})
}
