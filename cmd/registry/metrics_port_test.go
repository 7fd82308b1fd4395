package main

import (
	"log/slog"
	"net/http"
	"testing"

	"rollcall/internal/server/node/nodetest"
)

func TestMetricsPortMakesRoom(t *testing.T) {
	t.Parallel()
	app := &cli{log: slog.New(slog.DiscardHandler)}
	address, err := app.serveMetrics(t.Context(), "127.0.0.1:0", http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}), nil)
	if err != nil {
		t.Fatal(err)
	}
	nodetest.WantRoomBesideStalled(t, address.String(), "/metrics")
}
