package feed

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"slices"
	"time"

	"rollcall/internal/model/pool"
	"rollcall/internal/model/route"
	"rollcall/internal/model/setting"
)

// Where the feeds are. PathPrometheus has all services; a service's name may follow after a slash.
const (
	PathTraefik    = "/feeds/traefik.json"
	PathEnvoy      = "/feeds/eds.json"
	PathPrometheus = "/feeds/prometheus"
	PathDiscovery  = "/v3/discovery:endpoints"
)

const (
	// maxRequest is far above what Envoy says about itself in a request.
	maxRequest = 1 << 20
	// unknownYet is the answer while a pool is not known: half a list would take servers out.
	unknownYet = "not all pools are loaded yet: no response from the registry since lbsync started; retry later"
	// noRoutesYet is the same for routes.
	noRoutesYet = "the routes are not loaded yet: no response from the registry since lbsync started; retry later"
)

// Handler serves all feeds. pools returns the pools of all services and whether all of them are known; it is called for
// each request, from any goroutine, and what it returns is only read.
//
// GET and HEAD carry an ETag and understand If-None-Match. While a pool is not known everything is 503.
func Handler(pools func() (all []pool.Pool, known bool)) http.Handler {
	return HandlerWithRoutes(pools, func() (route.Table, bool) { return nil, true })
}

// HandlerWithRoutes is [Handler] with a router in Traefik's feed for each route. That feed is 503 while the routes are not known, too.
func HandlerWithRoutes(pools func() (all []pool.Pool, known bool), routes func() (all route.Table, known bool)) http.Handler {
	return HandlerWithSettings(pools, routes, noSettings{})
}

// Settings gives the feeds the settings of services, and records who polls them.
type Settings interface {
	// TraefikSettings is called for each poll of Traefik, after the pools. It returns the values by service.
	TraefikSettings() map[string]setting.Values
	// NoteEnvoy is called for each poll of Envoy, whose feed has no settings.
	NoteEnvoy()
}

type noSettings struct{}

func (noSettings) TraefikSettings() map[string]setting.Values { return nil }
func (noSettings) NoteEnvoy()                                 {}

// HandlerWithSettings is [HandlerWithRoutes] with the settings of services in Traefik's feed.
func HandlerWithSettings(pools func() ([]pool.Pool, bool), routes func() (route.Table, bool), settings Settings) http.Handler {
	mux := http.NewServeMux()
	get := func(path string, feed func([]pool.Pool) []byte) {
		mux.HandleFunc("GET "+path, whenKnown(pools, func(w http.ResponseWriter, r *http.Request, all []pool.Pool) {
			if name := r.PathValue("service"); name != "" {
				if all = named(all, name); len(all) == 0 {
					http.Error(w, fmt.Sprintf("unknown service %q", name), http.StatusNotFound)
					return
				}
			}
			Serve(w, r, feed(all))
		}))
	}
	mux.HandleFunc("GET "+PathTraefik, func(w http.ResponseWriter, r *http.Request) {
		table, known := routes() // Before the pools: a service is there earlier than a route to it.
		whenKnown(pools, func(w http.ResponseWriter, r *http.Request, all []pool.Pool) {
			if !known {
				retryLater(w, noRoutesYet)
				return
			}
			Serve(w, r, traefikFeed(all, table, settings.TraefikSettings()))
		})(w, r)
	})
	get(PathEnvoy, Envoy)
	get(PathPrometheus, Prometheus)
	get(PathPrometheus+"/{service}", Prometheus)
	mux.HandleFunc("POST "+PathDiscovery, func(w http.ResponseWriter, r *http.Request) {
		settings.NoteEnvoy()
		whenKnown(pools, discover)(w, r)
	})
	return mux
}

// whenKnown calls next with the pools once all are known.
func whenKnown(
	pools func() ([]pool.Pool, bool), next func(http.ResponseWriter, *http.Request, []pool.Pool),
) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		all, known := pools()
		if !known {
			retryLater(w, unknownYet)
			return
		}
		next(w, r, all)
	}
}

func retryLater(w http.ResponseWriter, why string) {
	w.Header().Set("Retry-After", "1")
	http.Error(w, why, http.StatusServiceUnavailable)
}

// Serve answers a GET or HEAD with a feed.
func Serve(w http.ResponseWriter, r *http.Request, text []byte) {
	h := w.Header()
	h.Set("Content-Type", "application/json")
	h.Set("Cache-Control", "no-cache")
	h.Set("Etag", `"`+hash(text)+`"`)
	r.Header.Del("Range") // A part of a list is what nobody should get.
	http.ServeContent(w, r, "", time.Time{}, bytes.NewReader(text))
}

// discoveryRequest is what of Envoy's DiscoveryRequest counts here. Envoy writes the names of the protocol buffers; the
// camel case that other programs write would otherwise ask for all.
type discoveryRequest struct {
	VersionInfo   string   `json:"version_info"`
	ResourceNames []string `json:"resource_names"`
	CamelNames    []string `json:"resourceNames"`
	TypeURL       string   `json:"type_url"`
}

// discover answers Envoy's poll: with the clusters that it names, or all when it names none. A name that no service has is
// left out, which Envoy takes as "nothing new". 304 answers a poll that has the latest version; Envoy's
// source/common/http/rest_api_fetcher.cc takes that for a success without a change.
func discover(w http.ResponseWriter, r *http.Request, all []pool.Pool) {
	var ask discoveryRequest
	body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, maxRequest))
	if err == nil {
		err = json.Unmarshal(body, &ask)
	}
	switch {
	case err != nil:
		http.Error(w, "invalid DiscoveryRequest: "+err.Error(), http.StatusBadRequest)
		return
	case ask.TypeURL != "" && ask.TypeURL != EndpointType:
		http.Error(w, "unsupported resource type; only endpoints are served: "+EndpointType, http.StatusBadRequest)
		return
	}
	if names := slices.Concat(ask.ResourceNames, ask.CamelNames); len(names) > 0 {
		all = named(all, names...)
	}
	response := envoyResponse(all)
	if response.VersionInfo == ask.VersionInfo {
		w.WriteHeader(http.StatusNotModified)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	_, _ = w.Write(encode(response)) // A poller that has gone asks again.
}

// named returns the pools of the given names.
func named(pools []pool.Pool, names ...string) []pool.Pool {
	isWanted := map[string]bool{}
	for _, name := range names {
		isWanted[name] = true
	}
	var out []pool.Pool
	for _, p := range pools {
		if isWanted[p.Name] {
			out = append(out, p)
		}
	}
	return out
}
