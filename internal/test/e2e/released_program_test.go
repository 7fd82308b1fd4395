package e2e

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"rollcall/gossip"
	"rollcall/lbsync"
	"rollcall/lbsync/feed"
	"rollcall/metrics"
	"rollcall/registry"
	"rollcall/registry/disk"
	"rollcall/registry/httpapi"
)

// A program as users wrote them for the first release: a node of its own, whose entries it reads as lbsync does. Commit 0984c4b builds
// this file as well.
func TestReleasedProgram(t *testing.T) {
	store := releasedStore(t)
	peers, err := gossip.New(gossip.Config{
		Name: "a", Listen: "127.0.0.1:0", Settle: gossip.DefaultSettle, State: store, Log: slog.New(slog.DiscardHandler),
	})
	if err != nil {
		t.Fatal(err)
	}
	defer peers.Close()
	limits := httpapi.NewGuard(httpapi.GuardOptions{Rate: 1})
	exposed := metrics.NewRegistry("v1", metrics.NewLimitsCollector(store.Stats, func() httpapi.GuardStats { return limits.Stats() }),
		metrics.NewTLSCollector(func() metrics.TLSStats { return metrics.TLSStats{Failures: 7} }))
	node := httpapi.New(store, httpapi.Options{Guard: limits, Extra: []httpapi.Route{{Pattern: "/metrics", Handler: metrics.Handler(exposed)}}})
	get := func(path string) string {
		answer := httptest.NewRecorder()
		node.ServeHTTP(answer, httptest.NewRequest(http.MethodGet, path, http.NoBody))
		return answer.Body.String()
	}
	get("/v2/keys/")
	get("/v2/keys/")
	for _, want := range []string{`rollcall_limit_refusals_total{limit="rate"} 1`, "rollcall_tls_reload_failures_total 7"} {
		if got := get("/metrics"); !strings.Contains(got, want) {
			t.Errorf("no %s in:\n%s", want, got)
		}
	}

	var entries []lbsync.Entry
	for key, value := range map[string]string{"fe1": "10.0.1.1", "fe2": "10.0.1.2 weight 9"} {
		if _, err := store.Put(registry.Key("/web/"+key), registry.PutOptions{Value: value}); err != nil {
			t.Fatal(err)
		}
		entries = append(entries, lbsync.Entry{Key: key, Value: value})
	}
	web, rejected := lbsync.ReadPool("web", entries, 80)
	if len(rejected) != 1 || rejected[0].Reason != lbsync.ReasonSyntax {
		t.Errorf("rejected: %v", rejected)
	}
	if got := string(feed.Prometheus([]lbsync.Pool{web})); !strings.Contains(got, `["10.0.1.1:80"]`) {
		t.Error(got)
	}
}

// releasedStore returns a store that keeps its entries on disk until the test ends.
func releasedStore(t *testing.T) *registry.Store {
	t.Helper()
	dir := t.TempDir()
	indexes, err := disk.OpenMark(dir, 60*registry.IndexesPerSecond)
	if err != nil {
		t.Fatal(err)
	}
	journal, err := disk.Open(dir, disk.Options{})
	if err != nil {
		t.Fatal(err)
	}
	store := registry.New(registry.Options{AfterIndex: indexes.Bound()})
	if err := store.Attach(journal); err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithCancel(context.Background())
	kept := make(chan error)
	go func() { kept <- store.Keep(ctx) }()
	t.Cleanup(func() {
		stop()
		if err := errors.Join(<-kept, journal.Close(), indexes.Close()); err != nil {
			t.Error(err)
		}
	})
	return store
}
