package httpapi

import (
	"net/http"
	"strconv"
	"strings"
	"time"

	"rollcall/registry"
)

// heartbeats renews many leased entries at once. Its form has their keys and values, and the ttl that all have:
//
//	ttl=15&/frontends/fe1=10.0.1.1&/frontends/fe2=10.0.1.2
//
// It changes no entry that a PUT with the same value and ttl would change. The answer names those, so that the client can send these PUTs:
//
//	{"renewed":1,"others":["/frontends/fe2"]}
func (a *api) heartbeats(w http.ResponseWriter, r *http.Request) {
	if a.refuses(w) {
		return
	}
	all, ttl, err := a.parseHeartbeats(w, r)
	if err != nil {
		a.writeError(w, err)
		return
	}
	if caller := CallerOf(r); caller != nil {
		from := addressOf(r)
		for _, h := range all {
			err := caller.MayWrite(Write{Key: h.Key, Value: h.Value, TTL: ttl, From: from})
			if err != nil && limitIn(err) == nil { // A renewal adds nothing. A limit is for the PUT that follows.
				a.refuseCaller(w, r, err)
				return
			}
		}
	}
	others := a.store.Renew(all, ttl, clientOf(r).As16())
	var asked []registry.Key
	if prefersMinimal(r) {
		asked = a.markQuiet(w, r, all)
	}
	buf := buffers.Get().(*[]byte)
	defer putBuffer(buf)
	*buf = appendRenewed((*buf)[:0], len(all)-len(others), others, asked)
	a.write(w, http.StatusOK, a.store.Index(), *buf)
}

// quietHeader says of a heartbeat's entries what [Options.Quiet] does.
const quietHeader = "X-Rollcall-Quiet"

var quietValue = []string{"1"}

// isQuiet is false at the limit on connections. There, each agent that reconnects would evict the next, and so wake it.
func (a *api) isQuiet(r *http.Request, entry registry.Key) bool {
	return a.opts.Quiet != nil && !a.opts.ClientLimits.isFull() && a.opts.Quiet(r, entry)
}

// markQuiet sets the header if some entries are quiet, and then returns the exceptions.
func (a *api) markQuiet(w http.ResponseWriter, r *http.Request, all []registry.Heartbeat) (asked []registry.Key) {
	for _, h := range all {
		if !a.isQuiet(r, h.Key) {
			asked = append(asked, h.Key)
		}
	}
	if len(asked) == len(all) {
		return nil
	}
	w.Header()[quietHeader] = quietValue
	return asked
}

// parseHeartbeats reads the form.
func (a *api) parseHeartbeats(w http.ResponseWriter, r *http.Request) (all []registry.Heartbeat, ttl time.Duration, err error) {
	var notKey *registry.Error
	f := form{other: func(name, value string) {
		key, err := registry.ParseKey(name)
		if err != nil || !strings.HasPrefix(name, "/") {
			notKey = &registry.Error{Code: registry.CodeInvalidField, Cause: strconv.Quote(name) + " is neither a key nor ttl"}
		}
		all = append(all, registry.Heartbeat{Key: key, Value: value})
	}}
	if err := f.read(w, r, a.opts.MaxBody); err != nil {
		return nil, 0, err
	}
	p, bad := f.check(r.Method)
	switch {
	case bad != nil:
		return nil, 0, bad
	case notKey != nil:
		return nil, 0, notKey
	case p.ttl <= 0:
		return nil, 0, &registry.Error{Code: registry.CodeTTLNaN, Cause: "ttl= is missing"}
	}
	return all, p.ttl, nil
}

func appendRenewed(b []byte, renewed int, others, asked []registry.Key) []byte {
	b = strconv.AppendInt(append(b, `{"renewed":`...), int64(renewed), 10)
	b = appendKeys(append(b, `,"others":`...), others)
	if len(asked) > 0 {
		b = appendKeys(append(b, `,"asked":`...), asked)
	}
	return append(b, "}\n"...)
}

func appendKeys(b []byte, keys []registry.Key) []byte {
	b = append(b, '[')
	for i, key := range keys {
		if i > 0 {
			b = append(b, ',')
		}
		b = appendString(b, string(key))
	}
	return append(b, ']')
}
