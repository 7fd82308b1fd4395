package page

import (
	"fmt"
	"testing"
	"time"

	"rollcall/internal/model/dirs"
	"rollcall/internal/model/traffic"
	"rollcall/registry"
)

// countingPage has load balancers whose summaries are full. Each has services of its own, and later ones are busier.
func countingPage(tb testing.TB, balancers int) *Page {
	tb.Helper()
	store := registry.New(registry.Options{})
	for i := range balancers {
		summary := traffic.Summary{Name: fmt.Sprint("lb", i), Services: map[string]traffic.Service{}}
		for j := range 300 {
			counts := traffic.Counts{Requests: int64(1 + i)}
			summary.Services[fmt.Sprint("s", i, "-", j)] = traffic.Service{Verdict: traffic.Answering, Counts: counts}
		}
		if _, err := store.Put(registry.Key(summary.Key(dirs.Reports)), registry.PutOptions{Value: summary.Text()}); err != nil {
			tb.Fatal(err)
		}
	}
	return New(Options{Store: store, Reports: dirs.Reports})
}

func TestHistoryIsBounded(t *testing.T) {
	t.Parallel()
	h := &countingPage(t, 4).history
	now := time.Now()
	for range 100 {
		now = now.Add(historyStep)
		h.record(t.Context(), now)
	}
	last := h.frames[len(h.frames)-1]
	if len(h.frames) != 90 || len(last.rates) != maxRecorded || last.rates["s3-299"].requests != 4 {
		t.Errorf("%d frames with %d services, the busiest with %v", len(h.frames), len(last.rates), last.rates["s3-299"])
	}
}

// BenchmarkRecord measures all that the page costs a node in [historyStep] while nobody looks.
func BenchmarkRecord(b *testing.B) {
	h := &countingPage(b, 2).history
	now := time.Now()
	for b.Loop() {
		now = now.Add(historyStep)
		h.record(b.Context(), now)
	}
}
