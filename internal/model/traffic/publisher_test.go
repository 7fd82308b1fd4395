package traffic

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	"rollcall/internal/test/testenv"
)

// fleetOf returns a summary with so many services, and hosts in each.
func fleetOf(services, hosts int, requests int64, verdict Verdict) Summary {
	s := Summary{Name: "lb1", Config: "/etc/haproxy/pools.cfg", Services: map[string]Service{}}
	for i := range services {
		one := Service{Verdict: verdict, Requests: requests * int64(hosts), Seconds: 60, Hosts: map[netip.AddrPort]Host{}}
		for j := range hosts {
			one.Hosts[netip.AddrPortFrom(netip.AddrFrom4([4]byte{10, byte(i), byte(j >> 8), byte(j)}), 8080)] = Host{Requests: requests}
		}
		s.Services[fmt.Sprint("service-", i)] = one
	}
	return s
}

// A sink is a registry that a publisher is asked to write to every two seconds.
type sink struct {
	Publisher
	now, expires         time.Time
	value                string
	puts, changes, bytes int
	err                  error
}

func (s *sink) run(d time.Duration, summary func(tick int) Summary) {
	put := func(_ context.Context, _, value string, ttl time.Duration) error {
		if s.puts++; s.err != nil {
			return s.err
		}
		if value != s.value || s.now.After(s.expires) {
			s.changes, s.bytes = s.changes+1, s.bytes+len(value)
		}
		s.value, s.expires = value, s.now.Add(ttl)
		return nil
	}
	for tick := range int(d / (2 * time.Second)) {
		s.now = s.now.Add(2 * time.Second)
		_ = s.Publish(context.Background(), s.now, put, "/_lbsync", summary(tick))
	}
}

func (s *sink) says(v Verdict) bool {
	return s.now.Before(s.expires) && strings.Contains(s.value, `"is":"`+string(v))
}

func newSink() *sink { return &sink{now: time.Unix(1e9, 0)} }

func TestCostIsBounded(t *testing.T) {
	t.Parallel()
	testenv.Long(t)
	const minutes = 30
	for name, tt := range map[string]struct {
		summary func(tick int) Summary
		changes int
	}{
		"idle":        {func(int) Summary { return fleetOf(1, 0, 0, Idle) }, 1},
		"3 hosts":     {func(i int) Summary { return fleetOf(1, 3, int64(1000+i), Answering) }, 2*minutes + 3},
		"100 hosts":   {func(i int) Summary { return fleetOf(5, 20, int64(1000+i), Answering) }, 2*minutes + 3},
		"1,000 hosts": {func(i int) Summary { return fleetOf(10, 100, int64(1000+i), Answering) }, minutes/2 + 1},
		"flapping":    {func(i int) Summary { return fleetOf(1, 3, int64(i), []Verdict{Answering, Failing}[i%2]) }, 2 * (minutes + 9)},
		"flapping slowly": {
			func(i int) Summary { return fleetOf(1, 3, int64(i), []Verdict{Answering, Failing}[i/9%2]) }, 2 * (minutes + 9),
		},
	} {
		s := newSink()
		s.run(minutes*time.Minute, tt.summary)
		t.Logf("%s, a minute: %d writes, %.1f changes of %d bytes together; the last has %d",
			name, s.puts/minutes, float64(s.changes)/minutes, s.bytes/minutes, len(s.value))
		if s.changes > tt.changes || s.bytes > (minutes+9)*bytesPerMinute || s.puts > 20*minutes {
			t.Errorf("%s costs too much", name)
		}
	}
}

// The budget for figures does not delay an outage or its end.
func TestOutageIsPublishedImmediately(t *testing.T) {
	t.Parallel()
	s := newSink()
	s.run(5*time.Minute, func(i int) Summary { return fleetOf(1, 600, int64(1000+i), Answering) })
	for _, v := range []Verdict{Hanging, Answering} {
		if s.run(2*time.Second, func(int) Summary { return fleetOf(1, 600, 1, v) }); !s.says(v) {
			t.Errorf("%s is not published", v)
		}
	}
}

// An outage has used up most of the budget of a large summary when it ends.
func TestEndOfAnOutageIsPublishedImmediately(t *testing.T) {
	t.Parallel()
	s := newSink()
	s.run(time.Minute+10*time.Second, func(i int) Summary { return fleetOf(1, 600, int64(1000+i), Answering) })
	for _, v := range []Verdict{Degraded, Failing, Degraded, Answering} {
		if s.run(2*time.Second, func(int) Summary { return fleetOf(1, 600, 1, v) }); !s.says(v) {
			t.Errorf("%s is not published", v)
		}
	}
}

