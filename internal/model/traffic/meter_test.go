package traffic

import (
	"fmt"
	"math/rand/v2"
	"net/netip"
	"testing"
	"time"
)

var addr = netip.MustParseAddrPort("10.0.1.1:80")

// A balancer counts for one service with one host as HAProxy does, and is read every two seconds.
type balancer struct {
	Backend
	server   Server
	unrouted int64
	meter    Meter
	now      time.Time
}

func (b *balancer) begin(n int64) {
	b.Requests, b.server.Requests, b.server.Open = b.Requests+n, b.server.Requests+n, b.server.Open+n
}
func (b *balancer) respond(n int64) { b.server.Answered += n }
func (b *balancer) end(n int64)     { b.server.Open -= n }
func (b *balancer) abort(n int64)   { b.server.Aborted += n; b.end(n) }
func (b *balancer) answer(n int64)  { b.begin(n); b.respond(n); b.end(n) }
func (b *balancer) fail(n int64)    { b.begin(n); b.Failed += n; b.server.Failed += n; b.end(n) }
func (b *balancer) reload()         { b.Backend, b.server = Backend{}, Server{} }

// run has each step happen between two readings.
func (b *balancer) run(seconds int, step func()) {
	for range seconds / 2 {
		if step != nil {
			step()
		}
		b.now, b.server.Addr = b.now.Add(2*time.Second), addr
		b.Servers = map[string]Server{"a": b.server}
		b.meter.Add(b.now, Reading{Backends: map[string]Backend{"web": b.Backend}, Unrouted: b.unrouted})
	}
}

func (b *balancer) service() Service { return b.meter.Services(b.now)["web"] }

func newBalancer() *balancer {
	b := &balancer{now: time.Unix(1e9, 0)}
	b.run(2, nil)
	return b
}

