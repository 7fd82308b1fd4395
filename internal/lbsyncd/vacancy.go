package lbsyncd

import (
	"cmp"
	"context"
	"time"

	"rollcall/internal/model/dirs"
	"rollcall/internal/model/reports"
	"rollcall/lbsync/config"
	"rollcall/lbsync/follow"
)

// A vacancy tells a new cluster from a registry that has lost its hosts. In that one, running load balancers still serve them, and a pod
// without hosts must not replace them.
type vacancy struct {
	since time.Time // zero unless the latest observation has found nothing
}

// observe looks for hosts and for load balancers. The source is nil unless a service has a wildcard.
func (v *vacancy) observe(ctx context.Context, source follow.Source, cfg *config.Config) {
	switch {
	case !isVacant(ctx, source, cfg):
		v.since = time.Time{}
	case v.since.IsZero():
		v.since = time.Now()
	}
}

// isCertain reports whether a running load balancer would have enrolled again by now.
func (v *vacancy) isCertain() bool {
	return !v.since.IsZero() && time.Since(v.since) >= reports.TTL
}

func isVacant(ctx context.Context, source follow.Source, cfg *config.Config) bool {
	if source == nil || cfg.Report == config.ReportOff {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, listTimeout)
	defer cancel()
	dirs := []string{reports.MemberDir(cmp.Or(cfg.Report, dirs.Reports))}
	for _, service := range cfg.Services {
		dirs = append(dirs, service.Prefix)
	}
	for _, dir := range dirs {
		listing, err := source.List(ctx, dir)
		if err != nil || len(listing.Entries) > 0 {
			return false
		}
	}
	return true
}
