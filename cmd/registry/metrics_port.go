package main

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net"
	"net/http"
	"regexp"
	"slices"
	"strings"

	"github.com/prometheus/client_golang/prometheus"

	"rollcall/internal/base/faults"
	"rollcall/internal/model/pki"
	"rollcall/internal/register/agent"
	"rollcall/internal/security/monitoring"
	"rollcall/metrics"
)

// serveMetrics answers requests for /metrics and /status at the address of --metrics-listen until ctx ends. Without an address it does nothing.
// Without faults to show there is no /status.
func (app *cli) serveMetrics(ctx context.Context, address string, handler http.Handler, shown *faults.Set) (net.Addr, error) {
	if address == "" {
		return nil, nil //nolint:nilnil // No port is wanted.
	}
	l, err := new(net.ListenConfig).Listen(ctx, "tcp", address)
	if err != nil {
		return nil, fmt.Errorf("--metrics-listen: %w", err)
	}
	mux := http.NewServeMux()
	mux.Handle("GET /metrics", handler)
	if shown != nil {
		mux.HandleFunc("GET /status", func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Type", "text/plain; charset=utf-8")
			fmt.Fprintln(w, cmp.Or(strings.Join(shown.Lines(faults.Kinds()...), "\n"), "ok"))
		})
	}
	go func() {
		if err := monitoring.Serve(ctx, l, mux, app.log); err != nil {
			app.log.ErrorContext(ctx, "metrics server failed", "error", err)
		}
	}()
	return l.Addr(), nil
}

func (app *cli) metricsHandler(collector prometheus.Collector, current *faults.Set) http.Handler {
	return metrics.Handler(metrics.NewRegistry(app.build.Version, collector, app.logCollector(), metrics.NewFaultsCollector(current)))
}

// portPattern matches a port in an address, a URL or JSON.
var portPattern = regexp.MustCompile(`:\s*(\d+)`)

// openMetrics opens the port of --metrics-listen, or else the monitoring port of the joined host whose services are in --dir.
func (f *registerFlags) openMetrics(ctx context.Context, app *cli, host *agent.Host) (err error) {
	if f.metricsListen != "" {
		host.MetricsAddr, err = app.serveMetrics(ctx, f.metricsListen, app.metricsHandler(host.Checks, f.faults), f.faults)
		return err
	}
	port := monitoring.Port{Role: pki.Host, TLS: f.engineBase.TLS, Metrics: app.metricsHandler(host.Checks, f.faults), Log: app.log}
	for _, path := range slices.Sorted(maps.Keys(f.loaded)) {
		service := f.loaded[path]
		if !monitoring.Applies(port.TLS) {
			port.TLS = service.TLS
		}
		for _, match := range portPattern.FindAllStringSubmatch(service.Value+" "+service.Check.Target, -1) {
			port.Reserved = append(port.Reserved, match[1])
		}
	}
	host.MetricsAddr = port.Open(ctx)
	return nil
}
