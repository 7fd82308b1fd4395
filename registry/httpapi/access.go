package httpapi

import (
	"context"
	"encoding/json"
	"errors"
	"net"
	"net/http"
	"net/netip"
	"strings"
	"time"

	"rollcall/registry"
)

// Access finds out who makes a request. It is safe for concurrent use.
type Access interface {
	// Identify returns who makes a request. The error says why that is not known, without any secret.
	Identify(r *http.Request) (Caller, error)
	// Refused is told of each request that was refused, and why.
	Refused(r *http.Request, err error)
}

// Caller is who makes a request, with what it may do. Errors name the rule that is missing.
type Caller interface {
	// String names the caller in the audit log.
	String() string
	// MayRead is about a key, with all that is below it if recursive.
	MayRead(key registry.Key, recursive bool) error
	// MayWrite is about a change of an entry. A [*registry.Error] with [registry.CodeLimit] is the answer as it is.
	MayWrite(w Write) error
	// MayAdminister is about all changes that are not of keys.
	MayAdminister() error
}

// Write is a change that a caller asks for.
type Write struct {
	Key   registry.Key
	Value string
	// KeepsValue is for a removal and for a refresh.
	KeepsValue bool
	// OfDirectory is for a change that could reach what is below the key.
	OfDirectory bool
	// CreatesOnly is for a PUT that can only create a missing file, without a TTL.
	CreatesOnly bool
	// TTL is the lease that the key gets; 0 for none, and for a removal.
	TTL time.Duration
	// From is the address that the request comes from.
	From netip.Addr
}

// Change is a change that a client has made. Heartbeats are none.
type Change struct {
	Caller string // empty without Access
	From   string // address
	Action string // as in the answer, "forget" for a member, or "drain" for a machine
	Key    string // or the member's name, or the machine's instance id
	Value  string
	TTL    time.Duration // 0 for none
	Index  uint64        // of the change; 0 for a member
}

type callerKey struct{}

// CallerOf returns who makes a request that is not for the keys API. It is nil for a caller without a role, and without Access.
func CallerOf(r *http.Request) Caller {
	c, _ := r.Context().Value(callerKey{}).(Caller)
	return c
}

// restrict protects the routes beside the keys API. Probes, metrics and the nodes' URLs are for everybody; the others are for callers
// with a role, and what is no GET is for administrators.
func (a *api) restrict(next http.Handler) http.Handler {
	if a.opts.Access == nil {
		return next
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		isOpen := isProbe(r.URL.Path)
		if isOpen && r.URL.Path != metricsPath || isAnonymousSync(r) || isNodeDiscovery(r) {
			next.ServeHTTP(w, r) // A probe waits for no issuer.
			return
		}
		caller, err := a.opts.Access.Identify(r)
		if err == nil {
			err = mayRequest(caller, r)
		}
		switch {
		case err == nil:
			r = r.WithContext(context.WithValue(r.Context(), callerKey{}, caller))
		case !isOpen:
			a.refuseCaller(w, r, err)
			return
		}
		if isOpen || r.URL.Path == heartbeatsPath {
			next.ServeHTTP(w, r)
			return
		}
		a.serveWhilePermitted(w, r, next)
	})
}

// isAnonymousSync reports whether a request asks for the nodes without any credential, as go-etcd's SyncCluster always does. It would take
// the text of a refusal for the list of nodes.
func isAnonymousSync(r *http.Request) bool {
	return r.Method == http.MethodGet && (r.URL.Path == "/v2/members" || r.URL.Path == "/v2/machines") &&
		len(r.Header["Authorization"]) == 0 && (r.TLS == nil || len(r.TLS.PeerCertificates) == 0)
}

// isNodeDiscovery reports whether Prometheus asks for the nodes, and for nothing else. Alerts must not depend on a token that expires.
func isNodeDiscovery(r *http.Request) bool {
	return r.Method == http.MethodGet && r.URL.Path == "/v1/sd/prometheus" && r.URL.RawQuery == "role=node"
}

// serveWhilePermitted ends a response when its caller loses access. A stream is also checked before each write.
func (a *api) serveWhilePermitted(w http.ResponseWriter, r *http.Request, next http.Handler) {
	g := a.grants.begin(r, func(c Caller) error { return mayRequest(c, r) })
	defer a.grants.end(g)
	if r.URL.Path == backupPath || isPagePath(r.URL.Path) && strings.HasSuffix(r.URL.Path, "/events") {
		w = grantedWriter{w, g}
	}
	next.ServeHTTP(w, g.request)
}

// mayRequest returns why a caller may not make a request. What it sends to the page becomes a request of the keys API, which has its own
// rules, and so have heartbeats.
func mayRequest(caller Caller, r *http.Request) error {
	if r.URL.Path == heartbeatsPath {
		return nil
	}
	if r.Method != http.MethodGet && r.Method != http.MethodHead && !strings.HasPrefix(r.URL.Path, pagePath+"/") {
		return caller.MayAdminister()
	}
	return caller.MayRead(registry.Root, r.URL.Path == backupPath)
}

// identify returns who makes a request of the keys API, nil without Access.
func (a *api) identify(r *http.Request) (Caller, error) {
	if a.opts.Access == nil {
		return nil, nil //nolint:nilnil // nil may do everything
	}
	return a.opts.Access.Identify(r)
}

