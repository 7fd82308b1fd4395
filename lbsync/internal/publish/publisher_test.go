package publish

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"rollcall/internal/model/reports"
)

// A running is a Publisher whose writes are recorded, each with its time and the ID that its key is for.
type running struct {
	*Publisher
	to     *Reporter
	err    error
	writes []string
}

func newRunning() *running {
	r := &running{Publisher: New(reports.Routes, reports.Header{Name: "lb1", Config: "f"})}
	began := time.Now()
	r.to = &Reporter{Put: func(_ context.Context, key, value string, _ time.Duration) error {
		owner := "nobody"
		if key == reports.Routes.Key("", reports.Header{Name: "lb1", Config: "f", Member: "id"}) {
			owner = "id"
		}
		r.writes = append(r.writes, fmt.Sprintf("%v %s=%s", time.Since(began), owner, value))
		return r.err
	}}
	return r
}

func (r *running) say(text string) {
	r.Set(func(h reports.Header) string { return text + h.Member })
}

func (r *running) runFor(ctx context.Context, d time.Duration, cause error) {
	ctx, cancel := context.WithTimeoutCause(ctx, d, cause)
	defer cancel()
	r.Run(ctx, r.to)
}

func TestPublisher(t *testing.T) {
	for name, c := range map[string]struct {
		play func(context.Context, *running)
		want []string
	}{
		"nothing to report": {func(ctx context.Context, r *running) { r.runFor(ctx, time.Minute, nil) }, nil},
		"renewed, and withdrawn at the end": {func(ctx context.Context, r *running) {
			r.say("a")
			time.AfterFunc(time.Second, func() { r.say("a") })
			time.AfterFunc(6*time.Second, func() { r.say("b") })
			r.runFor(ctx, 7*time.Second, nil)
		}, []string{"0s nobody=a", "5s nobody=a", "6s nobody=b", "7s nobody="}},
		"it moves without a gap": {func(ctx context.Context, r *running) {
			r.say("a")
			time.AfterFunc(time.Second, func() { r.to.ids.set("f", "id") })
			r.runFor(ctx, 2*time.Second, ErrSucceeded)
		}, []string{"0s nobody=a", "1s id=aid", "1s nobody="}},
		"a failed write is repeated": {func(ctx context.Context, r *running) {
			r.err = errors.New("no node answers")
			r.say("a")
			r.runFor(ctx, 1500*time.Millisecond, ErrSucceeded)
		}, []string{"0s nobody=a", "1s nobody=a"}},
		"a new configuration keeps the key": {func(ctx context.Context, r *running) {
			r.to.ids.set("f", "id")
			r.say("a")
			r.runFor(ctx, time.Second, ErrSucceeded)
			previous := r.Publisher
			r.Publisher = newRunning().Publisher
			r.to = &Reporter{Put: r.to.Put}
			r.Inherit(previous)
			r.say("b")
			r.runFor(ctx, time.Second, nil)
		}, []string{"0s id=aid", "1s id=bid", "2s id="}},
	} {
		synctest.Test(t, func(t *testing.T) {
			r := newRunning()
			c.play(t.Context(), r)
			if !slices.Equal(r.writes, c.want) {
				t.Errorf("%s: wrote %q, want %q", name, r.writes, c.want)
			}
		})
	}
}
