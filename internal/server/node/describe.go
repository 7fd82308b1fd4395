package node

import (
	"net/http"
	"net/url"
	"slices"

	"rollcall/internal/security/tlsfiles"
	"rollcall/registry"
)

// The response headers of /readyz?access=true, by which "registry status" compares the nodes. Package client reads them.
const (
	// rulesHeader has the fingerprint of the rules, or "none".
	rulesHeader = "X-Rollcall-Rules"
	// secretPrefixHeader has one value for each secret prefix.
	secretPrefixHeader = "X-Rollcall-Secret-Prefix" //nolint:gosec // It is the name of a header.
)

// describeAccess adds those headers for callers that may read.
func (n *Node) describeAccess(next http.Handler) http.Handler {
	secret, _ := n.cfg.secretKeys() // openAccess has refused others.
	var prefixes []string
	for _, key := range slices.Compact(slices.Sorted(slices.Values(secret))) {
		prefixes = append(prefixes, (&url.URL{Path: string(key)}).EscapedPath())
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/readyz" && r.URL.Query().Has("access") {
			if rules, mayRead := n.rulesFor(r); mayRead { //nolint:contextcheck // The request has the context.
				w.Header()[rulesHeader], w.Header()[secretPrefixHeader] = []string{rules}, prefixes
			}
		}
		next.ServeHTTP(w, r)
	})
}

// rulesFor returns the value of rulesHeader, and reports whether the sender of a request may see it.
func (n *Node) rulesFor(r *http.Request) (rules string, mayRead bool) {
	if n.access == nil {
		_, err := tlsfiles.ClientCertificate(r)
		return "none", err == nil
	}
	caller, err := n.access.Identify(r)
	return n.access.Fingerprint(), err == nil && caller.MayRead(registry.Root, false) == nil
}
