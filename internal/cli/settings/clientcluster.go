package settings

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"net"
	"net/url"
	"slices"
	"strings"
	"time"

	"rollcall/internal/base/smallfile"
)

// probeTimeout bounds the TLS handshakes that show whether endpoints belong to the cluster of the client settings.
const probeTimeout = 2 * time.Second

func isHTTPS(endpoint string) bool { return strings.HasPrefix(strings.ToLower(endpoint), "https://") }

func (c *clientFile) lists(endpoint string) bool {
	return slices.ContainsFunc(c.endpoints, func(own string) bool {
		if a, isBare := parseBare(own); isBare {
			return endpoint == a.literal || endpoint == a.secure || endpoint == a.plain
		}
		return strings.EqualFold(strings.TrimRight(own, "/"), strings.TrimRight(endpoint, "/"))
	})
}

func (c *clientFile) listsAll(endpoints []string) bool {
	return !slices.ContainsFunc(endpoints, func(endpoint string) bool { return !c.lists(endpoint) })
}

// isOwnCluster reports whether endpoints, which are the nodes of one cluster, are those of this file's cluster: the file lists one of
// them or, with probe, its CA has signed the certificate of one.
func (c *clientFile) isOwnCluster(endpoints []string, probe bool) bool {
	if c.cacert == "" {
		return false
	}
	if slices.ContainsFunc(endpoints, c.lists) {
		return true
	}
	roots := x509.NewCertPool()
	if text, err := smallfile.Read(c.cacert); !probe || err != nil || !roots.AppendCertsFromPEM(text) {
		return false
	}
	ctx, cancel := context.WithTimeout(context.Background(), probeTimeout)
	defer cancel()
	results := make(chan bool, len(endpoints))
	for _, endpoint := range endpoints {
		go func() { results <- isSignedBy(ctx, roots, endpoint) }()
	}
	for range endpoints {
		if <-results {
			return true
		}
	}
	return false
}

// isSignedBy reports whether an endpoint has a valid certificate from one of the CAs. It sends no credential and no request.
func isSignedBy(ctx context.Context, roots *x509.CertPool, endpoint string) (verified bool) {
	u, err := url.Parse(endpoint)
	if err != nil || u.Scheme != "https" {
		return false
	}
	dialer := tls.Dialer{Config: &tls.Config{
		RootCAs: roots, MinVersion: tls.VersionTLS12,
		VerifyConnection: func(tls.ConnectionState) error { verified = true; return nil }, // The node may still demand a client certificate.
	}}
	if conn, err := dialer.DialContext(ctx, "tcp", net.JoinHostPort(u.Hostname(), cmp.Or(u.Port(), "443"))); err == nil {
		conn.Close()
	}
	return verified
}
