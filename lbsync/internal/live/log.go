package live

import (
	"context"
	"log/slog"
)

type logKey struct{}

// Log returns the target's log for the context of a driver's Reload. For any other context it discards.
func Log(ctx context.Context) *slog.Logger {
	if log, ok := ctx.Value(logKey{}).(*slog.Logger); ok {
		return log
	}
	return slog.New(slog.DiscardHandler)
}

// reloadContext returns the context for a driver's Reload. It does not end.
func (b *Balancer) reloadContext(ctx context.Context) context.Context {
	return context.WithValue(context.WithoutCancel(ctx), logKey{}, b.o.Log)
}
