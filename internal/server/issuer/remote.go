package issuer

import (
	"crypto/tls"
	"crypto/x509"
	"net/http"
	"sync"
	"time"

	"github.com/mholt/acmez/v3/acme"
)

const (
	requestTimeout = 30 * time.Second
	// clockTolerance is how far the node's clock may be from the CA's before the CA's is used.
	clockTolerance = 3 * time.Second
)

// A remote is the real [acmeClient]. It is safe for concurrent use.
type remote struct {
	newTransport func() http.RoundTripper

	mu        sync.Mutex
	transport http.RoundTripper
	connected time.Time
	// date was the CA's time at dateSeen. It is zero while the node's clock agrees.
	date, dateSeen time.Time
}

func newRemote(roots func() *x509.CertPool) *remote {
	return &remote{newTransport: func() http.RoundTripper {
		return &http.Transport{
			Proxy: http.ProxyFromEnvironment, TLSClientConfig: &tls.Config{RootCAs: roots()},
			TLSHandshakeTimeout: requestTimeout, IdleConnTimeout: 5 * time.Second,
		}
	}}
}

// reconnect has the next call read the trusted roots again.
func (r *remote) reconnect() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.connected = time.Time{}
}

func (r *remote) newCall(url string) *call {
	r.mu.Lock()
	defer r.mu.Unlock()
	if time.Since(r.connected) > time.Minute {
		r.connected = time.Now()
		r.transport = r.newTransport()
	}
	c := &call{remote: r, transport: r.transport}
	c.client = &acme.Client{Directory: url, UserAgent: "rollcall", HTTPClient: &http.Client{Transport: c, Timeout: requestTimeout}}
	return c
}

func (r *remote) now() time.Time {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.date.IsZero() {
		return time.Now().UTC()
	}
	return r.date.Add(time.Since(r.dateSeen))
}

// seeDate takes the Date of the response to a request that was sent at some time.
func (r *remote) seeDate(date, sent time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.date = date
	r.dateSeen = time.Now()
	if date.After(sent.Add(-clockTolerance)) && date.Before(r.dateSeen.Add(clockTolerance)) {
		r.date = time.Time{}
	}
}
