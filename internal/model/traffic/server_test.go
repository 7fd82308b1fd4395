package traffic

import (
	"net/netip"
	"strings"
	"testing"
	"time"
)

// retry has the host answer 503 to requests that then succeed elsewhere. The cache stands for the other hosts.
func (b *balancer) retry(n int64) { b.begin(n); b.end(n); b.server.Retries += 2 * n; b.Cached += n }

func TestFailingHost(t *testing.T) {
	t.Parallel()
	mix := func(b *balancer, seconds int, answers, retries int64) {
		b.run(seconds, func() { b.answer(answers); b.retry(retries) })
	}
	rarely := func(b *balancer, times int) {
		for range times {
			b.retry(1)
			b.run(30, nil)
		}
	}
	breaks := func(b *balancer) { mix(b, 12, 0, 9) }
	for name, tt := range map[string]struct {
		play func(*balancer)
		want bool
	}{
		"all are retried":         {breaks, true},
		"after good days":         {func(b *balancer) { mix(b, 60, 999, 1); breaks(b) }, true},
		"most are retried":        {func(b *balancer) { mix(b, 12, 3, 7) }, true},
		"it gets few requests":    {func(b *balancer) { rarely(b, 7) }, true},
		"500 at one host of 50":   {func(b *balancer) { b.run(12, func() { b.fail(1); b.Cached += 49 }) }, true},
		"across a reload":         {func(b *balancer) { breaks(b); b.reload(); mix(b, 2, 0, 1) }, true},
		"it improves slightly":    {func(b *balancer) { breaks(b); mix(b, 60, 45, 55) }, true},
		"TCP is redispatched":     {func(b *balancer) { b.TCP = true; b.run(12, func() { b.begin(1); b.server.Retries++ }) }, true},
		"about half are retried":  {func(b *balancer) { mix(b, 60, 45, 55) }, false},
		"a few retries":           {func(b *balancer) { rarely(b, 4) }, false},
		"a restart":               {func(b *balancer) { mix(b, 8, 0, 99); mix(b, 4, 9, 0) }, false},
		"a burst, and silence":    {func(b *balancer) { b.retry(99); b.run(20, nil) }, false},
		"a retry after a burst":   {func(b *balancer) { b.retry(99); mix(b, 20, 1, 0); mix(b, 2, 0, 1) }, false},
		"it recovers":             {func(b *balancer) { mix(b, 600, 0, 99); mix(b, 20, 1, 0) }, false},
		"it gets no more":         {func(b *balancer) { breaks(b); b.run(12, nil) }, false},
		"it is out of service":    {func(b *balancer) { b.server.Out = true; breaks(b) }, false},
		"it is back in service":   {func(b *balancer) { breaks(b); b.server.Out = true; b.run(2, nil); b.server.Out = false; b.run(2, nil) }, false},
		"the service fails":       {func(b *balancer) { b.run(30, func() { b.fail(9) }) }, false},
		"the service is repaired": {func(b *balancer) { b.run(32, func() { b.fail(9) }); mix(b, 2, 99, 0) }, false},
	} {
		b := newBalancer()
		tt.play(b)
		if got, n := b.service().Hosts[addr], b.meter.Stats(b.now)["web"].FailingHosts; got.Failing != tt.want || (n == 1) != tt.want {
			t.Errorf("%s: %+v, and the metric is %d", name, got, n)
		}
	}
}

func TestRetriedAttempts(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		readings []Server
		want     Counts
		waiting  int64
	}{
		"counted once":          {[]Server{{Requests: 5, Retries: 5}}, Counts{5, 5}, 0},
		"counted three times":   {[]Server{{Requests: 9, Answered: 4, Failed: 5, Invalid: 5, Retries: 10}}, Counts{9, 5}, 0},
		"twice without a retry": {[]Server{{Requests: 9, Answered: 4, Failed: 10, Invalid: 10}}, Counts{9, 5}, 0},
		"truncated answers":     {[]Server{{Requests: 9, Answered: 9, Failed: 6, Invalid: 6, Truncated: 6}}, Counts{9, 6}, 0},
		"the retries hang":      {[]Server{{Requests: 6, Retries: 6, Open: 3}}, Counts{6, 3}, 3},
		"WebSockets reconnect":  {[]Server{{Requests: 20, Answered: 10, Retries: 10, Open: 10}}, Counts{20, 10}, 0},
		"they fail after a lag": {[]Server{{Requests: 3, Open: 3}, {Requests: 3, Retries: 6}}, Counts{3, 3}, 0},
		"a restart":             {[]Server{{Requests: 5, Retries: 10}, {Requests: 7, Answered: 6, Retries: 2}}, Counts{12, 6}, 0},
	} {
		b := newBalancer()
		for _, b.server = range tt.readings {
			b.run(2, nil)
		}
		if got, stats := b.service().Hosts[addr].Counts, b.meter.Stats(b.now)["web"]; got != tt.want || stats != (Stats{Waiting: tt.waiting}) {
			t.Errorf("%s: %+v, %+v", name, got, stats)
		}
	}
}

// A failing host is published immediately, also if few hosts fit. One that flaps does not delay the news of an outage.
func TestFailingHostIsPublished(t *testing.T) {
	t.Parallel()
	summary := func(verdict Verdict, failing bool) Summary {
		s := fleetOf(1, 600, 9, verdict)
		hosts := s.Services["service-0"].Hosts
		for addr := range hosts {
			hosts[addr] = Host{Counts: Counts{9, 1}}
		}
		hosts[netip.MustParseAddrPort("10.9.9.9:80")] = Host{Counts: Counts{9, 9}, Failing: failing}
		return s
	}
	s := newSink()
	for _, failing := range []bool{false, true, false} {
		s.run(2*time.Second, func(int) Summary { return summary(Answering, failing) })
		if strings.Contains(s.value, `"failing":true`) != failing {
			t.Errorf("failing: %v is not published", failing)
		}
	}
	s.run(time.Minute, func(tick int) Summary { return summary(Answering, tick%2 == 0) })
	if s.run(2*time.Second, func(int) Summary { return summary(Failing, false) }); !s.says(Failing) {
		t.Error("the outage is not published")
	}
}
