package httpapi

import (
	"net/http"
	"strconv"
	"strings"
	"time"

	"rollcall/registry"
)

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
