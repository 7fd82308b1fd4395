package page

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"rollcall/internal/base/sleep"
	"rollcall/internal/fleet/snapshot"
	"rollcall/internal/model/pool"
)

const (
	// historySpan is how far back the graphs go, and historyStep the time between two of their points.
	historySpan, historyStep = 15 * time.Minute, 10 * time.Second
	// maxRecorded is how many services a frame has: the busiest.
	maxRecorded = 1000
)

// A history keeps what the load balancers have counted, also while nobody looks. The store's own history cannot: the reports of a large
// deploy push the counters out of it within a minute.
type history struct {
	mu     sync.Mutex      // guards the fields below
	source snapshot.Source // with the directories of reports that the latest look has found
	frames []frame         // the oldest first
}

// A frame has the rates at one time, by the names of the services in lbsync.yaml. It never changes.
type frame struct {
	at    time.Time
	rates map[string]rate
}

// A rate is requests per second, and the part of them that has failed.
type rate struct{ requests, failed float32 }

// Run records the traffic for the graphs until ctx ends.
func (p *Page) Run(ctx context.Context) {
	for sleep.For(ctx, historyStep) {
		p.history.record(ctx, time.Now())
	}
}

func (h *history) record(ctx context.Context, now time.Time) {
	h.mu.Lock()
	defer h.mu.Unlock()
	next := h.read(ctx, now)
	if last := len(h.frames) - 1; last >= 0 && maps.Equal(h.frames[last].rates, next.rates) {
		next.rates = h.frames[last].rates // Most frames share their memory.
	}
	h.frames = slices.DeleteFunc(h.frames, func(f frame) bool { return now.Sub(f.at) >= historySpan })
	h.frames = append(h.frames, next)
}

// until returns the recorded frames and the present one.
func (h *history) until(ctx context.Context, now time.Time, elsewhere []string) []frame {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.source.Elsewhere = elsewhere
	return append(slices.Clone(h.frames), h.read(ctx, now))
}

func (h *history) read(ctx context.Context, now time.Time) frame {
	f := frame{at: now, rates: map[string]rate{}}
	summaries, _, _ := h.source.ReadTraffic(ctx) // A store never fails.
	for _, summary := range summaries {
		for name, counted := range summary.Services {
			if !pool.IsServiceName(name) {
				continue
			}
			sum := f.rates[name]
			seconds := float32(max(counted.Seconds, 1))
			sum.requests += float32(max(counted.Requests, counted.Failed, 0)) / seconds
			sum.failed += float32(max(counted.Failed, 0)) / seconds
			f.rates[name] = sum
		}
	}
	if len(f.rates) > maxRecorded {
		f.rates = busiest(f.rates)
	}
	return f
}

func busiest(all map[string]rate) map[string]rate {
	names := slices.SortedFunc(maps.Keys(all), func(a, b string) int {
		return cmp.Or(cmp.Compare(all[b].requests, all[a].requests), cmp.Compare(a, b))
	})
	kept := make(map[string]rate, maxRecorded)
	for _, name := range names[:maxRecorded] {
		kept[name] = all[name]
	}
	return kept
}
