package lbsyncd

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/prometheus/client_golang/prometheus"

	"rollcall/internal/model/pool"
	"rollcall/internal/model/route"
	"rollcall/internal/security/tlsfiles"
	"rollcall/lbsync"
	"rollcall/lbsync/feed"
	"rollcall/metrics"
)

// State is a running lbsync, as its HTTP port needs it. It is safe for concurrent use.
type State interface {
	Stats() lbsync.Stats
	Status() lbsync.Status
	// Release releases the held hosts of a service and returns how many there were. It fails if there is no such
	// service.
	Release(service string) (int, error)
	// Pools returns the pools of all services, and whether all of them are known.
	Pools() (pools []pool.Pool, known bool)
}

// A routedState is a [State] with routes and settings for Traefik's feed.
type routedState interface {
	feed.Settings
	Routes() (routes route.Table, known bool)
}

// A loadingState is a [State] that knows whether its load balancers still lack their first hosts and routes.
type loadingState interface {
	IsLoading(ctx context.Context) bool
}

// ReleasePath is where hosts of a service are released.
const ReleasePath = "/v1/services/{name}/release"

// Handler serves /metrics, /livez, /readyz, /status, the feeds, and the release of held hosts.
func Handler(state State, version string, more ...prometheus.Collector) http.Handler {
	mux := http.NewServeMux()
	of := func(stats func() lbsync.Stats) http.Handler {
		return metrics.Handler(metrics.NewRegistry(version, append(slices.Clip(more), metrics.NewLbsyncCollector(stats))...))
	}
	mux.Handle("GET /metrics", tlsfiles.ByCertificate(of(state.Stats), of(withoutKeys(state.Stats))))
	mux.HandleFunc("GET /livez", func(w http.ResponseWriter, _ *http.Request) { fmt.Fprintln(w, "ok") })
	mux.HandleFunc("GET /readyz", func(w http.ResponseWriter, r *http.Request) { serveReadiness(w, r, state) })
	mux.HandleFunc("GET /status", func(w http.ResponseWriter, r *http.Request) { serveStatus(w, r, state.Status()) })
	mux.HandleFunc("POST "+ReleasePath, func(w http.ResponseWriter, r *http.Request) { serveRelease(w, r, state) })
	feeds := feed.Handler(state.Pools)
	if routed, is := state.(routedState); is {
		feeds = feed.HandlerWithSettings(state.Pools, routed.Routes, routed)
	}
	mux.Handle("/feeds/", feeds)
	mux.Handle(feed.PathDiscovery, feeds)
	return mux
}

func withoutKeys(stats func() lbsync.Stats) func() lbsync.Stats {
	return func() lbsync.Stats { return stats().WithoutKeys() }
}

// refuseClient answers a client without a valid certificate.
func refuseClient(w http.ResponseWriter, err error) {
	http.Error(w, err.Error(), http.StatusUnauthorized)
}

func serveReadiness(w http.ResponseWriter, r *http.Request, state State) {
	stats := state.Stats()
	lines, ready := readiness(stats)
	loading, knows := state.(loadingState)
	if ready && stats.Registry.Reachable && knows && loading.IsLoading(r.Context()) {
		lines += "[-]start failed: hosts and routes are not loaded yet\n"
		ready = false
	}
	if !ready {
		w.WriteHeader(http.StatusServiceUnavailable)
	}
	if !ready || r.URL.Query().Has("verbose") {
		fmt.Fprint(w, lines)
	}
	if ready {
		fmt.Fprintln(w, "ok")
	}
}

// serveStatus answers with the whole status, or with that of one service and its targets: ?service=NAME.
func serveStatus(w http.ResponseWriter, r *http.Request, status lbsync.Status) {
	if name := r.URL.Query().Get("service"); name != "" {
		status = statusOf(status, name)
		if len(status.Services) == 0 {
			http.Error(w, fmt.Sprintf("unknown service %q", name), http.StatusNotFound)
			return
		}
	}
	writeJSON(w, status)
}

// serveRelease releases the held hosts of a service. It refuses browsers, so that no web page can do this: browsers
// send Origin with every POST, other programs do not.
func serveRelease(w http.ResponseWriter, r *http.Request, state State) {
	if r.Header.Get("Origin") != "" || r.Header.Get("Sec-Fetch-Site") != "" {
		http.Error(w, "requests from browsers are not allowed", http.StatusForbidden)
		return
	}
	name := r.PathValue("name")
	n, err := state.Release(name)
	if err != nil {
		http.Error(w, fmt.Sprintf("release %q: %v", name, err), http.StatusNotFound)
		return
	}
	writeJSON(w, Released{Released: n})
}

// Released is the answer to a release.
type Released struct {
	Released int `json:"released"`
}

func writeJSON(w http.ResponseWriter, v any) {
	text, err := json.Marshal(v)
	if err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("Cache-Control", "no-store")
	_, _ = w.Write(append(text, '\n')) // If the client has gone, nothing is left to do.
}

// statusOf returns the part of a status that is about one service.
func statusOf(status lbsync.Status, service string) lbsync.Status {
	part := status
	part.Services, part.Targets = nil, nil
	for _, s := range status.Services {
		if s.Name == service {
			part.Services = append(part.Services, s)
		}
	}
	for _, t := range status.Targets {
		if slices.Contains(t.Services, service) {
			part.Targets = append(part.Targets, t)
		}
	}
	return part
}

// readiness returns a line for each balancer and the registry. lbsync is ready if all balancers are in sync, also while the registry does
// not answer: the balancers keep their hosts then. Without a balancer it is ready when the feeds answer.
func readiness(stats lbsync.Stats) (lines string, ready bool) {
	var out strings.Builder
	if ready = !stats.FeedsLoading; !ready {
		out.WriteString("[-]feeds failed: not loaded from the registry yet\n")
	}
	for _, t := range stats.Targets {
		switch {
		case t.InSync:
			fmt.Fprintf(&out, "[+]%s ok\n", t.Config)
		case t.LastSuccess.IsZero():
			fmt.Fprintf(&out, "[-]%s failed: not applied yet\n", t.Config)
		default:
			fmt.Fprintf(&out, "[-]%s failed: not in sync since %s\n", t.Config, t.LastSuccess.UTC().Format("15:04:05Z"))
		}
		ready = ready && t.InSync
	}
	if stats.Registry.Reachable {
		out.WriteString("[+]registry ok\n")
	} else {
		out.WriteString("[?]registry unreachable; the load balancers keep their current hosts\n")
	}
	return out.String(), ready
}
