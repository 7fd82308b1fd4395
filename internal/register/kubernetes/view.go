package kubernetes

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"rollcall/internal/base/faults"
	"rollcall/internal/base/sleep"
)

// lostAfter is how long a process may be without a listing before it has lost the API.
const lostAfter = 5 * time.Second

// A view follows the slices. A process that does not write has one too, so that it knows whether it can take over.
type view struct {
	log    *slog.Logger
	faults *faults.Set

	mu       sync.Mutex  // guards what follows, also during a call of listener
	current  bool        // false between the end of a watch and the next listing
	deadline *time.Timer // runs or has fired while current is false
	lost     bool
	failing  bool // the log has the failure
	listener func(map[string]endpointSlice)
	endWatch context.CancelFunc
}

// run follows the API until ctx ends.
func (v *view) run(ctx context.Context, api *API, namespace string) {
	v.expectListing(ctx)
	for ctx.Err() == nil {
		began := time.Now()
		watching, stop := context.WithCancel(ctx)
		v.mu.Lock()
		v.endWatch = stop
		v.mu.Unlock()
		if err := api.watch(watching, namespace, func(all map[string]endpointSlice) { v.set(watching, all) }); err != nil {
			v.mu.Lock()
			v.fail(watching, err)
			v.mu.Unlock()
		}
		v.expectListing(ctx)
		sleep.For(watching, time.Second-time.Since(began))
		stop()
	}
}

// expectListing gives the API until lostAfter to list them. An API that hangs returns no error in that time.
func (v *view) expectListing(ctx context.Context) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.current = false; v.deadline != nil {
		return
	}
	v.deadline = time.AfterFunc(lostAfter, func() {
		v.mu.Lock()
		defer v.mu.Unlock()
		if v.lost = !v.current; v.lost && !v.failing {
			v.fail(ctx, fmt.Errorf("timed out after %v", lostAfter))
		}
	})
}

// fail records a failure of the API. The caller holds mu.
func (v *view) fail(ctx context.Context, err error) {
	if ctx.Err() != nil {
		return
	}
	if !v.failing {
		v.log.WarnContext(ctx, "failed to list pods from Kubernetes; keeping their entries", "error", err)
	}
	v.failing = true
	v.faults.Note(faults.Source, "Kubernetes", err)
}

func (v *view) set(ctx context.Context, all map[string]endpointSlice) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.deadline != nil {
		v.deadline.Stop()
	}
	if v.lost {
		v.log.InfoContext(ctx, "listing pods from Kubernetes recovered")
	}
	v.current, v.deadline, v.lost, v.failing = true, nil, false, false
	v.faults.Note(faults.Source, "Kubernetes", nil)
	if v.listener != nil && ctx.Err() == nil {
		v.listener(all)
	}
}

// listen has a function called with a new listing, and after each change; nil ends that. The present watch may hang on old slices.
func (v *view) listen(listener func(map[string]endpointSlice)) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.listener = listener; listener != nil && v.endWatch != nil {
		v.endWatch()
	}
}

func (v *view) isCurrent() bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.current
}

func (v *view) isLost() bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.lost
}
