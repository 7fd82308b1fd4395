package kubernetes

import (
	"context"
	"crypto/rand"
	"log/slog"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"rollcall/internal/base/sleep"
	"rollcall/registry/client"
)

const (
	// leaseTTL is how long it takes until another process works in the place of a dead one.
	leaseTTL = 5 * time.Second
	// leaseInterval is the time between two attempts to get the lease, or to keep it.
	leaseInterval = time.Second
	// offered ends the value of a lease whose holder has lost the API.
	offered = " without the API"
)

// A lease says which process writes. A holder that has lost the API offers it, and keeps it until a process with the API takes it: somebody
// has to renew the entries, also if all have lost the API.
type lease struct {
	client *client.Client
	key    string
	view   *view
	log    *slog.Logger

	me     string
	isAway bool // the last request to the registry has failed

	// wasMissing is set whenever the key is missing, as in a registry that has lost its data. Its reader clears it.
	wasMissing atomic.Bool
}

// lead runs work whenever this process has the lease, until ctx ends. The registry has no locks, so two may work for a moment, or
// during a network partition. They write the same then.
func (l *lease) lead(ctx context.Context, work func(context.Context)) {
	host, _ := os.Hostname() // It is for people.
	l.me = host + " " + rand.Text()
	for ; ctx.Err() == nil; sleep.For(ctx, leaseInterval) {
		if !l.holds(ctx, false) {
			continue
		}
		l.log.InfoContext(ctx, "became the leader; this process now syncs pods to the registry")
		working, stop := context.WithCancel(ctx)
		var running sync.WaitGroup
		running.Go(func() { work(working) })
		for l.holds(ctx, true) {
			sleep.For(ctx, leaseInterval)
		}
		stop()
		running.Wait()
		if ctx.Err() == nil {
			l.log.InfoContext(ctx, "not the leader; another process now syncs pods to the registry")
		}
	}
	ending, cancel := context.WithTimeout(context.WithoutCancel(ctx), leaseInterval)
	defer cancel()
	_, _ = l.client.Delete(ending, l.key, client.DeleteOptions{PrevValue: l.value()}) // Otherwise it is another's, or expires.
}

// holds gets or keeps the lease, and reports whether this process has it. Without an answer that stays as it was.
func (l *lease) holds(ctx context.Context, had bool) bool {
	has, err := l.claim(ctx)
	wasAway := l.isAway
	l.isAway = err != nil && !client.IsTestFailed(err) && !client.IsExists(err) && !client.IsNotFound(err)
	if l.isAway && !wasAway && ctx.Err() == nil {
		l.log.WarnContext(ctx, "operation failed; retrying", "action", "acquire the leader lease", "error", err)
	}
	return ctx.Err() == nil && (has || l.isAway && had)
}

// claim writes the lease if it is free, is this process's, or is offered while this process has the API.
func (l *lease) claim(ctx context.Context) (has bool, err error) {
	options := client.SetOptions{TTL: leaseTTL}
	switch resp, err := l.client.Get(ctx, l.key, client.GetOptions{}); {
	case client.IsNotFound(err):
		options.PrevExist = client.PrevAbsent
		l.wasMissing.Store(true)
	case err != nil:
		return false, err
	case strings.HasPrefix(resp.Node.Value, l.me), strings.HasSuffix(resp.Node.Value, offered) && l.view.isCurrent():
		// A heartbeat comes first, because RollcallEntriesDropped takes conditional writes for departures.
		if others, err := l.client.Renew(ctx, map[string]string{l.key: l.value()}, leaseTTL); len(others) == 0 {
			return err == nil, err
		}
		options.PrevValue = resp.Node.Value
	default:
		return false, nil
	}
	_, err = l.client.Set(ctx, l.key, l.value(), options)
	return err == nil, err
}

func (l *lease) value() string {
	if l.view.isLost() {
		return l.me + offered
	}
	return l.me
}
