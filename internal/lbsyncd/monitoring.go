package lbsyncd

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"slices"
	"time"

	"rollcall/internal/base/sleep"
	"rollcall/internal/model/pki"
	"rollcall/internal/security/monitoring"
	"rollcall/metrics"
	"rollcall/registry/client"
)

// openMonitoring serves the read-only port of a joined machine until ctx ends, and has the nodes list it. Without one, they list
// the port of listen if that serves plain HTTP to other machines.
func (s *Supervisor) openMonitoring(ctx context.Context) error {
	collectors := slices.Concat(s.Collectors(true), s.options.Collectors)
	if s.tls != nil {
		collectors = append(collectors, metrics.NewTLSCollector(s.tls.Stats))
	}
	port := monitoring.Port{
		Role: pki.Balancer, TLS: client.TLSFiles(s.current.cfg.TLS), Log: s.log,
		Metrics: metrics.Handler(metrics.NewRegistry(s.options.Version, collectors...)), Ready: http.HandlerFunc(s.serveProbe),
	}
	if s.options.MonitoringListen != "" {
		if _, err := port.Serve(ctx, s.options.MonitoringListen); err != nil {
			return fmt.Errorf("--monitoring-listen: %w", err)
		}
		s.announceTransitions(ctx)
		go s.awaitServing(ctx)
		return nil
	}
	address := port.Open(ctx)
	if address != nil {
		go s.awaitServing(ctx)
	}
	if address == nil && s.listener != nil && s.tls == nil && !s.listener.Addr().(*net.TCPAddr).IP.IsLoopback() {
		address = s.listener.Addr()
	}
	s.renewer.Announce(pki.Balancer, address)
	return nil
}

// awaitServing probes until the load balancer is ready, so that the answer does not depend on when somebody first asks.
// Until then, a pod in a new cluster counts as ready, or its installation would wait for the first host.
func (s *Supervisor) awaitServing(ctx context.Context) {
	defer s.isFirst.Store(false)
	var unused vacancy
	for sleep.For(ctx, time.Second) {
		if s.Syncer().CheckServing(ctx) == nil {
			return
		}
		if isPod() && !s.isFirst.Load() {
			current := s.currentInstance()
			unused.observe(ctx, current.source, current.cfg)
			s.isFirst.Store(unused.isCertain())
		}
	}
}

func (s *Supervisor) currentInstance() instance {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.current
}

// serveProbe tells whatever is in front of the load balancer whether to send it visitors.
func (s *Supervisor) serveProbe(w http.ResponseWriter, r *http.Request) {
	current := s.currentInstance()
	err := current.syncer.CheckServing(r.Context())
	if len(current.cfg.Targets) == 0 && s.Stats().FeedsLoading {
		err = errors.New("the feeds are not loaded from the registry yet")
	}
	if err != nil && !s.isFirst.Load() {
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
		return
	}
	fmt.Fprintln(w, "ok")
}
