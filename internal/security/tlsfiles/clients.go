package tlsfiles

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"time"
)

// withoutCertificate are the paths that need no client certificate: a kubelet has none to show.
var withoutCertificate = []string{"/livez", "/readyz", "/health", "/metrics"}

// needsCertificate reports whether a path is for clients with a certificate only.
func needsCertificate(path string) bool {
	for _, open := range withoutCertificate {
		rest, below := strings.CutPrefix(path, open+"/")
		if path == open || below && !strings.Contains(rest, "/") { // The handler redirects what is not clean.
			return false
		}
	}
	return true
}

// A verifiedClient says which files have verified a connection's client, and until when that holds.
type verifiedClient struct {
	by    *identity
	until time.Time
	// issuer has signed the certificate. It is nil if the files trust the certificate itself.
	issuer *x509.Certificate
}

// verifiedKey is the key of a connection's context for an *atomic.Pointer[verifiedClient].
type verifiedKey struct{}

// rememberClients makes the server verify a certificate once for each connection, not for each request.
func (k *Keeper) rememberClients(server *http.Server) {
	former := server.ConnContext
	server.ConnContext = func(ctx context.Context, c net.Conn) context.Context {
		if former != nil {
			ctx = former(ctx, c)
		}
		return context.WithValue(ctx, verifiedKey{}, new(atomic.Pointer[verifiedClient]))
	}
}

// Protect refuses requests of clients without a certificate of --tls-client-ca. A nil refuse has it serve them, for a handler that asks
// [ClientCertificate]. It verifies the certificate of a connection again when
// the files change or the certificate expires.
func (k *Keeper) Protect(next http.Handler, refuse func(http.ResponseWriter, error)) http.Handler {
	if k == nil || k.cfg.ClientCA == "" {
		return next
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		now := time.Now()
		err := k.admit(r, now)
		switch {
		case err == nil:
		case k.hasOutlivedCertificate(r, now):
			w.Header().Set("Connection", "close")
		case refuse != nil && needsCertificate(r.URL.Path):
			w.Header().Set("Connection", "close") // The client's next certificate comes with another connection.
			refuse(w, err)
			return
		default:
			r = r.WithContext(context.WithValue(r.Context(), anonymousKey{}, err))
		}
		next.ServeHTTP(w, r)
	})
}

// anonymousKey is the key of a context for the reason why a client has no valid certificate.
type anonymousKey struct{}

// ClientCertificate returns the certificate that [Keeper.Protect] has verified. Without one it returns nil, and why if a client could
// have one.
func ClientCertificate(r *http.Request) (*x509.Certificate, error) {
	if err, ok := r.Context().Value(anonymousKey{}).(error); ok {
		return nil, err
	}
	if r.TLS == nil || len(r.TLS.PeerCertificates) == 0 {
		return nil, nil //nolint:nilnil // the server asks for none
	}
	return r.TLS.PeerCertificates[0], nil
}

// IsSignedBy reports whether [Keeper.Protect] has verified a CA's own signature on the client certificate of a request.
func IsSignedBy(r *http.Request, ca *x509.Certificate) bool {
	kept, _ := r.Context().Value(verifiedKey{}).(*atomic.Pointer[verifiedClient])
	if kept == nil {
		return false
	}
	v := kept.Load()
	return v != nil && ca.Equal(v.issuer)
}

// ByCertificate serves clients without the certificate that [Keeper.Protect] asks others for by another handler: they are not to see
// names of keys. Where nobody needs a certificate, there are no such clients.
func ByCertificate(with, without http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Context().Value(anonymousKey{}) != nil {
			without.ServeHTTP(w, r)
			return
		}
		with.ServeHTTP(w, r)
	})
}

// admit returns why the client of a request is not to be served.
func (k *Keeper) admit(r *http.Request, now time.Time) error {
	id := k.current.Load()
	kept, _ := r.Context().Value(verifiedKey{}).(*atomic.Pointer[verifiedClient])
	if kept != nil {
		if v := kept.Load(); v != nil && v.by == id && now.Before(v.until) {
			return nil
		}
	}
	verified, err := id.verify(r.TLS, now)
	if err == nil && kept != nil {
		kept.Store(verified)
	}
	return err
}

// hasOutlivedCertificate reports, once for each connection, that its certificate was valid and has expired since, and is of the kind that is
// renewed. The client most likely has a new one on disk. Its request is served, and the next connection shows that certificate.
func (k *Keeper) hasOutlivedCertificate(r *http.Request, now time.Time) bool {
	kept, _ := r.Context().Value(verifiedKey{}).(*atomic.Pointer[verifiedClient])
	if kept == nil {
		return false
	}
	v := kept.Swap(nil)
	if v == nil || now.Before(v.until) || !k.cfg.isRenewed(r.TLS.PeerCertificates[0]) {
		return false
	}
	_, err := k.current.Load().verify(r.TLS, v.until.Add(-time.Second)) // Its CA may have been removed.
	return err == nil
}

var errNoCertificate = errors.New("a client certificate is required (--cert and --key)")

// verify checks a client's certificate.
func (i *identity) verify(state *tls.ConnectionState, now time.Time) (*verifiedClient, error) {
	if state == nil || len(state.PeerCertificates) == 0 {
		return nil, errNoCertificate
	}
	between := x509.NewCertPool()
	for _, cert := range state.PeerCertificates[1:] {
		between.AddCert(cert)
	}
	chains, err := state.PeerCertificates[0].Verify(x509.VerifyOptions{
		Roots: i.clientCAs, Intermediates: between, CurrentTime: now,
		KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth},
	})
	if err != nil {
		return nil, fmt.Errorf("client certificate: %w", err)
	}
	firstToExpire := slices.MinFunc(chains[0], func(a, b *x509.Certificate) int { return a.NotAfter.Compare(b.NotAfter) })
	verified := &verifiedClient{by: i, until: firstToExpire.NotAfter}
	if len(chains[0]) > 1 {
		verified.issuer = chains[0][1]
	}
	return verified, nil
}

// Recheck returns an error if the client certificate of a request in progress has expired, or its CA has been removed.
func (k *Keeper) Recheck(r *http.Request) error {
	if k == nil || k.cfg.ClientCA == "" {
		return nil
	}
	return k.admit(r, time.Now())
}