// When flapping has used up the budget, the registry does not keep saying that all is well.
func TestNoGoodNewsWithoutBudget(t *testing.T) {
	t.Parallel()
	s := newSink()
	for i := 0; s.paidUntil.Sub(s.now) <= urgentCredit+time.Minute || !s.says(Answering); i++ {
		s.run(2*time.Second, func(int) Summary { return fleetOf(1, 600, 1, []Verdict{Answering, Failing}[i%2]) })
	}
	failing := func(int) Summary { return fleetOf(1, 600, 1, Failing) }
	if s.run(TTL+time.Second, failing); s.says(Answering) {
		t.Error("it still says that hosts answer")
	}
	if s.run(2*time.Minute, failing); !s.says(Failing) {
		t.Error("the outage is never published")
	}
}

func TestRefusedWrites(t *testing.T) {
	t.Parallel()
	s, summary := newSink(), func(i int) Summary { return fleetOf(1, 1, int64(i), Answering) }
	s.err = errors.New("refused")
	if s.run(time.Hour, summary); s.puts > 70 || !s.Failing() {
		t.Errorf("%d attempts in an hour", s.puts)
	}
	s.err = nil
	if s.run(maxRetry, summary); !s.says(Answering) || s.Failing() {
		t.Error("it does not recover")
	}
}

func TestFaultsFitFirst(t *testing.T) {
	t.Parallel()
	for _, s := range []Summary{fleetOf(10, 500, 1000, Answering), fleetOf(1000, 2, 1000, Answering)} {
		s.Services["z"] = Service{Verdict: Failing, Hosts: map[netip.AddrPort]Host{addr: {Check: strings.Repeat("<ä", 500)}}}
		text := s.Text()
		got, err := Parse(text)
		if err != nil || len(text) > maxText || got.Services["z"].Verdict != Failing || !got.Services["service-1"].Partial {
			t.Errorf("%d bytes, %v: %.200s", len(text), err, text)
		}
		if z := got.Services["z"]; z.Partial == (z.Hosts[addr].Check != "") || len(s.Services) < 100 && z.Partial {
			t.Errorf("%+v", z)
		}
	}
}

// An outlier is a failing host without any request, and each change is published with its reading.
func TestOutlierIsPublished(t *testing.T) {
	t.Parallel()
	addr := netip.MustParseAddrPort("10.0.1.1:80")
	var m Meter
	s := newSink()
	s.run(2*time.Second, func(int) Summary {
		return Summary{Services: map[string]Service{"web": {Hosts: map[netip.AddrPort]Host{addr: {Failing: true}}}}}
	})
	for _, step := range []struct {
		server Server
		want   Host
		metric int
	}{
		{Server{Addr: addr, Outlier: Errors}, Host{Failing: true, Outlier: Errors}, 1},
		{Server{Addr: addr, Outlier: Errors, Out: true}, Host{}, 0},
		{Server{Addr: addr, Outlier: Delays}, Host{Failing: true, Outlier: Delays}, 1},
		{Server{Addr: addr}, Host{}, 0},
	} {
		m.Add(s.now, Reading{Backends: map[string]Backend{"web": {Servers: map[string]Server{"a": step.server}}}})
		s.run(2*time.Second, func(int) Summary { return Summary{Services: m.Services(s.now)} })
		got, err := Parse(s.value)
		metric := m.Stats(s.now)["web"].FailingHosts
		if err != nil || got.Services["web"].Hosts[addr] != step.want || metric != step.metric {
			t.Errorf("%+v: the metric is %d, and the summary %s (%v)", step.server, metric, s.value, err)
		}
	}
}

func TestFirstRequestsAreNotDelayed(t *testing.T) {
	t.Parallel()
	s := newSink()
	s.run(2*time.Second, func(int) Summary { return fleetOf(1, 0, 0, Idle) })
	s.run(2*time.Second, func(int) Summary { return fleetOf(1, 3, 10, Answering) })
	if !s.says(Answering) {
		t.Error(s.value)
	}
}

// Faults use up the credit. The errors of the last one must not stand for minutes as those of the last minute.
func TestFiguresMoveAfterFaults(t *testing.T) {
	t.Parallel()
	s := newSink()
	s.run(30*time.Second, func(i int) Summary { return fleetOf(1, 3, 7, []Verdict{Answering, Failing}[i%2]) })
	before := s.value
	s.run(time.Minute, func(int) Summary { return fleetOf(1, 3, 8, Answering) })
	if s.value == before {
		t.Error("the figures are a minute old")
	}
}
