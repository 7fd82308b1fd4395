package issuer

import (
	"crypto/tls"
	"crypto/x509"
	"net/http"
	"strconv"
	"sync"
	"time"

	"github.com/mholt/acmez/v3/acme"
)

const (
	requestTimeout = 30 * time.Second
	maxResponse    = 1 << 20
	// maxPause is the longest Retry-After that is obeyed. No limit of Let's Encrypt lasts longer.
	maxPause = 7 * day
	// clockTolerance is how far the node's clock may be from the CA's before the CA's is used.
	clockTolerance = 3 * time.Second
)

// A remote is the real [authority]. It is safe for concurrent use.
type remote struct {
	roots func() *x509.CertPool

	mu        sync.Mutex
	transport *http.Transport
	connected time.Time
	// date was the CA's time at dateSeen. It is zero while the node's clock agrees.
	date, dateSeen time.Time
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
		r.transport = &http.Transport{
			Proxy: http.ProxyFromEnvironment, TLSClientConfig: &tls.Config{RootCAs: r.roots()},
			TLSHandshakeTimeout: requestTimeout, IdleConnTimeout: 5 * time.Second,
		}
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

// A call is a sequence of requests. It reads the headers that the ACME client does not pass on.
type call struct {
	remote    *remote
	transport *http.Transport
	client    *acme.Client
	pause     time.Duration
}

// RoundTrip implements [http.RoundTripper].
func (c *call) RoundTrip(request *http.Request) (*http.Response, error) {
	sent := time.Now()
	response, err := c.transport.RoundTrip(request)
	if err != nil {
		return nil, err
	}
	date, err := http.ParseTime(response.Header.Get("Date"))
	if err == nil && response.Header.Get("Age") == "" { // A cache repeats an old date.
		c.remote.seeDate(date, sent)
	}
	if response.StatusCode == http.StatusTooManyRequests || response.StatusCode == http.StatusServiceUnavailable {
		c.pause = parsePause(response.Header.Get("Retry-After"), c.remote.now())
	}
	response.Body = http.MaxBytesReader(nil, response.Body, maxResponse)
	return response, nil
}

func parsePause(header string, now time.Time) time.Duration {
	if date, err := http.ParseTime(header); err == nil {
		return min(max(date.Sub(now), 0), maxPause)
	}
	seconds, _ := strconv.ParseUint(header, 10, 32)
	return min(time.Duration(seconds)*time.Second, maxPause)
}

// A pauseError is an error that came with Retry-After.
type pauseError struct {
	error
	wait time.Duration
}

func (e pauseError) Unwrap() error { return e.error }

func (c *call) withPause(err error) error {
	if err == nil || c.pause == 0 {
		return err
	}
	return pauseError{err, c.pause}
}
