package lbsyncd

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"rollcall/internal/model/dirs"
	"rollcall/internal/model/pool"
	"rollcall/internal/model/reports"
	"rollcall/lbsync/config"
	"rollcall/lbsync/follow"
)

// A sparseSource has an entry in at most one directory.
type sparseSource struct {
	follow.Source
	dir string
	err error
}

func (s sparseSource) List(_ context.Context, dir string) (follow.Listing, error) {
	if dir == s.dir {
		return follow.Listing{Entries: []pool.Entry{{Key: "one"}}}, nil
	}
	return follow.Listing{}, s.err
}

func TestVacancy(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		later  sparseSource
		report string
		want   bool
	}{
		"a new cluster":                {want: true},
		"a load balancer enrols again": {later: sparseSource{dir: reports.MemberDir(dirs.Reports)}},
		"a host registers":             {later: sparseSource{dir: "/services/web"}},
		"the registry does not answer": {later: sparseSource{err: context.DeadlineExceeded}},
		"load balancers do not report": {report: config.ReportOff},
	} {
		synctest.Test(t, func(t *testing.T) {
			cfg := &config.Config{Report: tt.report, Services: map[string]config.Service{"web": {Prefix: "/services/web"}}}
			var v vacancy
			v.observe(t.Context(), sparseSource{}, cfg)
			if v.isCertain() {
				t.Errorf("%s: certain immediately", name)
			}
			time.Sleep(reports.TTL)
			v.observe(t.Context(), tt.later, cfg)
			if v.isCertain() != tt.want {
				t.Errorf("%s: certain is not %v", name, tt.want)
			}
		})
	}
}
