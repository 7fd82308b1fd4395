package httpapi

import (
	"cmp"
	"fmt"
	"hash/fnv"
	"net/http"
	"net/netip"
	"slices"
	"time"

	"github.com/go-chi/chi/v5"

	"rollcall/registry"
)

// DefaultMaxBody is the default of [Options.MaxBody], in bytes.
const DefaultMaxBody = 1 << 20

// Options configure the handler. The zero value serves a nameless node.
type Options struct {
	// Name is the node's name, as in /v2/members.
	Name string
	// Cluster is the cluster's name; its hash is the X-Etcd-Cluster-Id.
	Cluster string
	// ClientURLs are where clients reach this node. Clients that ask /v2/machines
	// or /v2/members go on with these, so they must be reachable for them.
	ClientURLs []string
	// SharedURLs lead to any one of the nodes. A client that comes by one of them gets it in place of all ClientURLs.
	SharedURLs []string
	// PeerURLs are where other nodes reach this node.
	PeerURLs []string
	// Members returns the other nodes in the order in which /v2/members shows them after this one: first those that
	// are alive, then those that are missing, which /v2/machines leaves out. Nil if there are none.
	Members func() []Member
	// Forget removes a node that is missing from the list. It reports false if it is alive. It may be nil
	// if Members is.
	Forget func(name string) bool
	// Version is the program's version, as in /version.
	Version string
	// MaxBody is the largest request body in bytes, 0 means [DefaultMaxBody].
	// A larger one is answered with status 413.
	MaxBody int64
	// Origins are the web pages that may use the API; nil permits none.
	Origins *Origins
	// ClientLimits limits the rates, watches and connections of clients. Nil has no limits.
	ClientLimits *ClientLimits
	// Guard is the former name of ClientLimits.
	//
	// Deprecated: use ClientLimits.
	Guard *ClientLimits
	// Access decides who may do what. Nil permits everything.
	Access Access
	// Audit gets each change that a client makes, once it is done. It must be quick. Nil reports none.
	Audit func(Change)
	// Warn returns what is suspicious about an entry that a client has written, in ASCII; mostly nothing. It is not asked about heartbeats.
	// Nil warns of nothing.
	Warn func(entry *registry.Node, from netip.Addr) string
	// Quiet is called for each entry of a joined host's heartbeat. It reports whether nobody has a question for the entry's agent, and the
	// request's connection will be closed when somebody has. The response says so, and the agent then needs no watch. It may be nil.
	Quiet func(r *http.Request, entry registry.Key) bool
	// Refuse returns why requests for keys cannot be answered yet, nil when they can. A node that
	// has not synced refuses them, because half a directory is worse than none. It is called for
	// each request. Nil refuses none.
	Refuse func() error
	// Live and Ready are the checks behind /livez and /readyz.
	Live, Ready []Check
	// Warnings returns the faults that leave the node ready, one line each. /readyz shows them with its checks. It may be nil.
	Warnings func() []string
	// Page is what browsers get at / and below /ui. Nil is none.
	Page http.Handler
	// Extra are further routes, such as /metrics; they are not instrumented.
	Extra []Route
	// Instrument wraps the handler of each route, for metrics; nil does nothing.
	Instrument func(route string, next http.Handler) http.Handler

	watchWriteTimeout time.Duration // tests shorten it
}

// Member is another node of the cluster.
type Member struct {
	Name       string
	ClientURLs []string
	PeerURLs   []string
	// MissingSince is when the node was found dead, zero if it is alive.
	MissingSince time.Time
}

// Route is a handler and where it is served, in the router's pattern syntax.
type Route struct {
	Pattern string
	Handler http.Handler
}

// api holds what all handlers need. It is immutable.
type api struct {
	store     *registry.Store
	opts      Options
	grants    *grants
	id        string    // the node's id: a hash of its name
	clusterID []string  // as a header value
	started   time.Time // when the handler was made
}

// New returns the handler of a node's client port.
func New(store *registry.Store, o Options) http.Handler {
	o.ClientLimits = cmp.Or(o.ClientLimits, o.Guard)
	if o.MaxBody <= 0 {
		o.MaxBody = DefaultMaxBody
	}
	o.watchWriteTimeout = cmp.Or(o.watchWriteTimeout, watchWriteTimeout)
	a := &api{
		store:     store,
		opts:      o,
		grants:    &grants{access: o.Access, open: map[*grant]bool{}},
		id:        hashID("node " + o.Name),
		clusterID: []string{hashID("cluster " + o.Cluster)},
		started:   time.Now(),
	}
	router := chi.NewRouter()
	router.Use(byPath)
	notFound := a.instrument(otherRoute, http.NotFoundHandler())
	router.NotFound(notFound.ServeHTTP)
	for _, route := range slices.Concat(a.routes(), a.pageRoutes(notFound), o.Extra) {
		router.Handle(route.Pattern, route.Handler)
	}
	return a.probesFirst(o.Origins.protect(everyRequest(keysFirst(a.keysHandler(), a.restrict(router)))))
}

// instrument wraps a handler for the metrics under a name for its route.
func (a *api) instrument(route string, h http.Handler) http.Handler {
	if a.opts.Instrument == nil {
		return h
	}
	return a.opts.Instrument(route, h)
}

// hashID makes a name into the 16 hexadecimal digits that etcd uses for ids.
func hashID(name string) string {
	h := fnv.New64a()
	h.Write([]byte(name))
	return fmt.Sprintf("%016x", h.Sum64())
}
