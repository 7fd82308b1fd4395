// Package pageprobe asks a host for a page, as a visitor would.
package pageprobe

import (
	"cmp"
	"context"
	"crypto/tls"
	"net"
	"net/http"
	"net/netip"
	"time"

	"rollcall/internal/base/httpprobe"
	"rollcall/internal/model/setting"
	"rollcall/lbsync/config"
	"rollcall/lbsync/guard"
)

// requestTimeout is how long a host may take for the headers of its response before it counts as hanging.
const requestTimeout = 3 * time.Second

// requests limits those under way, and so the open files: thousands of hosts may hang.
var requests = make(chan struct{}, 256)

// A DialFunc opens a connection, as [net.Dialer.DialContext] does.
type DialFunc func(ctx context.Context, network, address string) (net.Conn, error)

// Request finds out whether a host that fails its health check still answers visitors: by "GET /", or by a connection with mode tcp.
func Request(ctx context.Context, dial DialFunc, addr netip.AddrPort, b config.Balancing) guard.Answer {
	select {
	case requests <- struct{}{}:
		defer func() { <-requests }()
	case <-ctx.Done():
		return guard.AnswerUnknown
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	conn, err := dial(ctx, "tcp", addr.String())
	if err != nil {
		return guard.AnswerDead
	}
	if b.Mode == config.ModeTCP {
		conn.Close()
		return guard.AnswerGood
	}
	status := get(ctx, conn, addr, b)
	if b.TLS == nil && (status == 0 || status == http.StatusBadRequest) { // The operator's own lines may ask for TLS.
		if again, err := dial(ctx, "tcp", addr.String()); err == nil {
			b.TLS = &config.ServerTLS{}
			status = cmp.Or(get(ctx, again, addr, b), status)
		}
	}
	switch {
	case status != 0 && status < http.StatusInternalServerError:
		return guard.AnswerGood
	case ctx.Err() != nil:
		return guard.AnswerTimeout
	}
	return guard.AnswerError // Also for a host that wants the PROXY protocol, HTTP/2 or a client certificate.
}

// get returns the status of the response, or 0 for none. It closes the connection, at the latest after the body.
func get(ctx context.Context, conn net.Conn, addr netip.AddrPort, b config.Balancing) int {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+addr.String()+"/", http.NoBody)
	if err != nil {
		conn.Close()
		return 0
	}
	req.Header.Set("User-Agent", "rollcall-lbsync")
	if b.HTTPCheck != nil {
		req.Host = b.HTTPCheck.Host
	}
	stream := conn
	if b.TLS != nil { // The balancer verifies the certificate.
		stream = tls.Client(conn, &tls.Config{InsecureSkipVerify: true, ServerName: b.TLS.Name})
	}
	transport := http.Transport{
		DisableKeepAlives: true, MaxResponseHeaderBytes: 64 << 10,
		DialContext: func(context.Context, string, string) (net.Conn, error) { return stream, nil },
	}
	if b.Protocol == setting.H2C && b.TLS == nil {
		transport.Protocols = new(http.Protocols)
		transport.Protocols.SetUnencryptedHTTP2(true)
	}
	prober := httpprobe.Client{Send: transport.RoundTrip}
	resp, err := prober.Do(req)
	if err != nil {
		conn.Close()
		return 0
	}
	return resp.Status
}
