package e2e

import (
	"context"
	"math/rand/v2"
	"net"
	"net/http"
	"net/url"
	"sync"
	"time"
)

// fromAnywhere has the requests of a client come from many addresses. Those on kept connections come back to their server if there is a
// cookie.
func fromAnywhere(c *http.Client) {
	transport, ok := c.Transport.(*http.Transport)
	if !ok {
		return
	}
	transport.DialContext = func(ctx context.Context, network, address string) (net.Conn, error) {
		from := &net.TCPAddr{IP: net.IPv4(127, 1, byte(rand.N(256)), byte(1+rand.N(254)))}
		return (&net.Dialer{LocalAddr: from}).DialContext(ctx, network, address)
	}
	c.Timeout = 30 * time.Second
	if !transport.DisableKeepAlives {
		c.Jar = new(shortJar)
	}
}

// A shortJar keeps cookies for a short time, as clients do that come and go.
type shortJar struct {
	mu      sync.Mutex // guards what follows
	cookies []*http.Cookie
	since   time.Time
}

// SetCookies is http.CookieJar's.
func (j *shortJar) SetCookies(_ *url.URL, cookies []*http.Cookie) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.cookies, j.since = cookies, time.Now()
}

// Cookies is http.CookieJar's.
func (j *shortJar) Cookies(*url.URL) []*http.Cookie {
	j.mu.Lock()
	defer j.mu.Unlock()
	if time.Since(j.since) > 2*time.Second {
		return nil
	}
	return j.cookies
}