// permits returns why a caller may not do what a request of the keys API asks for.
func (a *api) permits(caller Caller, r *http.Request, key registry.Key, p params) error {
	if caller == nil {
		return nil
	}
	w := Write{Key: key, Value: p.value, KeepsValue: p.refresh, OfDirectory: p.dir || p.recursive, TTL: p.ttl, From: addressOf(r)}
	switch r.Method {
	case http.MethodPut:
		// An update without a value gives a directory another lease, which would end all that is below it.
		if p.value == "" && !w.OfDirectory {
			found, err := a.store.Get(key, registry.GetOptions{})
			w.OfDirectory = err == nil && found.IsDir()
		}
		w.CreatesOnly = p.exist == registry.MustNotExist && p.ttl == 0 && !p.refresh && !w.OfDirectory
	case http.MethodPost:
		w.Key = key.Child("00000000000000000000") // its name is not known yet
	case http.MethodDelete:
		w.KeepsValue = true
		w.TTL = 0
	default:
		return caller.MayRead(key, p.recursive && key != registry.Root) // See isFiltered.
	}
	return caller.MayWrite(w)
}

// A putRestricter is a caller that may make some PUTs only while the key is in a certain state.
type putRestricter interface {
	// RestrictPut returns the options with PrevValue and PrevIndex for that state. The error is [errors.ErrUnsupported] for any other PUT.
	RestrictPut(key registry.Key, o registry.PutOptions) (registry.PutOptions, error)
}

// restrictPut returns the parameters with which a refused request is allowed after all, or why it is not.
func restrictPut(caller Caller, r *http.Request, key registry.Key, p params, refusal error) (params, error) {
	restricter, ok := caller.(putRestricter)
	if !ok || r.Method != http.MethodPut {
		return p, refusal
	}
	o, err := restricter.RestrictPut(key, p.put(r))
	if errors.Is(err, errors.ErrUnsupported) {
		return p, refusal
	}
	p.prevValue = o.PrevValue
	p.prevIndex = o.PrevIndex
	return p, err
}

// mayList returns why a caller may not see a directory: its listing shows the values of the files in it. A recursive one has been asked
// for as a whole.
func mayList(caller Caller, l registry.Listing, recursive bool) error {
	if caller == nil || recursive {
		return nil
	}
	for _, e := range l.Entries {
		if e.IsDir() {
			continue
		}
		if err := caller.MayRead(e.Key, false); err != nil {
			return err
		}
	}
	return nil
}

// addressOf returns the address that a request comes from.
func addressOf(r *http.Request) netip.Addr {
	from, err := netip.ParseAddrPort(r.RemoteAddr)
	if err != nil {
		return netip.Addr{}
	}
	return from.Addr().Unmap().WithZone("")
}

// refuseCaller answers a caller that may not do what it asks for.
func (a *api) refuseCaller(w http.ResponseWriter, r *http.Request, err error) {
	a.opts.Access.Refused(r, err)
	if limit := limitIn(err); limit != nil {
		limit.Index = a.store.Index()
		a.writeError(w, limit)
		return
	}
	w.Header().Set("WWW-Authenticate", `Basic realm="rollcall"`)
	if r.TLS != nil && len(r.TLS.PeerCertificates) > 0 {
		w.Header().Set("Connection", "close") // The client's next certificate comes with another connection.
	}
	if login, ok := a.opts.Page.(LoginPage); ok && isPagePath(r.URL.Path) && wantsHTML(r) {
		w.Header().Add("Vary", "Accept")
		login.ServeUnauthorized(w, r, err)
		return
	}
	Unauthorized(w, err, a.store.Index())
}

// limitIn returns the refusal of a caller if it is for a limit, and otherwise nil.
func limitIn(err error) *registry.Error {
	if limit, isV2 := errors.AsType[*registry.Error](err); isV2 && limit.Code == registry.CodeLimit {
		return limit
	}
	return nil
}

// LoginPage is an optional interface of [Options.Page]. Without it, browsers get the same JSON error as other clients.
type LoginPage interface {
	// ServeUnauthorized answers a browser that asks for the page without valid credentials. It must send status 401; WWW-Authenticate is set.
	ServeUnauthorized(w http.ResponseWriter, r *http.Request, cause error)
}

// Unauthorized answers like etcd to a client without permission.
func Unauthorized(w http.ResponseWriter, err error, index uint64) {
	body, _ := json.Marshal(map[string]any{ //nolint:errchkjson // strings and numbers
		"errorCode": 110, "message": "The request requires user authentication", "cause": err.Error(), "index": index,
	})
	w.Header()["Content-Type"] = jsonType
	w.WriteHeader(http.StatusUnauthorized)
	w.Write(append(body, '\n')) //nolint:errcheck // the client is gone then
}

// audit reports the outcome of a write, unless it failed or is a heartbeat.
func (a *api) audit(r *http.Request, caller Caller, e *registry.Event, err error) {
	if a.opts.Audit == nil || err != nil || isHeartbeat(e) {
		return
	}
	a.report(r, caller, Change{Action: e.Action.String(), Key: string(e.Node.Key), Value: e.Node.Value, TTL: e.Node.TTL(), Index: e.Index()})
}

// isHeartbeat tells whether a write has only moved the end of a lease.
func isHeartbeat(e *registry.Event) bool {
	return e.Prev != nil && e.Node.HasLease() && e.Prev.HasLease() && e.Node.TTL() == e.Prev.TTL() && e.Node.Value == e.Prev.Value
}

func (a *api) report(r *http.Request, caller Caller, c Change) {
	if a.opts.Audit == nil {
		return
	}
	if caller != nil {
		c.Caller = caller.String()
	}
	if host, _, err := net.SplitHostPort(r.RemoteAddr); err == nil {
		c.From = host
	}
	a.opts.Audit(c)
}
