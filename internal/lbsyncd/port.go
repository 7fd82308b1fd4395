package lbsyncd

import (
	"context"
	"fmt"
	"net"
	"sync"

	"github.com/prometheus/client_golang/prometheus"

	"rollcall/internal/security/tlsfiles"
	"rollcall/metrics"
	"rollcall/registry/httpapi"
)

// listen binds the port for probes and metrics, if the configuration has one. If it fails, it changes nothing.
func (s *Supervisor) listen(ctx context.Context) error {
	cfg := s.current.cfg
	if cfg.Listen == "" {
		return nil
	}
	files := cfg.ListenTLS
	keeper, err := tlsfiles.New(tlsfiles.Config{
		Cert: files.Cert, Key: files.Key, ClientCA: files.ClientCA, YAMLKey: "listen_tls", Reload: s.reloadTLS,
	}, s.log.With("of", "lbsync"))
	if err != nil {
		return err
	}
	listener, err := new(net.ListenConfig).Listen(ctx, "tcp", cfg.Listen)
	if err != nil {
		return fmt.Errorf("listen: %w", err)
	}
	if files.ClientCA != "" {
		s.revoked = newRevocations(ctx, cfg.SharedStateDir(), s.log)
	}
	s.tls = keeper
	s.listener = listener
	close(s.listening)
	return nil
}

// retryPort binds a port that could not be bound so far, and reports whether that fault has just ended.
func (s *Supervisor) retryPort(ctx context.Context) bool {
	if s.portFault == nil {
		return false
	}
	s.portFault = s.listen(ctx)
	if s.portFault != nil {
		return false
	}
	s.isProvisional = s.fault != nil
	s.log.InfoContext(ctx, "lbsync's port is open", "listen", s.Addr())
	return true
}

// Addr returns the address for probes and metrics; empty if there is none.
func (s *Supervisor) Addr() string {
	select {
	case <-s.listening:
		return s.listener.Addr().String()
	default:
		return ""
	}
}

// serve answers on the port for probes and metrics until ctx ends.
func (s *Supervisor) serve(ctx context.Context) error {
	collectors := append([]prometheus.Collector{metrics.NewLbsyncReloadsCollector(s.Reloads)}, s.options.Collectors...)
	if s.tls != nil {
		collectors = append(collectors, metrics.NewTLSCollector(s.tls.Stats))
	}
	handler := httpapi.KeepLocal(s.listener, nil, Handler(s, s.options.Version, collectors...))
	server := httpapi.NewServer(s.tls.Protect(s.revoked.protect(handler), refuseClient), s.log)
	limits := httpapi.NewClientLimits(httpapi.ClientLimitOptions{Connections: s.options.Connections, ShortRequests: true})
	listener := limits.Bound(server, s.listener)
	return httpapi.ServeWith(ctx, server, s.tls.Listen(server, listener), s.log)
}

func (s *Supervisor) followRevocations(ctx context.Context, group *sync.WaitGroup) {
	if source := s.current.source; s.revoked != nil {
		group.Go(func() { s.revoked.follow(ctx, source) })
	}
}
