package guard

import (
	"net/netip"
	"testing"

	"rollcall/internal/model/pool"
	"rollcall/internal/model/route"
)

func TestReadiness(t *testing.T) {
	const no, unchecked, open, ends, passed = route.Unready, route.Unchecked, route.FailsOpen, route.Terminating, route.Passed
	checks := [4]Checked{{Result: ResultPassed, Up: true}, {Up: true}, {Result: ResultFailed, Up: true}, {Result: ResultFailed}}
	for name, c := range map[string]struct {
		policy func(*Policy)
		happen func(*run)
		want   [4]route.Readiness // for each of the checks
	}{
		"up":                {nil, func(*run) {}, [4]route.Readiness{passed, unchecked, open, no}},
		"down":              {nil, func(r *run) { r.say(pool.Down, 1) }, [4]route.Readiness{open, open, open, no}},
		"down and obeyed":   {func(p *Policy) { p.FailOpen = FailOpenOff }, func(r *run) { r.say(pool.Down, 1) }, [4]route.Readiness{}},
		"terminating":       {nil, func(r *run) { r.say(pool.Drain, 1) }, [4]route.Readiness{ends, ends, open, no}},
		"drained":           {nil, func(r *run) { r.order(1) }, [4]route.Readiness{}},
		"deleted":           {nil, func(r *run) { r.lose(CauseDeleted, 1) }, [4]route.Readiness{ends, ends, open, no}},
		"without heartbeat": {nil, func(r *run) { r.lose(CauseExpired, 1) }, [4]route.Readiness{passed, unchecked, open, no}},
		"down, then closed": {nil, func(r *run) { r.view[1] = saying(r.view[1], pool.Down); r.observe(); r.decide(); r.answer(false, 1) }, [4]route.Readiness{}},
		"another is up":     {nil, func(r *run) { r.list(2); r.say(pool.Down, 1) }, [4]route.Readiness{passed, unchecked, open, no}},
		"fallback": {
			func(p *Policy) { p.OnEmpty, p.Fallback = OnEmptyFallback, []pool.Server{hostServer(9)} },
			func(r *run) { r.lose(CauseDeleted, 1) },
			[4]route.Readiness{open, open, open, no},
		},
	} {
		r := newRun(t, c.policy)
		r.list(1)
		c.happen(r)
		for i, check := range checks {
			if got := r.decide().Standing.Candidates.Readiness(func(netip.AddrPort) Checked { return check }); got != c.want[i] {
				t.Errorf("%s with %+v: got %d, want %d", name, check, got, c.want[i])
			}
		}
	}
}

func saying(m pool.Member, state pool.State) pool.Member {
	m.Server.State = state
	return m
}
