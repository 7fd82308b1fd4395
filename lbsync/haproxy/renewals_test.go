package haproxy

import (
	"context"
	"slices"
	"strings"
	"testing"

	"rollcall/lbsync/internal/haproxyapi"
)

// newLateRig has two hosts that fail open. The polls have stopped, so that HAProxy has taken out both.
func newLateRig(t *testing.T) (r *liveRig, a, b *checkedHost) {
	t.Helper()
	a = newCheckedHost(t, "127.0.0.2", "a")
	b = newCheckedHost(t, "127.0.0.3", "b")
	r, stop := newHealthRig(t, a.addr, b.addr)
	r.awaitHealth(t, a, b)
	stop()
	a.sick.Store(true)
	b.sick.Store(true)
	r.awaitHealth(t)
	r.driver.health.poll(t.Context(), []string{"frontends"})
	r.awaitHealth(t)
	return r, a, b
}

// pollOnce returns the overrides in each batch of a poll, such as "up up".
func (r *liveRig) pollOnce(t *testing.T) (batches []string) {
	t.Helper()
	r.driver.health.runtime = through(r.driver.runtime, func(next haproxyapi.Sender) haproxyapi.Sender {
		return senderFunc(func(ctx context.Context, command string, more ...string) (string, error) {
			var overrides []string
			for _, one := range append([]string{command}, more...) {
				if _, health, isOverride := strings.Cut(one, " health "); isOverride {
					overrides = append(overrides, health)
				}
			}
			batches = append(batches, strings.Join(overrides, " "))
			return next.Send(ctx, command, more...)
		})
	})
	r.driver.health.poll(t.Context(), []string{"frontends"})
	return batches
}

func TestFailingOpenIsRenewedInOneRoundTrip(t *testing.T) {
	t.Parallel()
	r, a, _ := newLateRig(t)
	if got := r.pollOnce(t); !slices.Equal(got, []string{"up up"}) {
		t.Errorf("while both fail: %q", got)
	}
	r.awaitHealth(t)
	a.sick.Store(false)
	r.awaitHealth(t, a)
	if got := r.pollOnce(t); !slices.Equal(got, []string{"up up", "down", ""}) {
		t.Errorf("when one has recovered: %q", got)
	}
	if got := r.pollOnce(t); !slices.Equal(got, []string{""}) {
		t.Errorf("afterwards: %q", got)
	}
}

func TestReloadKeepsHostsWhoseRenewalIsLate(t *testing.T) {
	t.Parallel()
	r, a, b := newLateRig(t)
	r.mustBring(t, a.addr, b.addr)
	file := string(r.driver.forReload([]byte(readFile(t, r.config))))
	if strings.Contains(file, "disabled") || strings.Count(file, standInSuffix) != 2 {
		t.Errorf("the file for a reload is:\n%s", file)
	}
}
