package httpapi

import (
	"net/http"
	"time"

	"rollcall/registry"
)

// staleAfter is the age from which a request counts as abandoned if its client has closed the connection. A closed connection alone
// proves nothing: nc and BusyBox's wget close their direction right after the request, and wait for the response.
const staleAfter = 500 * time.Millisecond

const abandonedCause = "the write was not applied, because the client had closed its connection or one direction of it"

// isAbandoned reports whether a request is a write whose client has given up, as when the node wakes from a pause. The client may have
// written newer values to other nodes since. A heartbeat is never abandoned: it changes no value, and an overloaded node must still renew.
func (a *api) isAbandoned(r *http.Request, key registry.Key, p params) bool {
	own, ok := r.Context().Value(connKey{}).(*conn)
	switch {
	case !ok || r.Method == http.MethodGet || r.Method == http.MethodHead:
		return false
	case r.Method == http.MethodPut && p.ttl != 0 && a.store.Repeats(key, p.put(r)):
		return false
	}
	return hasLeft(own.Conn) && (r.TLS != nil || isStale(own.Conn, staleAfter)) // TLS sends data when it closes, which hides the age.
}
