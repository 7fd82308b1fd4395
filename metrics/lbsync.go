package metrics

import (
	"github.com/prometheus/client_golang/prometheus"

	"rollcall/internal/model/traffic"
	"rollcall/lbsync"
	"rollcall/lbsync/follow"
	"rollcall/lbsync/guard"
)

// Lbsync collects the figures of an lbsync process.
type Lbsync struct{ table[lbsync.Stats] }

// NewLbsyncCollector returns a collector that calls stats for each scrape.
func NewLbsyncCollector(stats func() lbsync.Stats) *Lbsync {
	return &Lbsync{table[lbsync.Stats]{stats: stats, rows: []row[lbsync.Stats]{
		gauge("rollcall_lbsync_registry_up", "1 if a registry node responded to the latest request for every service.",
			func(s lbsync.Stats) float64 { return boolean(s.Registry.Reachable) }),
		gauge("rollcall_lbsync_registry_last_contact_timestamp_seconds", "Oldest last-response time of all services, 0 while one has no response.",
			func(s lbsync.Stats) float64 { return timestamp(s.Registry.LastContact) }),
		gauge("rollcall_lbsync_reports_failing", "1 if the latest attempt to publish a report has failed.",
			func(s lbsync.Stats) float64 { return boolean(s.ReportsFailing) }),
		counter("rollcall_lbsync_registry_failures_total", "Requests that failed on all registry nodes.",
			func(s lbsync.Stats) uint64 { return s.Registry.Failures }),

		byService(prometheus.GaugeValue, "rollcall_lbsync_pool_servers", "Servers in a pool, by state.",
			func(s serviceStats, emit emitter) { emitCounts(emit, s.Servers, true) }, "state"),
		byService(prometheus.GaugeValue, "rollcall_lbsync_rejected_entries", "Currently rejected entries, by reason.",
			func(s serviceStats, emit emitter) { emitCounts(emit, s.Rejected, s.withZeros) }, "reason"),
		byService(prometheus.CounterValue, "rollcall_lbsync_rejections_total", "Entry rejections, by reason.",
			func(s serviceStats, emit emitter) { emitCounts(emit, s.Rejections, s.withZeros) }, "reason"),
		byService(prometheus.GaugeValue, "rollcall_lbsync_hosts", "Known hosts of a service, by verdict.",
			func(s serviceStats, emit emitter) {
				for verdict, n := range s.Hosts {
					if s.withZeros || n > 0 || verdict == guard.VerdictIn {
						emit(float64(n), string(verdict))
					}
				}
			}, "verdict"),
		byService(prometheus.GaugeValue, "rollcall_lbsync_pool_preserving", "1 if hosts get requests although they are unregistered, marked drain or down, or unhealthy.",
			func(s serviceStats, emit emitter) { emit(boolean(s.Preserving)) }),
		byService(prometheus.GaugeValue, "rollcall_lbsync_remote_up", "1 if the registry of the service's second site responded to the latest request.",
			func(s serviceStats, emit emitter) {
				if s.Remote != nil {
					emit(boolean(s.Remote.Reachable))
				}
			}),
		byService(prometheus.GaugeValue, "rollcall_lbsync_remote_hosts", "Hosts of the second site that are up, by part: backup, or share of the traffic.",
			func(s serviceStats, emit emitter) {
				if s.Remote != nil {
					alive := map[bool]int{s.Remote.Share: s.Remote.Alive}
					emit(float64(alive[false]), "backup")
					emit(float64(alive[true]), "share")
				}
			}, "part"),

		byTarget(prometheus.GaugeValue, "rollcall_lbsync_target_in_sync", "1 if the load balancer was last seen running the desired pools.",
			func(t lbsync.TargetStats, emit emitter) { emit(boolean(t.InSync)) }),
		byTarget(prometheus.GaugeValue, "rollcall_lbsync_target_last_success_timestamp_seconds", "Time at which the load balancer was last in sync, 0 for never.",
			func(t lbsync.TargetStats, emit emitter) { emit(timestamp(t.LastSuccess)) }),
		byTarget(prometheus.CounterValue, "rollcall_lbsync_target_changes_total", "Changes confirmed by the load balancer.",
			func(t lbsync.TargetStats, emit emitter) { emit(float64(t.Applied)) }),
		byTarget(prometheus.CounterValue, "rollcall_lbsync_target_failures_total", "Failed sync attempts, by step.",
			func(t lbsync.TargetStats, emit emitter) { emitCounts(emit, t.Failures, true) }, "step"),
		byTarget(prometheus.CounterValue, "rollcall_lbsync_target_reloads_total", "Load balancer reloads, by result.",
			func(t lbsync.TargetStats, emit emitter) {
				emit(float64(t.Reloads["success"]), "success")
				emit(float64(t.Reloads["failure"]), "failure")
			}, "result"),
		byTarget(prometheus.CounterValue, "rollcall_lbsync_target_commands_total", "Changes applied without a reload.",
			func(t lbsync.TargetStats, emit emitter) { emit(float64(t.Commands)) }),
		byTarget(prometheus.CounterValue, "rollcall_lbsync_target_drift_total", "Times the load balancer was found running an unexpected configuration.",
			func(t lbsync.TargetStats, emit emitter) { emit(float64(t.Drift)) }),
		byTarget(prometheus.GaugeValue, "rollcall_lbsync_target_old_workers", "Processes that are finishing connections with a previous configuration.",
			func(t lbsync.TargetStats, emit emitter) { emit(float64(t.OldWorkers)) }),
		byTarget(prometheus.GaugeValue, "rollcall_lbsync_target_working_servers", "Servers of a service that get requests and are not known to fail the load balancer's health checks.",
			func(t lbsync.TargetStats, emit emitter) { emitCounts(emit, t.Working, true) }, "service"),
		byTarget(prometheus.GaugeValue, "rollcall_lbsync_target_leaving_servers", "Draining servers: they get no new connections and finish existing ones.",
			func(t lbsync.TargetStats, emit emitter) { emit(float64(t.Leaving)) }),
		byTarget(prometheus.GaugeValue, "rollcall_lbsync_target_generation_info", "Always 1, labeled with the running configuration generation.",
			func(t lbsync.TargetStats, emit emitter) {
				if t.Generation != "" {
					emit(1, t.Generation)
				}
			}, "generation"),

		byTraffic(prometheus.CounterValue, "rollcall_lbsync_target_requests_total", "Requests received for a service; connections for TCP.",
			func(t traffic.Stats) float64 { return float64(t.Requests) }),
		byTraffic(prometheus.CounterValue, "rollcall_lbsync_target_failed_requests_total", "Requests that ended in a 5xx, a timeout or a failed connection.",
			func(t traffic.Stats) float64 { return float64(t.Failed) }),
		byTraffic(prometheus.GaugeValue, "rollcall_lbsync_target_waiting_requests", "Requests whose response has not started.",
			func(t traffic.Stats) float64 { return float64(t.Waiting) }),
		byTraffic(prometheus.GaugeValue, "rollcall_lbsync_target_outage", "1 if most requests of a service fail, hang or find no backend.",
			func(t traffic.Stats) float64 { return boolean(t.Outage) }),
		byTraffic(prometheus.GaugeValue, "rollcall_lbsync_target_failing_hosts",
			"Hosts in service that fail most of their requests, retried or not, or whose weight outlier detection has lowered.",
			func(t traffic.Stats) float64 { return float64(t.FailingHosts) }),

		byRoutes("rollcall_lbsync_target_routes", "Routes that the load balancer has.",
			func(r lbsync.RouteStats) float64 { return float64(r.Count) }),
		byRoutes("rollcall_lbsync_target_route_problems", "Routes that the load balancer does not run as the registry has them.",
			func(r lbsync.RouteStats) float64 { return float64(r.Problems) }),
		byRoutes("rollcall_lbsync_target_routes_applied", "0 while lbsync fails to read or apply routes.",
			func(r lbsync.RouteStats) float64 { return boolean(r.Applied) }),
		changeDelays(),
	}}}
}