func TestVerdicts(t *testing.T) {
	t.Parallel()
	works := func(b *balancer) { b.run(60, func() { b.answer(100) }) }
	hangs := func(b *balancer) { b.begin(3); b.run(18, nil) }
	for name, tt := range map[string]struct {
		play func(*balancer)
		want Verdict
	}{
		"no requests":                {func(b *balancer) { b.run(60, nil) }, Idle},
		"one answer":                 {func(b *balancer) { b.answer(1); b.run(50, nil) }, Answering},
		"an answer long ago":         {func(b *balancer) { b.answer(1); b.run(64, nil) }, Idle},
		"all fail after good days":   {func(b *balancer) { works(b); b.run(10, func() { b.fail(2) }) }, Failing},
		"all of few requests fail":   {func(b *balancer) { b.run(6, nil); failSlowly(b) }, Failing},
		"two hosts of three fail":    {func(b *balancer) { b.run(20, func() { b.answer(1); b.fail(2) }) }, Failing},
		"one host of two fails":      {func(b *balancer) { b.run(20, func() { b.answer(5); b.fail(5) }) }, Degraded},
		"a few errors":               {func(b *balancer) { b.run(60, func() { b.answer(100); b.fail(2) }) }, Answering},
		"four errors and no more":    {func(b *balancer) { b.fail(4); b.run(20, nil) }, Unclear},
		"the latest few have failed": {func(b *balancer) { works(b); b.fail(4); b.run(12, nil) }, Unclear},
		"the latest one waits":       {func(b *balancer) { works(b); b.begin(1); b.run(12, nil) }, Unclear},
		"the last ones time out":     {func(b *balancer) { hangs(b); b.run(40, nil); b.end(3); b.fail(9); b.run(12, nil) }, Unclear},
		"a burst has passed":         {func(b *balancer) { b.fail(50); b.run(64, nil) }, Idle},
		"it works again":             {func(b *balancer) { b.run(60, func() { b.fail(9) }); b.run(10, func() { b.answer(9) }) }, Answering},
		"the cache answers most":     {func(b *balancer) { b.run(20, func() { b.Requests += 99; b.Cached += 99; b.fail(1) }) }, Answering},

		"all hang before any timeout": {func(b *balancer) { works(b); hangs(b) }, Hanging},
		"the same clients wait on":    {func(b *balancer) { b.answer(50); hangs(b); b.run(600, nil) }, Hanging},
		"they hang in the queue":      {func(b *balancer) { b.begin(1); b.Queued = 2; b.run(18, nil) }, Hanging},
		"they wait behind downloads":  {func(b *balancer) { b.respond(1); b.begin(4); b.run(40, func() { b.server.Sent += 1e5 }) }, Unclear},
		"visitors give up":            {func(b *balancer) { b.run(22, func() { b.begin(1); b.abort(1) }) }, Hanging},
		"they gave up long ago":       {func(b *balancer) { b.begin(5); b.abort(5); b.run(40, func() { b.Requests++ }) }, Unclear},
		"a reload hides who waits":    {func(b *balancer) { hangs(b); b.reload(); b.run(20, nil) }, Hanging},
		"an answer ends a hang":       {func(b *balancer) { hangs(b); b.answer(1); b.run(2, nil) }, Answering},
		"all are busy for 14 s":       {func(b *balancer) { b.begin(9); b.run(14, nil) }, Unclear},
		"within the response timeout": {func(b *balancer) { b.ResponseTimeout = time.Minute; b.begin(9); b.run(58, nil) }, Unclear},
		"beyond the response timeout": {func(b *balancer) { b.ResponseTimeout = time.Minute; b.begin(9); b.run(62, nil) }, Hanging},
		"two slow requests":           {func(b *balancer) { b.begin(2); b.run(100, nil) }, Unclear},
		"slow requests beside others": {func(b *balancer) { b.begin(50); works(b) }, Answering},
		"long polls":                  {func(b *balancer) { b.ResponseTime = 30 * time.Second; b.begin(9); b.run(30, nil) }, Unclear},
		"long polls after a reload":   {func(b *balancer) { b.ResponseTime = time.Minute; works(b); b.reload(); hangs(b) }, Unclear},
		"WebSockets":                  {func(b *balancer) { b.begin(50); b.respond(50); b.run(100, nil) }, Idle},
		"WebSockets are closed":       {func(b *balancer) { b.begin(50); b.respond(50); b.run(80, nil); b.abort(9); b.run(20, nil) }, Idle},
		"the backend denies requests": {func(b *balancer) { b.begin(9); b.respond(9); b.run(80, func() { b.Requests += 5 }) }, Unclear},
		"a reload amid requests":      {func(b *balancer) { b.answer(1); b.begin(9); b.run(2, nil); b.reload(); b.run(20, nil) }, Answering},

		"TCP connections stay open": {func(b *balancer) { b.TCP = true; b.begin(9); b.Queued = 9; b.run(30, nil) }, Connecting},
		"TCP connections fail":      {func(b *balancer) { b.TCP = true; b.run(20, func() { b.fail(1) }) }, Failing},

		"no route, and visitors":     {func(b *balancer) { b.NoRoute = true; b.run(20, func() { b.unrouted++ }) }, Unrouted},
		"no route, and nobody comes": {func(b *balancer) { b.NoRoute = true; b.run(20, nil) }, Idle},
		"scanners ask for others":    {func(b *balancer) { b.run(20, func() { b.unrouted += 9 }) }, Idle},
	} {
		b := newBalancer()
		tt.play(b)
		if got := b.service().Verdict; got != tt.want || b.meter.Stats(b.now)["web"].Outage != tt.want.IsOutage() {
			t.Errorf("%s: %s, want %s", name, got, tt.want)
		}
	}
}

func failSlowly(b *balancer) {
	for range minFailures {
		b.fail(1)
		b.run(10, nil)
	}
}

func TestCountersRestart(t *testing.T) {
	t.Parallel()
	b := newBalancer()
	step := func() { b.answer(9); b.fail(1) }
	b.run(100, step)
	b.reload()
	b.run(20, step)
	want := Counts{Requests: 300, Failed: 30}
	if got := b.service(); got.Counts != want || got.Seconds != 60 || got.Hosts[addr].Counts != want {
		t.Errorf("the last minute: %+v", got)
	}
	if got := b.meter.Stats(b.now)["web"].Counts; got != (Counts{600, 60}) {
		t.Errorf("in all: %+v", got)
	}
}

// What was counted before lbsync started, or while it could not see the balancer, says nothing about now.
func TestOldCounts(t *testing.T) {
	t.Parallel()
	b := &balancer{now: time.Unix(1e9, 0)}
	for range 2 {
		b.fail(1000)
		b.run(4, nil)
		if got := b.service(); got.Verdict != Idle || len(got.Hosts) > 0 {
			t.Errorf("%+v", got)
		}
		b.now = b.now.Add(time.Hour)
		if b.meter.Services(b.now) != nil || b.meter.Stats(b.now) != nil {
			t.Error("a reading of an hour ago counts")
		}
	}
}

