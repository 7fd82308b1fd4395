package routes

import (
	"context"
	"maps"
	"testing"
	"testing/synctest"
	"time"

	"rollcall/internal/model/route"
	"rollcall/lbsync/internal/publish"
)

// The report's key changes when the load balancer gets its id. Readers find a report at every moment.
func TestReportMovesWithoutGap(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, stop := context.WithCancelCause(t.Context())
		stored := map[string]string{}
		to := &publish.Reporter{Put: func(_ context.Context, key, value string, _ time.Duration) error {
			if stored[key] = value; value == "" {
				delete(stored, key)
			}
			if len(stored) == 0 {
				t.Error("the registry has no report")
			}
			return nil
		}}
		r := &reporter{report: route.Report{Name: "lb1", Services: []string{"web"}}}
		time.AfterFunc(time.Second, func() { r.setMember("0123abcd") })
		time.AfterFunc(3*time.Second, func() { stop(ErrSucceeded) })
		r.run(ctx, to, time.Second)
		if want := r.snapshot(); !maps.Equal(stored, map[string]string{want.Key(""): want.Text()}) {
			t.Errorf("the registry has %v", stored)
		}
	})
}
