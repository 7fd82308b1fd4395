package node

import (
	"fmt"
	"net"
	"net/http"
	"net/url"
	"path/filepath"
	"slices"
	"strings"

	"github.com/prometheus/client_golang/prometheus"

	"rollcall/internal/security/access"
	"rollcall/internal/security/quota"
	"rollcall/internal/security/tlsfiles"
	"rollcall/internal/server/audit"
	"rollcall/metrics"
	"rollcall/registry"
	"rollcall/registry/httpapi"
)

// secretKeys returns the directories of SecretPrefix.
func (c *Config) secretKeys() ([]registry.Key, error) {
	keys := make([]registry.Key, len(c.SecretPrefix))
	for i, text := range c.SecretPrefix {
		key, err := registry.ParseKey(text)
		if err != nil || !strings.HasPrefix(text, "/") {
			return nil, fmt.Errorf("--secret-prefix %q: must be a directory such as /creds", text)
		}
		keys[i] = key
	}
	return keys, nil
}

// openAccess reads the rules and opens the audit log, where there are any.
func (n *Node) openAccess() (err error) {
	if n.secret, err = n.cfg.secretKeys(); err != nil {
		return err
	}
	if n.cfg.Access != "" {
		options := access.Options{Rules: n.cfg.Access, Secret: n.secret, RecheckCertificate: n.tls.Recheck, Log: n.log}
		options.Store = func() *registry.Store { return n.store }
		options.Quota = func() *quota.Book { return n.quota }
		if n.cfg.DataDir != "" {
			options.KeysDir = filepath.Join(n.cfg.DataDir, "issuers")
		}
		if n.access, err = access.New(options); err != nil {
			return fmt.Errorf("--access: %w", err)
		}
	}
	if n.cfg.AuditLog != "" {
		if n.audit, err = audit.Open(n.cfg.AuditLog, n.secret, n.log); err != nil {
			return fmt.Errorf("--audit-log: %w", err)
		}
	}
	return nil
}

// warnOfOpenPort says once that others than this machine can reach a node that protects nothing.
func (n *Node) warnOfOpenPort() {
	if n.tls != nil || n.listener.Addr().(*net.TCPAddr).IP.IsLoopback() {
		return
	}
	if n.access == nil {
		n.log.Warn("anyone who can reach this port has full write access: no rules (--access) and no TLS (--tls-cert)", "listen", n.cfg.Listen)
		return
	}
	n.log.Warn("tokens are sent to this port unencrypted: TLS is not enabled (--tls-cert)", "listen", n.cfg.Listen)
}

// restrict gives the API the rules, and those who want to know of changes.
func (n *Node) restrict(o *httpapi.Options) {
	if n.access != nil {
		o.Access = n.access
	}
	o.Audit = func(c httpapi.Change) {
		n.clients.Add(c)
		n.addToAudit(c)
	}
}

// addToAudit writes a change into the audit log, if there is one.
func (n *Node) addToAudit(c httpapi.Change) {
	if n.audit != nil {
		n.audit.Add(c)
	}
}

// protect asks clients for a certificate. With rules that is one credential of several.
func (n *Node) protect(h http.Handler) http.Handler {
	if n.access != nil {
		return n.tls.Protect(h, nil)
	}
	return n.tls.Protect(h, func(w http.ResponseWriter, err error) {
		n.refused.Add(1)
		httpapi.Unauthorized(w, err, 0)
	})
}

// byCaller serves clients that may not read by another handler: they are not to see names of keys.
func (n *Node) byCaller(with, without http.Handler) http.Handler {
	if n.access == nil {
		return tlsfiles.ByCertificate(with, without)
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if httpapi.CallerOf(r) == nil {
			without.ServeHTTP(w, r)
			return
		}
		with.ServeHTTP(w, r)
	})
}

// accessCollectors are the metrics of the rules, the tokens and the audit log.
func (n *Node) accessCollectors() (all []prometheus.Collector) {
	if n.access != nil {
		all = append(all, metrics.NewAccessCollector(n.access.Stats))
	} else if n.cfg.TLS.ClientCA != "" {
		all = append(all, metrics.NewRefusedCollector(n.refused.Load))
	}
	if n.enroll != nil {
		all = append(all, n.enroll.Collector())
	}
	if n.audit != nil {
		all = append(all, metrics.NewAuditCollector(n.audit.Lost))
	}
	return all
}

// The response headers of /readyz?access=true, by which "registry status" compares the nodes. Package client reads them.
const (
	// rulesHeader has the fingerprint of the rules, or "none".
	rulesHeader = "X-Rollcall-Rules"
	// secretPrefixHeader has one value for each secret prefix.
	secretPrefixHeader = "X-Rollcall-Secret-Prefix" //nolint:gosec // It is the name of a header.
)

// describeAccess adds those headers for callers that may read.
func (n *Node) describeAccess(next http.Handler) http.Handler {
	var prefixes []string
	for _, key := range slices.Compact(slices.Sorted(slices.Values(n.secret))) {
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
