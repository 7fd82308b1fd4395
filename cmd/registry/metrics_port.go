package main

import (
	"context"
	"fmt"
	"net"
	"net/http"

	"github.com/prometheus/client_golang/prometheus"

	"rollcall/metrics"
	"rollcall/registry/httpapi"
)

// serveMetrics answers requests for /metrics at the address of --metrics-listen until ctx ends. Without an address it does nothing.
func (app *cli) serveMetrics(ctx context.Context, address string, collector prometheus.Collector) error {
	if address == "" {
		return nil
	}
	l, err := new(net.ListenConfig).Listen(ctx, "tcp", address)
	if err != nil {
		return fmt.Errorf("--metrics-listen: %w", err)
	}
	mux := http.NewServeMux()
	mux.Handle("GET /metrics", metrics.Handler(metrics.NewRegistry(app.build.Version, collector, app.logCollector())))
	go func() {
		if err := httpapi.Serve(ctx, l, mux, app.log); err != nil {
			app.log.ErrorContext(ctx, "no metrics any more", "error", err)
		}
	}()
	return nil
}
