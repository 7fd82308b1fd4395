package follow

import (
	"context"

	"rollcall/internal/base/notify"
)

// Wake sends a signal to a channel with one slot, if that has none already.
func Wake(signal chan<- struct{}) { notify.Wake(signal) }

// wake signals to all channels.
func wake(signals []chan<- struct{}) {
	for _, c := range signals {
		notify.Wake(c)
	}
}

func clearSignal(signal <-chan struct{}) {
	select {
	case <-signal:
	default:
	}
}

// untilSignal returns a context that a signal ends. It takes no signal after stop has returned.
func untilSignal(ctx context.Context, signal <-chan struct{}) (_ context.Context, stop func()) {
	if signal == nil {
		return ctx, func() {}
	}
	ctx, cancel := context.WithCancel(ctx)
	done := make(chan struct{})
	go func() {
		defer close(done)
		select {
		case <-signal:
			cancel()
		case <-ctx.Done():
		}
	}()
	return ctx, func() {
		cancel()
		<-done
	}
}