// manyServices is up to how many services each has all its series. Of more, those by reason and verdict appear when they count something.
const manyServices = 100

type serviceStats struct {
	follow.ServiceStats
	withZeros bool // see manyServices
}

// byService returns a metric of each service. read emits only the values of the further labels.
func byService(kind prometheus.ValueType, name, help string, read func(serviceStats, emitter), labels ...string) row[lbsync.Stats] {
	return vector(kind, name, help, append([]string{"service"}, labels...), func(s lbsync.Stats, emit emitter) {
		for _, svc := range s.Services {
			read(serviceStats{svc, len(s.Services) <= manyServices}, emit.with(svc.Name))
		}
	})
}

// byTarget is the same for each target.
func byTarget(kind prometheus.ValueType, name, help string, read func(lbsync.TargetStats, emitter), labels ...string) row[lbsync.Stats] {
	return vector(kind, name, help, append([]string{"config", "kind"}, labels...), func(s lbsync.Stats, emit emitter) {
		for _, t := range s.Targets {
			read(t, emit.with(t.Config, t.Kind))
		}
	})
}

func byTraffic(kind prometheus.ValueType, name, help string, value func(traffic.Stats) float64) row[lbsync.Stats] {
	return byTarget(kind, name, help, func(t lbsync.TargetStats, emit emitter) {
		for service, counted := range t.Traffic {
			emit(value(counted), service)
		}
	}, "service")
}

