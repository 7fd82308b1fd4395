package metrics

import (
	"net/http"
	"strconv"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"rollcall/registry"
)

// Etcd counts under the names that etcd 3.4 has for its v2 store, so that dashboards made for etcd keep working. Its Wrap
// fits httpapi.Options.Instrument.
type Etcd struct {
	table[registry.Stats]

	reads, received, failed *prometheus.CounterVec
	successful              *prometheus.HistogramVec
}

// NewEtcd returns an Etcd that calls stats for each scrape and has yet to be registered.
func NewEtcd(stats func() registry.Stats) *Etcd {
	e := &Etcd{
		reads: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "etcd_debugging_store_reads_total",
			Help: "Total number of reads action by (get/getRecursive), local to this member.",
		}, []string{"action"}),
		received: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "etcd_http_received_total",
			Help: "Counter of requests received into the system (successfully parsed and authd).",
		}, []string{"method"}),
		failed: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "etcd_http_failed_total",
			Help: "Counter of handle failures of requests (non-watches), by method (GET/PUT etc.) and code (400, 500 etc.).",
		}, []string{"method", "code"}),
		successful: prometheus.NewHistogramVec(prometheus.HistogramOpts{
			Name:    "etcd_http_successful_duration_seconds",
			Help:    "Bucketed histogram of processing time (s) of successfully handled requests (non-watches), by method (GET/PUT etc.).",
			Buckets: prometheus.ExponentialBuckets(0.0005, 2, 13),
		}, []string{"method"}),
	}
	e.table = table[registry.Stats]{stats: stats, live: []prometheus.Collector{e.reads, e.received, e.failed, e.successful}, rows: []row[registry.Stats]{
		vector(prometheus.CounterValue, "etcd_debugging_store_writes_total",
			"Total number of writes (e.g. set/compareAndDelete) seen by this member.", []string{"action"}, etcdWrites),
		counter("etcd_debugging_store_expires_total", "Total number of expired keys.",
			func(s registry.Stats) uint64 { return s.Expirations }),
		counter("etcd_debugging_store_watch_requests_total", "Total number of incoming watch requests (new or reestablished).",
			func(s registry.Stats) uint64 { return s.Watches }),
		gauge("etcd_debugging_store_watchers", "Count of currently active watchers.",
			func(s registry.Stats) float64 { return float64(s.Watchers) }),
	}}
	for _, action := range []string{"get", "getRecursive"} {
		e.reads.WithLabelValues(action)
	}
	for _, method := range []string{http.MethodGet, http.MethodPut, http.MethodPost, http.MethodDelete} {
		e.received.WithLabelValues(method)
		e.successful.WithLabelValues(method)
	}
	return e
}

// etcdWrites counts a write whether it succeeds or not, as etcd does.
func etcdWrites(s registry.Stats, emit emitter) {
	for action, n := range s.Operations {
		if a := registry.Action(action); a != registry.Get && a != registry.Expire {
			emit(float64(n.Success+n.Fail), a.String())
		}
	}
}

// Wrap counts the requests of the keys route and leaves the others alone. Watches have a route of their own.
func (e *Etcd) Wrap(route string, next http.Handler) http.Handler {
	if route != "/v2/keys/*" {
		return next
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		start := time.Now()
		sw := &statusWriter{ResponseWriter: w, code: http.StatusOK}
		next.ServeHTTP(sw, r)
		e.count(r, sw.code, time.Since(start))
	})
}

// count leaves out what etcd does not count as received: requests that cannot be read, are none on keys, or have no right.
func (e *Etcd) count(r *http.Request, code int, took time.Duration) {
	method := methodLabel(r.Method)
	if r.Method == http.MethodGet && r.URL.Query().Get("quorum") == "true" {
		method = "QGET" // etcd's name for a read with a quorum.
	}
	switch code {
	case http.StatusBadRequest, http.StatusUnauthorized, http.StatusMethodNotAllowed, http.StatusRequestEntityTooLarge, http.StatusTooManyRequests:
		return
	}
	e.received.WithLabelValues(method).Inc()
	if r.Method == http.MethodGet {
		e.reads.WithLabelValues(readAction(r)).Inc()
	}
	if code >= http.StatusBadRequest {
		e.failed.WithLabelValues(method, strconv.Itoa(code)).Inc()
		return
	}
	e.successful.WithLabelValues(method).Observe(took.Seconds())
}

func readAction(r *http.Request) string {
	if r.URL.Query().Get("recursive") == "true" {
		return "getRecursive"
	}
	return "get"
}
