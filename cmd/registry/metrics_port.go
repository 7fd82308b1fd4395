package main

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"net/http"
	"strings"

	"github.com/prometheus/client_golang/prometheus"

	"rollcall/internal/base/faults"
	"rollcall/metrics"
	"rollcall/registry/httpapi"
)

// serveMetrics answers requests for /metrics and /status at the address of --metrics-listen until ctx ends. Without an address it does nothing.
func (app *cli) serveMetrics(ctx context.Context, address string, collector prometheus.Collector, current *faults.Set) error {
	if address == "" {
		return nil
	}
	l, err := new(net.ListenConfig).Listen(ctx, "tcp", address)
	if err != nil {
		return fmt.Errorf("--metrics-listen: %w", err)
	}
	mux := http.NewServeMux()
	mux.Handle("GET /metrics", metrics.Handler(metrics.NewRegistry(app.build.Version, collector, app.logCollector(), metrics.NewFaultsCollector(current))))
	mux.HandleFunc("GET /status", func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "text/plain; charset=utf-8")
		fmt.Fprintln(w, cmp.Or(strings.Join(current.Lines(faults.Kinds()...), "\n"), "ok"))
	})
	go func() {
		if err := httpapi.Serve(ctx, l, mux, app.log); err != nil {
			app.log.ErrorContext(ctx, "metrics server failed", "error", err)
		}
	}()
	return nil
}
