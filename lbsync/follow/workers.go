package follow

import (
	"context"
	"sync"
)

// workers runs one goroutine for each member of a set that changes. It is not safe for concurrent use.
type workers[T comparable] struct {
	group sync.WaitGroup
	stops map[T]context.CancelFunc
}

// set calls run for each new member, and ends the contexts of those that have left. A member may be named twice.
func (w *workers[T]) set(ctx context.Context, members []T, run func(T, context.Context)) {
	stops := make(map[T]context.CancelFunc, len(members))
	for _, m := range members {
		if stop, runs := w.stops[m]; runs {
			stops[m] = stop
		} else if stops[m] == nil {
			own, stop := context.WithCancel(ctx)
			stops[m] = stop
			w.group.Go(func() { run(m, own) })
		}
	}
	for m, stop := range w.stops {
		if stops[m] == nil {
			stop()
		}
	}
	w.stops = stops
}

// stop ends all goroutines and waits for them.
func (w *workers[T]) stop() {
	for _, stop := range w.stops {
		stop()
	}
	w.group.Wait()
}
