package drains

import (
	"context"
	"sync"
	"time"

	"rollcall/internal/base/sleep"
	"rollcall/internal/model/drain"
)

// strandedPeriod is how often an undrain looks for stranded drains.
const strandedPeriod = time.Second

// endStranded ends the drains that have reached only an absent node, while an undrain waits for some targets. Such a drain may be somebody
// else's, so it ends only if a load balancer shows that it has the reason, or if the wait shows that none follows it. Call finish after
// the wait. Errors are ignored, since the operator has been warned.
func (o *Operator) endStranded(ctx context.Context, targets []target, reason string) (finish func(areServed bool)) {
	began := o.Client.Now()
	isEarlier := func(d drain.Mark) bool { return d.Reason == reason && !d.At.After(began) } // A later one is the next deploy's.
	stop := make(chan struct{})
	var group sync.WaitGroup
	for _, t := range targets {
		group.Go(func() {
			for sleep.Unless(ctx, stop, strandedPeriod) {
				_, _, _ = update(ctx, o.Source, string(t), func(s *state) bool { return s.isUnsure && s.remove(isEarlier) })
			}
		})
	}
	return func(areServed bool) {
		close(stop)
		group.Wait()
		if areServed {
			for _, t := range targets {
				_, _ = deleteMissing(ctx, o.Client, string(t))
			}
		}
	}
}