func byRoutes(name, help string, value func(lbsync.RouteStats) float64) row[lbsync.Stats] {
	return byTarget(prometheus.GaugeValue, name, help, func(t lbsync.TargetStats, emit emitter) {
		if t.Routes != nil {
			emit(value(*t.Routes))
		}
	})
}

func changeDelays() row[lbsync.Stats] {
	desc := prometheus.NewDesc("rollcall_lbsync_change_seconds", "Time from seeing a change in the registry until a load balancer served it.", []string{"kind"}, nil)
	return row[lbsync.Stats]{desc, func(ch chan<- prometheus.Metric, s lbsync.Stats) {
		for kind, h := range s.Changes {
			ch <- prometheus.MustNewConstHistogram(desc, h.Count, h.Sum, h.Buckets, kind)
		}
	}}
}

// emitCounts emits a series for each key.
func emitCounts[K ~string, N int | uint64](emit emitter, counts map[K]N, withZeros bool) {
	for key, n := range counts {
		if withZeros || n > 0 {
			emit(float64(n), string(key))
		}
	}
}

// LbsyncReloads says what came of reading lbsync.yaml again.
type LbsyncReloads struct {
	// Success counts the reloads after which a new configuration is in use, Failure those that changed nothing.
	Success, Failure uint64
	// LastOK reports whether the latest one was a success; without any, whether all was right at the start.
	LastOK bool
}

// LbsyncConfig collects the figures of the configuration of an lbsync process.
type LbsyncConfig struct{ table[LbsyncReloads] }

// NewLbsyncReloadsCollector returns a collector that calls stats for each scrape.
func NewLbsyncReloadsCollector(stats func() LbsyncReloads) *LbsyncConfig {
	return &LbsyncConfig{table[LbsyncReloads]{stats: stats, rows: []row[LbsyncReloads]{
		vector(prometheus.CounterValue, "rollcall_lbsync_config_reloads_total", "Reloads of lbsync.yaml and the templates, by result.", []string{"result"},
			func(s LbsyncReloads, emit emitter) {
				emit(float64(s.Success), "success")
				emit(float64(s.Failure), "failure")
			}),
		gauge("rollcall_lbsync_config_last_reload_success", "1 if the latest load of lbsync.yaml and the templates succeeded.",
			func(s LbsyncReloads) float64 { return boolean(s.LastOK) }),
	}}}
}
