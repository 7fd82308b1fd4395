package client

import (
	"context"
	"errors"
	"time"
)

// passiveInterval is how often a passive watch looks whether the client has moved to another node.
const passiveInterval = time.Second

var errMoved = errors.New("the client has moved to another node")

// supervise returns the context of one poll. It ends when the watch has to leave its node, and its cause says why.
func (w *Watcher) supervise(ctx context.Context) (_ context.Context, stop func()) {
	if !w.passive {
		return w.client.supervise(ctx, w.visit, patience{silence: watchSilence, grace: probeGrace})
	}
	ctx, cancel := context.WithCancelCause(ctx)
	v := w.visit
	go func() {
		for sleep(ctx, passiveInterval) == nil {
			nodes := w.client.nodes
			if nodes.first() != v.place || nodes.state(v.place).isShared && nodes.isAbandoned(v) {
				cancel(errMoved)
			}
		}
	}()
	return ctx, func() { cancel(nil) }
}
