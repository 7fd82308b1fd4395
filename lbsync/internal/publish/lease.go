// Package publish writes what load balancers serve into the registry.
package publish

import (
	"context"
	"errors"
	"time"

	"rollcall/internal/base/sleep"
	"rollcall/internal/model/reports"
)

const (
	// writeGap is the pause between two writes.
	writeGap        = 20 * time.Millisecond
	writeTimeout    = 5 * time.Second
	withdrawTimeout = time.Second
)

// ErrSucceeded is the cause with which to end the context of [Lease.Keep] if a copy of the lease continues.
var ErrSucceeded = errors.New("replaced by a new configuration")

// A Source has the report.
type Source struct {
	// Current returns an empty key while there is nothing to report. It is called after each signal of Changed, and once per Interval.
	Current  func() (key, text string)
	Changed  <-chan struct{}
	Interval time.Duration
}

// A Lease remembers where the registry has the report. The key changes when the load balancer is enrolled.
type Lease struct {
	key string
}

// Keep writes and renews the report until ctx ends. Then it withdraws it: the member record says whether anybody still has to wait for the
// load balancer.
func (l *Lease) Keep(ctx context.Context, to *Reporter, from Source) {
	tick := time.NewTicker(from.Interval)
	defer tick.Stop()
	var sent string
	var renewAt time.Time
	for ctx.Err() == nil {
		key, text := from.Current()
		if key != "" && (text != sent || time.Now().After(renewAt)) {
			sent = text
			renewAt = l.write(ctx, to, key, text)
			sleep.For(ctx, writeGap)
		}
		select {
		case <-from.Changed:
		case <-tick.C:
		case <-ctx.Done():
		}
	}
	if !errors.Is(context.Cause(ctx), ErrSucceeded) {
		l.withdraw(ctx, to)
	}
}

func (l *Lease) write(ctx context.Context, to *Reporter, key, text string) (renewAt time.Time) {
	renewAt = time.Now().Add(reports.TTL / 3)
	ctx, cancel := context.WithTimeout(ctx, writeTimeout)
	defer cancel()
	if err := to.Put(ctx, key, text, reports.TTL); err != nil { // The reports about hosts fail too, and are logged.
		renewAt = time.Now().Add(time.Second)
	}
	if l.key != key { // After the write, so that readers see no gap.
		l.withdraw(ctx, to)
		l.key = key
	}
	return renewAt
}

func (l *Lease) withdraw(ctx context.Context, to *Reporter) {
	if l.key == "" {
		return
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), withdrawTimeout)
	defer cancel()
	_ = to.Put(ctx, l.key, "", time.Second) // Otherwise it expires.
}
