package live

import (
	"net/netip"
	"testing"
	"time"

	"rollcall/internal/model/drain"
	"rollcall/internal/model/pool"
	"rollcall/internal/model/reports"
	"rollcall/lbsync/serving"
	"rollcall/lbsync/timing"
)

func TestWhatIsCut(t *testing.T) {
	addr, began := netip.MustParseAddrPort("10.0.1.1:80"), time.Now()
	host := func(service string, state pool.State, sessions int, unwanted reports.UnwantedTraffic) serving.Host {
		return serving.Host{Service: service, Addr: addr, State: state, Sessions: sessions, UnwantedTraffic: unwanted}
	}
	busy := host("cut", pool.Down, 1, "")
	for name, tt := range map[string]struct {
		hosts []serving.Host
		after int64
		want  bool
	}{
		"its time is over":                  {[]serving.Host{busy}, 30, true},
		"not yet":                           {[]serving.Host{busy}, 31, false},
		"never":                             {[]serving.Host{busy}, 0, false},
		"a negative time":                   {[]serving.Host{busy}, -1, false},
		"a time that overflows":             {[]serving.Host{busy}, 1 << 62, false},
		"up for another key":                {[]serving.Host{host("cut", pool.Up, 1, "")}, 30, false},
		"up in another backend":             {[]serving.Host{host("cut", pool.Down, 1, reports.FromOtherBackend)}, 30, false},
		"up in another service":             {[]serving.Host{busy, host("other", pool.Up, 0, "")}, 30, false},
		"drained there without a cut":       {[]serving.Host{busy, host("other", pool.Drain, 1, "")}, 30, false},
		"drained there, and has no session": {[]serving.Host{busy, host("other", pool.Drain, 0, "")}, 30, true},
	} {
		var f finishing
		markOf := func(h serving.Host) drain.Mark { return map[string]drain.Mark{"cut": {CutAfter: tt.after}}[h.Service] }
		now := began.Add(30 * time.Second)
		f.update(began, tt.hosts, markOf)
		f.update(now, tt.hosts, markOf)
		if got := f.due(now, tt.hosts); (len(got) > 0) != tt.want {
			t.Errorf("%s: %v", name, got)
		}
	}
}

// A second drain has its whole time, also if no poll has seen the host in service in between.
func TestNewMarkHasItsOwnTime(t *testing.T) {
	var f finishing
	hosts, began := []serving.Host{{State: pool.Down, Sessions: 1}}, time.Now()
	for _, now := range []time.Time{began, began.Add(time.Minute)} {
		f.update(now, hosts, func(serving.Host) drain.Mark { return drain.Mark{At: now, CutAfter: 30} })
		if got := f.due(now, hosts); len(got) > 0 {
			t.Errorf("cut after %v", now.Sub(began))
		}
	}
}

// Polls are frequent while a drain is young or its cut is near. For a WebSocket that stays for days, only cheap ones are.
func TestPollsForAFinishingHost(t *testing.T) {
	const ms = time.Millisecond
	for _, tt := range []struct {
		took, age time.Duration
		cutAfter  int64
		want      time.Duration
	}{
		{30 * ms, time.Minute, 0, 250 * ms},
		{400 * ms, time.Minute, 0, 800 * ms},
		{ms, 24 * time.Hour, 0, 250 * ms},
		{30 * ms, 24 * time.Hour, 0, 3 * time.Second},
		{400 * ms, 24 * time.Hour, 0, 5 * time.Second},
		{30 * ms, time.Hour, 3610, 250 * ms},
	} {
		f, began := finishing{polls: [2]time.Duration{tt.took, time.Minute}}, time.Now()
		f.update(began, []serving.Host{{State: pool.Drain, Sessions: 1}}, func(serving.Host) drain.Mark { return drain.Mark{CutAfter: tt.cutAfter} })
		if got := f.pause(began.Add(tt.age), timing.Delays{}.WithDefaults()); got != tt.want {
			t.Errorf("%+v: %v", tt, got)
		}
	}
}
