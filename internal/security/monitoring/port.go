package monitoring

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"slices"

	"rollcall/internal/base/ownaddr"
	"rollcall/internal/model/pki"
	"rollcall/internal/security/enroll"
	"rollcall/registry/client"
	"rollcall/registry/httpapi"
)

// maxConnections keeps strangers from using up the file descriptors of the process.
const maxConnections = 128

// A Port is the monitoring port of one program.
type Port struct {
	// Role is [pki.Host] for an agent, and [pki.Balancer] for lbsync.
	Role pki.Role
	TLS  client.TLSFiles
	// Reserved are the ports of the machine's applications, which may start later.
	Reserved []string
	// Metrics serves /metrics, and Ready serves /readyz unless it is nil.
	Metrics, Ready http.Handler
	Log            *slog.Logger
}

// Open serves the port until ctx ends, and returns its address; nil if the machine has none. A failure is only logged, because the
// program's own work matters more. It is not retried, which would take the port from its owner during a restart.
func (p Port) Open(ctx context.Context) net.Addr {
	if !Applies(p.TLS) {
		return nil
	}
	address, err := readAddress(Path(p.TLS), p.Role)
	var opened net.Addr
	if err == nil && address != "" {
		opened, err = p.Serve(ctx, address)
	}
	if err != nil {
		p.Log.WarnContext(ctx, "failed to open the monitoring port; running without it", "config", Path(p.TLS), "error", err)
	}
	return opened
}

// Serve is Open at a given address, also on a machine that has not joined.
func (p Port) Serve(ctx context.Context, address string) (net.Addr, error) {
	host, port, err := net.SplitHostPort(address)
	if err != nil {
		return nil, err
	}
	if slices.Contains(p.Reserved, port) {
		return nil, fmt.Errorf("a service of this host has the port %s", port)
	}
	l, err := new(net.ListenConfig).Listen(ctx, "tcp", address)
	if err != nil {
		return nil, err
	}
	admitsPublic := host != "" || enroll.NetworkOf(p.TLS.Cert).IsPublic()
	go func() {
		err := Serve(ctx, proxyListener{l.(*net.TCPListener)}, p.handler(admitsPublic), p.Log)
		if err != nil {
			p.Log.ErrorContext(ctx, "monitoring port failed", "error", err)
		}
	}()
	return l.Addr(), nil
}

// Serve serves a handler for probes and scrapes until ctx ends. Clients that stall cannot keep others out.
func Serve(ctx context.Context, l net.Listener, handler http.Handler, log *slog.Logger) error {
	server := httpapi.NewServer(handler, log)
	limits := httpapi.NewClientLimits(httpapi.ClientLimitOptions{Connections: maxConnections, ShortRequests: true})
	return httpapi.ServeWith(ctx, server, limits.Bound(server, l), log)
}

// handler gives everybody the probe, because a cloud's health checks may come from public addresses. The metrics name services and sites.
func (p Port) handler(admitsPublic bool) http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /metrics", func(w http.ResponseWriter, r *http.Request) {
		from, _ := netip.ParseAddrPort(r.RemoteAddr) // A TCP connection always has one.
		if !admitsPublic && ownaddr.IsPublic(from.Addr().Unmap()) {
			http.Error(w, "metrics are served only to private addresses", http.StatusForbidden)
			return
		}
		p.Metrics.ServeHTTP(w, r)
	})
	if p.Ready != nil {
		mux.Handle("GET /readyz", p.Ready)
	}
	return mux
}
