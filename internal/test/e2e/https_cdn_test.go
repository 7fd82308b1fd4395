//go:build linux

package e2e

import (
	"context"
	"crypto/tls"
	"net"
	"net/http"
	"net/http/httputil"
	"testing"

	"rollcall/internal/model/https/httpstest"
)

// startCDN takes the address that all names point to. It redirects plain HTTP, and reaches its origin by HTTPS without verifying that.
func startCDN(t *testing.T, ca *pebbleCA, originIP string, edge httpstest.Pair) {
	t.Helper()
	serve := func(addr string, config *tls.Config, handler http.Handler) {
		l, err := net.Listen("tcp", addr)
		must(t, err)
		if config != nil {
			l = tls.NewListener(l, config)
		}
		server := &http.Server{Handler: handler}
		go func() { _ = server.Serve(l) }()
		t.Cleanup(func() { server.Close() })
	}
	serve(ca.balancerBind(1), nil, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		name, _, _ := net.SplitHostPort(r.Host)
		http.Redirect(w, r, "https://"+name+r.URL.Path, http.StatusMovedPermanently)
	}))
	dialOrigin := func(ctx context.Context, network, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, network, originIP+":443")
	}
	proxy := &httputil.ReverseProxy{
		Transport: &http.Transport{DialContext: dialOrigin, TLSClientConfig: &tls.Config{InsecureSkipVerify: true}, DisableKeepAlives: true},
		Rewrite: func(r *httputil.ProxyRequest) {
			r.Out.URL.Scheme = "https"
			r.Out.URL.Host = r.In.Host
		},
	}
	pair := tls.Certificate{Certificate: [][]byte{edge.Cert.Raw}, PrivateKey: edge.Key}
	serve(ca.balancerIP(1)+":443", &tls.Config{Certificates: []tls.Certificate{pair}}, proxy)
}

// The first order succeeds, although its challenge reaches the load balancer only on port 443.
func TestHTTPSBehindRedirectingCDN(t *testing.T) {
	const origin = 2
	withEachBalancer(t, origin, func(t *testing.T, s *securedSite, _ securedBalancer) {
		t.Helper()
		startCDN(t, s.ca, s.ca.balancerIP(origin), issueForMonth(httpstest.NewCA("CDN"), "shop.example.com"))
		s.run(t, "route set shop.example.com web --wait 1m")
		s.wantServed(t, "http://shop.example.com")
	})
}
