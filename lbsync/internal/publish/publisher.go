// Package publish writes into the registry what load balancers run. A [Reporter] enrols the load balancers of one lbsync as members, and
// reports their hosts. A [Publisher] keeps the report of one load balancer on one topic.
package publish

import (
	"cmp"
	"context"
	"errors"
	"sync/atomic"
	"time"

	"rollcall/internal/base/notify"
	"rollcall/internal/base/sleep"
	"rollcall/internal/model/reports"
)

const (
	// writeGap is the pause between two writes.
	writeGap = 20 * time.Millisecond
	// retryDelay is the pause after a failed write.
	retryDelay = time.Second
)

// ErrSucceeded is the cause with which to end the context of [Publisher.Run] if another Publisher continues.
var ErrSucceeded = errors.New("replaced by a new configuration")

// An Encoder returns the text of a report with a header.
type Encoder func(reports.Header) string

// A Publisher keeps one load balancer's report on one topic in the registry.
type Publisher struct {
	topic   *reports.Topic
	encode  atomic.Pointer[Encoder] // nil while there is nothing to report
	changed chan struct{}           // one slot

	// Only Run uses these.
	header reports.Header
	key    string // where the registry has the report; it changes when the load balancer is enrolled
}

// New returns a Publisher that has nothing to report yet.
func New(topic *reports.Topic, header reports.Header) *Publisher {
	return &Publisher{topic: topic, header: header, changed: make(chan struct{}, 1)}
}

// Inherit takes over the key of the previous configuration. Neither Publisher may be running.
func (p *Publisher) Inherit(previous *Publisher) {
	p.key = previous.key
	p.header.Member = previous.header.Member
}

// Set replaces the report, from any goroutine. It is encoded only when it is written, so a burst of changes costs one encoding.
func (p *Publisher) Set(encode Encoder) {
	p.encode.Store(&encode)
	notify.Wake(p.changed)
}

// Run writes and renews the report until ctx ends. Then it withdraws the report: the member says whether waits still need the load
// balancer. Run does nothing if to is nil.
func (p *Publisher) Run(ctx context.Context, to *Reporter) {
	if to == nil {
		return
	}
	enrolled := to.ids.watch()
	defer to.ids.unwatch(enrolled)
	var renew <-chan time.Time
	var sent string
	text := p.text(to)
	for ctx.Err() == nil {
		if text != sent {
			sent = text
			renew = time.After(p.write(ctx, to, text))
			sleep.For(ctx, writeGap)
		}
		select {
		case <-p.changed:
			text = p.text(to)
		case <-enrolled:
			text = p.text(to)
		case <-renew:
			sent = ""
		case <-ctx.Done():
		}
	}
	if !errors.Is(context.Cause(ctx), ErrSucceeded) {
		p.withdraw(ctx, to)
	}
}

// text returns the report with the load balancer's current ID. It is empty until the first call of Set.
func (p *Publisher) text(to *Reporter) string {
	encode := p.encode.Load()
	if encode == nil {
		return ""
	}
	p.header.Member = cmp.Or(to.MemberID(p.header.Config), p.header.Member)
	return (*encode)(p.header)
}

// write returns the time until the next write of the same text.
func (p *Publisher) write(ctx context.Context, to *Reporter, text string) time.Duration {
	began := time.Now()
	key := p.topic.Key(to.Root, p.header)
	err := to.put(ctx, key, text, reports.TTL)
	if p.key != key { // After the write, so that readers see no gap.
		p.withdraw(ctx, to)
		p.key = key
	}
	if err != nil { // The reports about hosts fail too, and are logged.
		return retryDelay
	}
	return reports.TTL/3 - time.Since(began)
}

func (p *Publisher) withdraw(ctx context.Context, to *Reporter) {
	if p.key == "" {
		return
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), leaveTimeout)
	defer cancel()
	_ = to.Put(ctx, p.key, "", time.Second) // Otherwise it expires.
}
