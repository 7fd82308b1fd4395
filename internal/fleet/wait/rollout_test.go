package wait_test

import (
	"context"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"rollcall/internal/base/sleep"
	"rollcall/internal/fleet/snapshot"
	"rollcall/internal/fleet/wait"
)

func TestShortWaitNamesItsCause(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		read, ends time.Duration
		want       string
	}{
		{time.Millisecond, 2 * time.Second, "lb2"},
		{3 * time.Second, 3 * time.Second, "lb2"},
		{time.Hour, 5 * time.Second, "the registry"},
	} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			r := wait.NewRollout(t.Context(), snapshot.Source{}, 2*time.Second, io.Discard)
			defer r.Close()
			s, err := r.Await(t.Context(), func(ctx context.Context) (wait.Standing, error) {
				sleep.For(ctx, tt.read)
				return wait.Standing{Reasons: "lb2 has not confirmed"}, ctx.Err()
			})
			if took := time.Since(began); err != nil || took != tt.ends || !strings.HasPrefix(s.Reasons, tt.want) {
				t.Errorf("with reads of %v: %q after %v, error %v", tt.read, s.Reasons, took, err)
			}
		})
	}
}
