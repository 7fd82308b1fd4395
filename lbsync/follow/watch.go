package follow

import (
	"context"
	"errors"
	"sync"

	"rollcall/lbsync/timing"
)

// A prefixReader lists a prefix and applies its changes: a service, or a wildcard for all of its services.
type prefixReader interface {
	list(ctx context.Context) error
	// changes returns when it is time to list again. It sets relists to 0 if the watch has worked.
	changes(ctx context.Context, relists *int) error
	noteFailure(err error)
}

// freeRelists is how many listings in a row may follow each other without a pause because the watch was lost. After
// that there are pauses, so that a registry that loses every watch is not listed all the time.
const freeRelists = 5

// listAndWatch alternates between listing and watching until ctx ends.
func listAndWatch(ctx context.Context, delays timing.Delays, r prefixReader) {
	for failures, relists := 0, 0; ctx.Err() == nil; {
		err := r.list(ctx)
		if err == nil {
			failures = 0
			timing.Sleep(ctx, delays.ListGap)
			relists++
			err = r.changes(ctx, &relists)
			if relists > freeRelists {
				timing.Sleep(ctx, delays.RegistryRetry(relists-freeRelists))
			}
		}
		if err != nil && ctx.Err() == nil {
			failures++
			r.noteFailure(err)
			timing.Sleep(ctx, delays.RegistryRetry(failures))
		}
	}
}

// watchUntil calls applyNext until that fails or needs a listing, ctx ends, or a signal comes. It returns true only for the signal, and
// no error for a lost place or the end of ctx. It sets relists to 0 if the watch has worked.
func watchUntil(ctx context.Context, signal <-chan struct{}, applyNext func(context.Context) (valid bool, err error), relists *int) (bool, error) {
	wait, cancel := context.WithCancel(ctx)
	var group sync.WaitGroup
	defer group.Wait()
	defer cancel()
	group.Go(func() {
		select {
		case <-signal:
			cancel()
		case <-wait.Done():
		}
	})
	for {
		valid, err := applyNext(wait)
		switch {
		case errors.Is(err, ErrLostPlace), err == nil && !valid:
			return false, nil
		case wait.Err() != nil:
			*relists = 0
			return ctx.Err() == nil, nil
		case err != nil:
			return false, err
		}
		*relists = 0
	}
}
