package httpapi

import (
	"bytes"
	"net/http"
	"strconv"
	"strings"
	"time"

	"rollcall/registry"
)

// Header values that all requests share.
var (
	jsonType = []string{"application/json"}
	raftTerm = []string{"1"} // there is no raft; clients only want a number
)

// keys serves the keys API.
func (a *api) keys(w http.ResponseWriter, r *http.Request) {
	if a.refuses(w) {
		return
	}
	if r.Method == http.MethodPost && r.URL.Query().Get("_method") == http.MethodPut { // busybox's wget cannot send a PUT.
		r = r.WithContext(r.Context()) // a copy: a request is not changed
		r.Method = http.MethodPut
	}
	overRate := a.opts.ClientLimits.exceedsRate(r)
	if overRate && r.Method != http.MethodPut && r.Method != http.MethodDelete {
		a.writeRefusal(w, a.opts.ClientLimits.refuseRate(r))
		return
	}
	caller, err := a.identify(r)
	if err != nil {
		a.refuseCaller(w, r, err)
		return
	}
	p, key, err := a.parse(w, r)
	if err != nil {
		a.writeError(w, err)
		return
	}
	err = a.permits(caller, r, key, p)
	if err != nil {
		p, err = restrictPut(caller, r, key, p, err)
	}
	if err != nil {
		a.refuseCaller(w, r, err)
		return
	}
	if a.isAbandoned(r, key, p) {
		a.writeError(w, &registry.Error{Code: registry.CodeNotReady, Cause: abandonedCause, Index: a.store.Index()})
		return
	}
	switch r.Method {
	case http.MethodPut:
		if overRate && !a.store.Repeats(key, p.put(r)) {
			a.writeRefusal(w, a.opts.ClientLimits.refuseRate(r))
			return
		}
		e, err := a.store.Put(key, p.put(r))
		a.audit(r, caller, e, err)
		if err == nil && prefersMinimal(r) && a.isQuiet(r, key) {
			w.Header()[quietHeader] = quietValue
		}
		a.writeEvent(w, r, e, err, p.noValueOnSuccess)
	case http.MethodPost:
		e, err := a.store.CreateInOrder(key, p.put(r))
		a.audit(r, caller, e, err)
		a.writeEvent(w, r, e, err, p.noValueOnSuccess)
	case http.MethodDelete:
		e, err := a.store.Delete(key, registry.DeleteOptions{
			Dir: p.dir, Recursive: p.recursive, PrevValue: p.prevValue, PrevIndex: p.prevIndex,
		})
		a.audit(r, caller, e, err)
		a.writeEvent(w, r, e, err, false)
	default:
		if p.wait && !p.quorum { // etcd, too, does not wait when asked for a quorum
			a.watch(w, r, caller, key, p)
			return
		}
		a.get(w, r, caller, key, p)
	}
}

// refuses answers a request, and returns true, if the node is not ready for any.
func (a *api) refuses(w http.ResponseWriter) bool {
	if a.opts.Refuse == nil {
		return false
	}
	err := a.opts.Refuse()
	if err != nil {
		a.writeError(w, &registry.Error{Code: registry.CodeNotReady, Cause: err.Error(), Index: a.store.Index()})
	}
	return err != nil
}

// parse reads a request's parameters and its key.
func (a *api) parse(w http.ResponseWriter, r *http.Request) (params, registry.Key, error) {
	var f form
	if err := f.read(w, r, a.opts.MaxBody); err != nil {
		return params{}, "", err
	}
	p, bad := f.check(r.Method)
	if bad != nil {
		return params{}, "", bad
	}
	path := r.URL.Path[len(keysPath):]
	if n := len(path); n > 1 && path[n-1] == '/' {
		path = path[:n-1]
	}
	key, err := registry.ParseKey(path)
	if err != nil {
		return params{}, "", &registry.Error{Code: registry.CodeInvalidField, Cause: err.Error()}
	}
	return p, key, nil
}

// put returns the parameters of a write.
func (p params) put(r *http.Request) registry.PutOptions {
	return registry.PutOptions{
		Value: p.value, TTL: p.ttl, Dir: p.dir, Refresh: p.refresh,
		Exist: p.exist, PrevValue: p.prevValue, PrevIndex: p.prevIndex, Client: clientOf(r).As16(),
	}
}

func (a *api) get(w http.ResponseWriter, req *http.Request, caller Caller, key registry.Key, p params) {
	r, err := a.store.Get(key, registry.GetOptions{Recursive: p.recursive})
	if err != nil {
		a.writeError(w, err)
		return
	}
	if isFiltered(caller, key) {
		r = omitSecrets(w.Header(), caller, r, p.recursive)
	}
	if err := mayList(caller, r.Listing, p.recursive); err != nil {
		a.refuseCaller(w, req, err)
		return
	}
	now := time.Now()
	if asksForLease(req) {
		describeLease(w.Header(), r.Node, now)
	}
	versions := a.versionsFor(req)
	if r.Rendering == nil {
		buf := buffers.Get().(*[]byte)
		defer putBuffer(buf)
		*buf = appendGet((*buf)[:0], r.Listing, now, versions)
		a.writeRead(w, r.Index, *buf)
		return
	}
	rendering := r.Rendering
	if versions != nil {
		rendering = rendering.Variant()
	}
	a.writeRead(w, r.Index, rendering.Get(now, func() ([]byte, time.Time) {
		size := sizeOf(r.Listing, versions != nil)
		return a.opts.ClientLimits.encode(size, func() []byte {
			return appendGet(make([]byte, 0, size), r.Listing, now, versions)
		}), nextTick(r.Listing, now)
	}))
}

