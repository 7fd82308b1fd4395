package measure

import (
	"context"
	"fmt"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"
)

// A Timing is when step I of a steady load was done, and how long it took.
type Timing struct {
	I    int
	At   time.Time
	Took time.Duration
}

// Pace does something at a steady rate until ctx ends, whatever the systems do: step i is due i/rate seconds after the start,
// and is done by worker i modulo their number, at once if the worker was busy then. A step that is under way at the end is
// finished all the same. It fails with ErrDisturbed when the rate was not nearly kept: the figures would be those of another
// load.
func Pace(ctx context.Context, rate, workers int, do func(worker, i int) error) ([]Timing, error) {
	start := time.Now()
	found := make([][]Timing, workers)
	group, ctx := errgroup.WithContext(ctx)
	due := func(i int) time.Duration {
		return time.Until(start.Add(time.Duration(i) * time.Second / time.Duration(rate)))
	}
	for w := range workers {
		group.Go(func() error {
			for i := w; Pause(ctx, due(i)) == nil; i += workers {
				at := time.Now()
				if err := do(w, i); err != nil {
					return err
				}
				found[w] = append(found[w], Timing{i, at, time.Since(at)})
			}
			return nil
		})
	}
	err := group.Wait()
	all := slices.Concat(found...)
	if want := time.Since(start).Seconds() * float64(rate); err == nil && float64(len(all)) < 0.9*want {
		err = fmt.Errorf("%w: %d steps were done of %.0f that were due", ErrDisturbed, len(all), want)
	}
	return all, err
}
