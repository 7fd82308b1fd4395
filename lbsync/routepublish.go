package lbsync

import (
	"context"
	"errors"
	"time"

	"rollcall/lbsync/reports"
	"rollcall/lbsync/timing"
)

const (
	// routeReportGap is the pause between two reports about routes.
	routeReportGap = 20 * time.Millisecond
	// routeReportTimeout limits the time for one of them, and withdrawTimeout that for the last one.
	routeReportTimeout, withdrawTimeout = 5 * time.Second, time.Second
)

// reportRoutes keeps a router's report in the registry until ctx ends. Then it withdraws it: whether anybody has to wait for the balancer
// is for its member to say.
func reportRoutes(ctx context.Context, r *router, to *reports.Reporter) {
	put := func(ctx context.Context, key, text string, ttl, timeout time.Duration) error {
		ctx, cancel := context.WithTimeout(ctx, timeout)
		defer cancel()
		return to.Put(ctx, key, text, ttl)
	}
	withdraw := func() {
		if r.reportKey != "" {
			_ = put(context.WithoutCancel(ctx), r.reportKey, "", time.Second, withdrawTimeout) // Else it expires.
		}
	}
	tick := time.NewTicker(r.delays.RestartCheck)
	defer tick.Stop()
	var sent string
	for renewAt := (time.Time{}); ctx.Err() == nil; {
		r.setMember(to.MemberID(r.snapshot().Config))
		report := r.snapshot()
		if text := report.Text(); report.Services != nil && (text != sent || time.Now().After(renewAt)) {
			if key := report.Key(to.Root); key != r.reportKey {
				withdraw()
				r.reportKey = key
			}
			sent, renewAt = text, time.Now().Add(reports.TTL/3)
			if put(ctx, r.reportKey, text, reports.TTL, routeReportTimeout) != nil { // The reports about hosts fail, too, and are logged.
				renewAt = time.Now().Add(time.Second)
			}
			timing.Sleep(ctx, routeReportGap)
		}
		select {
		case <-r.reported:
		case <-tick.C:
		case <-ctx.Done():
		}
	}
	if !errors.Is(context.Cause(ctx), ErrSucceeded) {
		withdraw()
	}
}
