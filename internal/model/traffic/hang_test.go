package traffic

import (
	"testing"
	"time"

	"rollcall/internal/model/healthcheck"
)

func TestBusyOrHung(t *testing.T) {
	t.Parallel()
	const passes, stalled, slow, unresponsive = healthcheck.None, healthcheck.Stalled, healthcheck.Slow, healthcheck.Unresponsive
	var (
		nothing      = func(*balancer) {}
		waits        = func(b *balancer) { b.begin(3) }
		answers      = func(b *balancer) { b.answer(1) }
		othersAnswer = func(b *balancer) { b.Cached++ }
		givesUp      = func(b *balancer) { b.begin(1); b.abort(1); b.Cached++ }
		streams      = func(b *balancer) { b.begin(4); b.respond(4) }
		downloads    = func(b *balancer) { b.begin(1); b.server.Sent += 100_000 }
		pings        = func(b *balancer) { b.begin(1); b.server.Sent += 4_000 }
		timesOut     = func(b *balancer) { b.fail(9); b.server.Sent += 100_000 }
		waitsAlone   = func(b *balancer) { waits(b); othersAnswer(b) }
	)
	type period struct {
		seconds int
		check   healthcheck.Failure
		each    func(*balancer)
		want    Progress
	}
	for name, tt := range map[string]struct {
		backend Backend
		periods []period
	}{
		"a deadlock":             {periods: []period{{14, stalled, waits, Pausing}, {2, stalled, waits, Hung}, {2, passes, nothing, 0}}},
		"without visitors":       {periods: []period{{14, stalled, nothing, Pausing}, {2, stalled, nothing, Hung}}},
		"the agent is late":      {periods: []period{{12, passes, waits, 0}, {6, stalled, waits, Hung}}},
		"a backup has served":    {periods: []period{{16, stalled, nothing, Hung}, {600, stalled, othersAnswer, Hung}}},
		"it answers again":       {periods: []period{{16, stalled, waits, Hung}, {2, stalled, answers, Progressing}}},
		"it answers its check":   {periods: []period{{16, stalled, nothing, Hung}, {60, slow, nothing, Pausing}}},
		"a very long queue":      {periods: []period{{60, stalled, answers, Progressing}, {60, unresponsive, answers, Progressing}}},
		"slow, then hung":        {periods: []period{{20, slow, answers, Progressing}, {14, slow, waits, Pausing}, {4, slow, waits, Hung}}},
		"slow, and one has left": {periods: []period{{2, slow, givesUp, Pausing}, {60, slow, nothing, Pausing}}},
		"one of many":            {periods: []period{{40, stalled, othersAnswer, Pausing}, {18, stalled, givesUp, Hung}}},
		"lbsync starts late":     {periods: []period{{2, unresponsive, nothing, Hung}}},
		"TCP":                    {Backend{TCP: true}, []period{{30, stalled, waits, 0}}},
		"usually slow":           {Backend{ResponseTime: 20 * time.Second}, []period{{36, stalled, waits, Pausing}, {4, stalled, waits, Hung}}},
		"downloads":              {periods: []period{{2, passes, streams, 0}, {56, stalled, downloads, Pausing}, {4, stalled, downloads, Hung}}},
		"the downloads stop":     {periods: []period{{2, passes, streams, 0}, {20, stalled, downloads, Pausing}, {10, stalled, waits, Hung}}},
		"pings in a deadlock":    {periods: []period{{2, passes, streams, 0}, {16, stalled, pings, Hung}}},
		"large error pages":      {periods: []period{{2, passes, streams, 0}, {16, stalled, timesOut, Hung}}},
		"a response timeout, and others answer": {
			Backend{ResponseTimeout: time.Hour},
			[]period{{56, stalled, waitsAlone, Pausing}, {4, unresponsive, waitsAlone, Hung}},
		},
		"a response timeout": {
			Backend{ResponseTimeout: 2 * time.Minute},
			[]period{{60, stalled, waits, Pausing}, {56, unresponsive, waits, Pausing}, {4, unresponsive, waits, Hung}},
		},
	} {
		b := newBalancer()
		b.Backend = tt.backend
		for i, p := range tt.periods {
			b.server.Timeout = p.check
			b.run(p.seconds, func() { p.each(b) })
			if got := b.meter.Progress(b.now, "web")[addr]; got != p.want {
				t.Errorf("%s, period %d: the guard gets %d, want %d", name, i, got, p.want)
			}
			if got := b.service().Hangs(addr, p.check); got != (p.want == Hung) {
				t.Errorf("%s, period %d: for the status, hung is %v", name, i, got)
			}
		}
	}
}