// is fails unless the summary, FailsNow and the gauge all have a verdict.
func (b *balancer) is(t *testing.T, when string, want Verdict) {
	t.Helper()
	got, isOutage := b.service(), want.IsOutage()
	if got.Verdict != want || got.FailsNow() != isOutage || b.meter.Stats(b.now)["web"].Outage != isOutage {
		t.Fatalf("%s: %+v, want %s", when, got, want)
	}
}

// A problem of a busy service ends within 12 seconds, whether requests then succeed or go elsewhere. The figures of the minute stay.
func TestProblemsEnd(t *testing.T) {
	t.Parallel()
	problems := map[Verdict]func(*balancer){
		Failing:  func(b *balancer) { b.fail(20) },
		Degraded: func(b *balancer) { b.answer(80); b.fail(20) },
		Hanging:  func(b *balancer) { b.begin(20); b.abort(20) },
	}
	for name, after := range map[string]func(*balancer){
		"rollback":          func(*balancer) {},
		"repair":            func(b *balancer) { b.answer(100) },
		"background errors": func(b *balancer) { b.answer(100); b.fail(1) },
	} {
		for verdict, step := range problems {
			t.Run(name+"/"+string(verdict), func(t *testing.T) {
				b := newBalancer()
				for range 4 { // Before the deploy, only a monitor asks.
					b.answer(1)
					b.run(30, nil)
				}
				b.run(30, func() { step(b) })
				b.is(t, "while it lasts", verdict)
				b.run(10, func() { after(b) })
				for i := range 40 {
					b.run(2, func() { after(b) })
					got := b.service()
					if got.Verdict.IsOutage() || got.Verdict == Degraded || got.Hosts[addr].Failing || i == 0 && got.Requests < 300 {
						t.Fatalf("after %d s: %+v", 12+2*i, got)
					}
				}
				b.run(30, func() { step(b) })
				b.is(t, "when it returns", verdict)
			})
		}
	}
}

// Requests that hang from before a rollback are told from new ones, also when they time out.
func TestLeftOverRequests(t *testing.T) {
	t.Parallel()
	b := newBalancer()
	is := func(when string, want bool) {
		t.Helper()
		if got := b.service(); got.LeftOver != want || !got.FailsNow() {
			t.Errorf("%s: %+v", when, got)
		}
	}
	b.run(20, func() { b.begin(20) })
	is("while new ones hang", false)
	b.run(20, nil)
	is("after the rollback", true)
	b.run(10, func() { b.Failed += 20; b.end(20) })
	is("while they time out", true)
	b.run(2, func() { b.begin(20) })
	is("when new ones come", false)
}

// An outage does not end between the requests of a quiet service.
func TestOutageOfAQuietService(t *testing.T) {
	t.Parallel()
	for _, gap := range []int{5, 15, 30, 60} {
		for _, burst := range []int64{1, 20} {
			for want, lose := range map[Verdict]func(*balancer){
				Failing: func(b *balancer) { b.fail(burst) },
				Hanging: func(b *balancer) { b.begin(burst); b.abort(burst) },
			} {
				b := newBalancer()
				for second := range 30 * gap {
					if second%gap == 0 {
						lose(b)
					}
					if second%2 == 0 {
						continue
					}
					if b.run(2, nil); second > 5*gap {
						b.is(t, fmt.Sprintf("%d requests every %d s, at %d s", burst, gap, second), want)
					}
				}
				b.run(160, nil)
				b.is(t, "without requests", Idle)
			}
		}
	}
}

// Chance ends no problem: neither a pause between requests, nor some seconds without an error.
func TestSteadyErrors(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		perSecond, share float64
		want             Verdict
	}{{100, 0.06, Degraded}, {20, 0.08, Degraded}, {10, 0.1, Degraded}, {1, 1, Failing}, {0.2, 1, Failing}, {0.07, 1, Failing}} {
		b, random, next := newBalancer(), rand.New(rand.NewPCG(1, 2)), 0.0
		for second := 0; second < 900; second += 2 {
			for ; next < float64(second); next += random.ExpFloat64() / tt.perSecond {
				if random.Float64() < tt.share {
					b.fail(1)
				} else {
					b.answer(1)
				}
			}
			if b.run(2, nil); second > 180 {
				b.is(t, fmt.Sprintf("%+v, at %d s", tt, second), tt.want)
			}
		}
	}
}

func TestPastOfAnOlderLbsync(t *testing.T) {
	t.Parallel()
	s, err := Parse(`{"traffic":1,"services":{"blue":{"is":"failing","past":true},"green":{"is":"failing"}}}`)
	if err != nil || s.Services["blue"].FailsNow() || !s.Services["green"].FailsNow() {
		t.Errorf("%+v, %v", s, err)
	}
}
