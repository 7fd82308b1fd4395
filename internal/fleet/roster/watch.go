package roster

import (
	"context"

	"rollcall/registry/client"
)

// Watch signals each change of a key, or below it, until ctx ends. It may miss a change; a wait also reads without a signal.
func Watch(ctx context.Context, c *client.Client, key string, after uint64, changed chan<- struct{}) {
	watcher := c.Watch(key, client.WatchOptions{AfterIndex: after, Recursive: true})
	for ctx.Err() == nil {
		_, err := watcher.Next(ctx)
		switch {
		case client.IsLostPlace(err):
			watcher = c.Watch(key, client.WatchOptions{Recursive: true})
		case err != nil && !client.IsUnavailable(err):
			return
		}
		select {
		case changed <- struct{}{}:
		default:
		}
	}
}