// writeRead answers a read, unless there is no room for what it says, or was none to encode it.
func (a *api) writeRead(w http.ResponseWriter, index uint64, body []byte) {
	if body == nil || !a.opts.ClientLimits.beginAnswer(body) {
		a.writeRefusal(w, a.opts.ClientLimits.noRoom())
		return
	}
	defer a.opts.ClientLimits.endAnswer(body)
	a.write(w, http.StatusOK, index, body)
}

// writeEvent answers a write. The write is done, so where there is no room for large nodes the
// answer goes without them.
func (a *api) writeEvent(w http.ResponseWriter, r *http.Request, e *registry.Event, err error, withoutNodes bool) {
	if err != nil {
		a.writeError(w, err)
		return
	}
	if isHeartbeat(e) && prefersMinimal(r) {
		w.Header()["Content-Type"] = jsonType
		w.Write(encodeAction(e)) //nolint:errcheck // the client is gone then
		return
	}
	code := http.StatusOK
	if e.Action == registry.Create || e.Action == registry.Set && e.Prev == nil {
		code = http.StatusCreated
	}
	buf := buffers.Get().(*[]byte)
	defer putBuffer(buf)
	warning := a.warn(w, r, e)
	if !withoutNodes {
		*buf = appendEvent((*buf)[:0], e)
		if warning != "" && strings.HasPrefix(r.UserAgent(), "curl/") { // It shows no headers. Libraries may refuse a field that etcd has not.
			*buf = append(appendString(append(bytes.TrimSuffix(*buf, []byte("}\n")), `,"warning":`...), warning), "}\n"...)
		}
		if a.opts.ClientLimits.beginAnswer(*buf) {
			defer a.opts.ClientLimits.endAnswer(*buf)
			a.write(w, code, e.Index(), *buf)
			return
		}
	}
	a.write(w, code, e.Index(), encodeAction(e))
}

// prefersMinimal reports whether a request asks for a short response, as in RFC 7240. The heartbeats of joined hosts do.
func prefersMinimal(r *http.Request) bool { return r.Header.Get("Prefer") == "return=minimal" }

// encodeAction encodes an event without its nodes.
func encodeAction(e *registry.Event) []byte {
	return []byte(`{"action":"` + e.Action.String() + "\"}\n")
}

// warn puts what is suspicious about a write into a header, and returns it.
func (a *api) warn(w http.ResponseWriter, r *http.Request, e *registry.Event) string {
	if a.opts.Warn == nil || isHeartbeat(e) || r.Method == http.MethodDelete || e.Node.IsDir() {
		return ""
	}
	warning := a.opts.Warn(e.Node, addressOf(r))
	if warning != "" {
		w.Header().Set("X-Rollcall-Warning", warning)
	}
	return warning
}

// chunked is the length from which net/http no longer finds out the length of a body
// by itself.
const chunked = 2048

// write answers with an encoded body.
func (a *api) write(w http.ResponseWriter, code int, index uint64, body []byte) {
	h := a.header(w, index)
	if len(body) >= chunked { // else left out here: a ninth header makes the map grow
		h["Content-Length"] = []string{strconv.Itoa(len(body))}
	}
	w.WriteHeader(code)
	w.Write(body) //nolint:errcheck // the client is gone then
}

// header sets the headers of a successful answer.
func (a *api) header(w http.ResponseWriter, index uint64) http.Header {
	h := w.Header()
	value := []string{strconv.FormatUint(index, 10)}
	h["Content-Type"] = jsonType
	h["X-Etcd-Cluster-Id"] = a.clusterID
	h["X-Etcd-Index"] = value
	h["X-Raft-Index"] = value
	h["X-Raft-Term"] = raftTerm
	return h
}

// asksForLease reads the parameter lease=true. It is not a field of the form, because writes do not know it.
func asksForLease(r *http.Request) bool {
	return strings.Contains(r.URL.RawQuery, "lease") && r.URL.Query().Get("lease") == "true"
}

// describeLease sets the headers about an entry's lease. Only a node that times the lease knows its age: at any other, the whole TTL is left.
func describeLease(h http.Header, n *registry.Node, now time.Time) {
	if !n.HasLease() {
		return
	}
	h.Set("X-Rollcall-Lease-Ttl", strconv.FormatFloat(n.TTL().Seconds(), 'f', -1, 64))
	if age := n.TTL() - n.Expiration(now).Sub(now); age > 0 {
		h.Set("X-Rollcall-Lease-Age", strconv.FormatFloat(age.Seconds(), 'f', 6, 64))
	}
}
