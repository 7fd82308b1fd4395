package traffic

import (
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
		b.meter.Add(b.now, Reading{map[string]Backend{"web": b.Backend}, b.unrouted})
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
	hangs := func(b *balancer) { b.begin(3); b.run(12, nil) }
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
		"a burst has passed":         {func(b *balancer) { b.fail(50); b.run(64, nil) }, Idle},
		"it works again":             {func(b *balancer) { b.run(60, func() { b.fail(9) }); b.run(10, func() { b.answer(9) }) }, Degraded},
		"the cache answers most":     {func(b *balancer) { b.run(20, func() { b.Requests += 99; b.Cached += 99; b.fail(1) }) }, Answering},

		"all hang before any timeout": {func(b *balancer) { works(b); hangs(b) }, Hanging},
		"the same clients wait on":    {func(b *balancer) { b.answer(50); hangs(b); b.run(600, nil) }, Hanging},
		"they hang in the queue":      {func(b *balancer) { b.begin(1); b.Queued = 2; b.run(12, nil) }, Hanging},
		"visitors give up":            {func(b *balancer) { b.run(20, func() { b.begin(1); b.abort(1) }) }, Hanging},
		"they gave up long ago":       {func(b *balancer) { b.begin(5); b.abort(5); b.run(40, func() { b.Requests++ }) }, Unclear},
		"a reload hides who waits":    {func(b *balancer) { hangs(b); b.reload(); b.run(20, nil) }, Hanging},
		"an answer ends a hang":       {func(b *balancer) { hangs(b); b.answer(1); b.run(2, nil) }, Answering},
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

// A service that has lost its traffic after a rollback keeps its verdict for a minute, but may have been repaired.
func TestOutagePasses(t *testing.T) {
	b := newBalancer()
	if b.run(12, func() { b.fail(3) }); !b.service().FailsNow() {
		t.Errorf("while requests fail: %+v", b.service())
	}
	if b.run(12, func() {}); b.service().FailsNow() || b.service().Verdict != Failing {
		t.Errorf("without requests: %+v", b.service())
	}
}
