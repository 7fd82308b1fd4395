package httpapi

import (
	"net/http"
	"net/url"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/go-chi/chi/v5"
)

const (
	keysPath  = "/v2/keys"
	keysRoute = keysPath + "/*"

	backupPath     = "/v1/backup"
	fatesPath      = "/v1/fates"
	heartbeatsPath = "/v1/heartbeats"
	metricsPath    = "/metrics"
	pastPath       = "/v1/past"

	pagePath  = "/ui"
	pageRoute = pagePath + "/*"

	// pageEvents is a route of its own: its requests last as long as somebody looks at the page.
	pageEvents = pagePath + "/events"

	// watchRoute is what metrics call the requests that wait: their duration tells
	// of the data, not of the server.
	watchRoute = keysRoute + " (watch)"

	// otherRoute is what metrics call the requests that no route is for.
	otherRoute = "other"
)

// keysMethods are the methods of the keys API in the order of etcd's Allow header.
var keysMethods = []string{"HEAD", "GET", "PUT", "POST", "DELETE"}

// routes is the table of all routes but those of the keys API, for which see keysFirst.
func (a *api) routes() []Route {
	row := func(pattern string, h http.HandlerFunc, methods ...string) Route {
		return Route{pattern, a.instrument(pattern, allow(h, methods...))}
	}
	return []Route{
		row("/v2/machines", a.machines, "GET", "HEAD"),
		row("/v2/members", a.members, "GET", "HEAD"),
		row("/v2/members/*", a.members, "GET", "HEAD", "DELETE"),
		row("/v2/stats/self", a.statsSelf, "GET"),
		row("/v2/stats/store", a.statsStore, "GET"),
		row("/v2/stats/leader", a.statsLeader, "GET"),
		row(heartbeatsPath, a.heartbeats, "PUT"),
		row(backupPath, a.backup, "GET"),
		row(fatesPath, a.fates, "GET"),
		row(pastPath, a.past, "GET"),
		row(pastPath+"/*", a.past, "GET"),
		row("/version", a.version, "GET"),
		row("/health", a.health, "GET"),
		row("/livez", probe(a.opts.Live, nil), "GET", "HEAD"),
		row("/livez/{check}", probe(a.opts.Live, nil), "GET", "HEAD"),
		row("/readyz", probe(a.opts.Ready, a.opts.Warnings), "GET", "HEAD"),
		row("/readyz/{check}", probe(a.opts.Ready, nil), "GET", "HEAD"),
	}
}

// pageRoutes are those of the page. At / programs get what they always got: only a browser that shows a page asks for HTML.
func (a *api) pageRoutes(notFound http.Handler) []Route {
	if a.opts.Page == nil {
		return nil
	}
	page := a.instrument(pageRoute, a.opts.Page)
	root := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if wantsHTML(r) {
			w.Header().Set("Vary", "Accept")
			page.ServeHTTP(w, r)
			return
		}
		notFound.ServeHTTP(w, r)
	})
	return []Route{{"/", root}, {pagePath, page}, {pageRoute, page}, {pageEvents, a.instrument(pageEvents, a.opts.Page)}}
}

func wantsHTML(r *http.Request) bool { return strings.Contains(r.Header.Get("Accept"), "text/html") }

func isPagePath(p string) bool {
	return p == "/" || p == pagePath || strings.HasPrefix(p, pagePath+"/")
}

// keysHandler splits the keys API in two for the metrics: what answers at once and
// what waits. A request counts as waiting by its query, as clients send it: what
// comes in its body is not read yet.
func (a *api) keysHandler() http.Handler {
	now := a.instrument(keysRoute, allow(a.keys, keysMethods...))
	wait := a.instrument(watchRoute, allow(a.keys, keysMethods...))
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodGet && waits(r.URL.RawQuery) {
			wait.ServeHTTP(w, r)
			return
		}
		now.ServeHTTP(w, r)
	})
}

// IsAnsweredAtOnce tells whether a request is for heartbeats, or one of the keys API and surely no watch. It is false for a query with an
// escape, which might hide one.
func IsAnsweredAtOnce(r *http.Request) bool {
	return r.URL.Path == heartbeatsPath || strings.HasPrefix(r.URL.Path, keysPath+"/") && !strings.Contains(r.URL.RawQuery, "wait") && !strings.Contains(r.URL.RawQuery, "%")
}

// waits tells whether a query asks to wait.
func waits(query string) bool {
	for pair := range strings.SplitSeq(query, "&") {
		if value, ok := strings.CutPrefix(pair, "wait="); ok {
			b, err := strconv.ParseBool(value)
			return b && err == nil
		}
	}
	return false
}

// allow refuses other methods than the given.
func allow(h http.HandlerFunc, methods ...string) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if !slices.Contains(methods, r.Method) {
			methodNotAllowed(w, methods)
			return
		}
		h(w, r)
	}
}

func methodNotAllowed(w http.ResponseWriter, allowed []string) {
	w.Header().Set("Allow", strings.Join(allowed, ","))
	http.Error(w, "Method Not Allowed", http.StatusMethodNotAllowed)
}

// everyRequest answers OPTIONS, and has unclean paths served as the clean ones that they mean. etcd redirects those, and on
// a redirect most clients leave out the body, and with it the value. Only a path that climbs up by ".." is redirected: a
// proxy that permits one directory must see where it leads.
func everyRequest(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodOptions {
			w.WriteHeader(http.StatusOK)
			return
		}
		if r.URL.Path == "*" {
			http.Error(w, "Bad Request", http.StatusBadRequest)
			return
		}
		if clean := cleanPath(r.URL.Path); clean != r.URL.Path {
			to := url.URL{Path: clean, RawQuery: r.URL.RawQuery} // on this host, whatever the request names
			if slices.Contains(strings.Split(r.URL.Path, "/"), "..") {
				http.Redirect(w, r, to.String(), http.StatusMovedPermanently)
				return
			}
			r = r.WithContext(r.Context()) // a copy: a request is not changed
			r.URL = &to
		}
		next.ServeHTTP(w, r)
	})
}

// keysFirst takes the requests of the keys API ahead of the router: nearly all are
// its, and its prefix is all that there is to route.
func keysFirst(keys, router http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if rest, ok := strings.CutPrefix(r.URL.Path, keysPath); ok && (rest == "" || rest[0] == '/') {
			keys.ServeHTTP(w, r)
			return
		}
		router.ServeHTTP(w, r)
	})
}

// byPath has the router go by path alone: unescaped, and also for methods that it has
// never heard of.
func byPath(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		route := chi.RouteContext(r.Context())
		route.RouteMethod, route.RoutePath = http.MethodGet, r.URL.Path
		next.ServeHTTP(w, r)
	})
}

// cleanPath is path.Clean for a URL's path: a trailing slash stays.
func cleanPath(p string) string {
	if p == "" || p[0] != '/' {
		p = "/" + p
	}
	if !strings.Contains(p, "//") && !strings.Contains(p, "/.") {
		return p
	}
	clean := path.Clean(p)
	if strings.HasSuffix(p, "/") && clean != "/" {
		clean += "/"
	}
	return clean
}
