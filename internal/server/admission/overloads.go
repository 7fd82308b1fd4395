package admission

import (
	"context"
	"log/slog"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"rollcall/internal/base/sleep"
)

// logInterval is how often the log follows the state of the queue.
const logInterval = 2 * time.Second

// LogOverloads says when an overload begins and ends, until ctx ends.
func (q *Queue) LogOverloads(ctx context.Context, log *slog.Logger) {
	var since time.Time
	for sleep.For(ctx, logInterval) {
		switch {
		case since.IsZero() && q.IsOverloaded():
			since = time.Now()
			log.WarnContext(ctx, "more clients connect than the CPU can admit; they wait in turn, and leases run slower", "waiting", q.Waiting())
		case !since.IsZero() && q.Waiting() == 0:
			log.InfoContext(ctx, "all waiting clients are admitted", "after", time.Since(since).Round(time.Second).String())
			since = time.Time{}
		}
	}
}

// Collector returns the gauge of [Queue.Waiting].
func (q *Queue) Collector() prometheus.Collector {
	opts := prometheus.GaugeOpts{Name: "rollcall_tls_handshakes_waiting", Help: "TLS handshakes that wait for their turn."}
	return prometheus.NewGaugeFunc(opts, func() float64 { return float64(q.Waiting()) })
}
