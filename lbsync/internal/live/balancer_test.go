package live

import (
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"rollcall/internal/model/pool"
)

var errBroken = errors.New("broken by the test")

// A reload is asked for only where it may help.
func TestStates(t *testing.T) {
	old, next := goalOf(up(1), nil), goalOf(up(1, 2), nil)
	broken, busy := Observation{Err: errBroken}, Observation{Err: errBroken, Busy: true}
	for name, tt := range map[string]struct {
		seen          []Observation
		pause         time.Duration // before each
		same, changed State
	}{
		"it runs the file":        {[]Observation{{State: Current}}, 0, Current, Current},
		"it runs another one":     {[]Observation{{State: NeedsReload, Reason: "old"}}, 0, NeedsReload, NeedsReload},
		"it cannot say":           {[]Observation{{State: Unverified}}, 0, Unverified, NeedsReload},
		"it has stopped":          {[]Observation{{State: Stopped}}, 0, Stopped, Stopped},
		"it is silent":            {[]Observation{{}}, 0, Unreachable, NeedsReload},
		"it is starting":          {[]Observation{{State: Stopped}, {}}, 0, Unreachable, Unreachable},
		"it has started, unseen":  {[]Observation{{State: Stopped}, {State: Unverified}}, 0, NeedsReload, NeedsReload},
		"its answers are invalid": {[]Observation{broken}, 0, Unreachable, NeedsReload},
		"it is busy":              {[]Observation{busy, busy}, maxBusy - time.Second, Unreachable, Unreachable},
		"it stays busy":           {[]Observation{busy, busy}, maxBusy, Unreachable, NeedsReload},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				for i, goal := range []Goal{old, next} {
					f := newFake(t)
					f.sync(t, old)
					for _, seen := range tt.seen {
						time.Sleep(tt.pause)
						f.answer = &seen
						f.sync(t, goal)
					}
					got, cause := f.State()
					if want := []State{tt.same, tt.changed}[i]; got != want || (cause != nil) != (want == Unreachable || want == NeedsReload) {
						t.Errorf("goal %d: %v (%v), want %v", i, got, cause, want)
					}
				}
			})
		})
	}
}

// After a failed reload the last good file comes back, unless the load balancer needs the new one to start. It is loaded if the other may run.
func TestRollBack(t *testing.T) {
	for name, tt := range map[string]struct {
		seen             State
		refusal, failure error
		restored         bool
		loads            int
	}{
		"the command fails":      {NeedsReload, errBroken, nil, true, 1},
		"the verification fails": {NeedsReload, nil, errBroken, true, 2},
		"nobody knows":           {Unverified, errBroken, nil, true, 1},
		"nothing answers":        {Unreachable, errBroken, nil, false, 1},
	} {
		f, restored := newFake(t), false
		f.answer, f.refusal, f.failure = &Observation{State: tt.seen}, tt.refusal, tt.failure
		f.sync(t, goalOf(up(1), nil))
		r := f.Reload(t.Context())
		_ = f.RollBack(t.Context(), r, func() error { restored = true; return nil })
		if !errors.Is(r.Err, errBroken) || restored != tt.restored || f.loads != tt.loads {
			t.Errorf("%s: %v, restored %v, %d reloads", name, r.Err, restored, f.loads)
		}
	}
}

// A change is compared alone only while nothing else may have happened, and nobody waits for evidence.
func TestScopeOfASync(t *testing.T) {
	for name, tt := range map[string]struct {
		before func(*testing.T, *fake, *Goal)
		want   []string
	}{
		"a plain change": {func(*testing.T, *fake, *Goal) {}, []string{"b"}},
		"no change":      {func(_ *testing.T, f *fake, next *Goal) { *next = f.goal }, nil},
		"a question":     {func(_ *testing.T, _ *fake, next *Goal) { next.Snapshots[0].Confirms = []string{"id"} }, nil},
		"an answered question": {func(t *testing.T, f *fake, next *Goal) {
			t.Helper()
			f.goal.Snapshots[0].Confirms, next.Snapshots[0].Confirms = []string{"id"}, []string{"id"}
			f.sync(t, f.goal)
		}, []string{"b"}},
		"a host finishes its requests": {func(t *testing.T, f *fake, _ *Goal) {
			t.Helper()
			f.sessions = 1
			f.sync(t, goalOf([]pool.Server{host(1, pool.Drain)}, up(2)))
		}, []string{"a", "b"}},
		"a restart":           {func(t *testing.T, f *fake, _ *Goal) { t.Helper(); f.restarted = true; f.Watch(t.Context()) }, nil},
		"a change of health":  {func(t *testing.T, f *fake, _ *Goal) { t.Helper(); f.unhealthy = true; f.Watch(t.Context()) }, nil},
		"time for drift":      {func(*testing.T, *fake, *Goal) { time.Sleep(5 * time.Second) }, nil},
		"another service":     {func(_ *testing.T, f *fake, _ *Goal) { f.SetServices(f.services) }, nil},
		"an incomplete view":  {answered(Observation{State: Current, Dynamic: true, IncompleteReason: "reloading"}), nil},
		"an error":            {answered(Observation{Err: errBroken}), nil},
		"a pending reload":    {answered(Observation{State: NeedsReload, Dynamic: true}), nil},
		"no dynamic balancer": {answered(Observation{State: Current}), nil},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f, next := newFake(t), goalOf(up(1), up(2, 3))
				if f.sync(t, goalOf(up(1), up(2))); f.only != nil {
					t.Errorf("the first Sync is limited to %v", f.only)
				}
				time.Sleep(time.Second)
				tt.before(t, f, &next)
				if f.sync(t, next); !slices.Equal(f.only, tt.want) || (f.only == nil) != (tt.want == nil) {
					t.Errorf("limited to %#v, want %#v", f.only, tt.want)
				}
			})
		})
	}
}

// answered repeats the latest Sync with another answer.
func answered(seen Observation) func(*testing.T, *fake, *Goal) {
	return func(t *testing.T, f *fake, _ *Goal) {
		t.Helper()
		f.answer = &seen
		f.sync(t, f.goal)
	}
}

// Changes in one service do not put off the drift check of the others.
func TestDriftCheckIsNotPutOff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFake(t)
		f.sync(t, goalOf(up(1), nil))
		time.Sleep(4 * time.Second)
		f.sync(t, goalOf(up(1, 2), nil))
		if got := f.Pause(time.Now()); got != time.Second {
			t.Errorf("the next Sync is after %v", got)
		}
	})
}

// A poll of many servers costs the load balancer and lbsync much time, so that there are fewer of them.
func TestPollsAreRareWithManyServers(t *testing.T) {
	for servers, pause := range map[int]time.Duration{100: 5 * time.Second, 100_000: 15 * time.Second} {
		f := newFake(t)
		f.goal.Pools = []pool.Pool{{Servers: make([]pool.Server, servers)}}
		if got := f.Pause(time.Now()); got != pause {
			t.Errorf("with %d servers the next poll is after %v", servers, got)
		}
	}
}

// While somebody reloads the load balancer, a poll does not show all of it, and hosts that are gone cannot be reported. The next poll is soon,
// unless it never shows more.
func TestIncompletePollsAreRepeatedSoon(t *testing.T) {
	f := newFake(t)
	poll := func(reason string) time.Duration {
		f.answer = &Observation{State: Current, IncompleteReason: reason}
		f.sync(t, goalOf(up(1), nil))
		return f.Pause(time.Now())
	}
	const reason = "its master does not answer"
	if first, second := poll(reason), poll(reason); first > 500*time.Millisecond || second <= first || second > time.Second {
		t.Errorf("the next polls are after %v and %v", first, second)
	}
	for range 10 {
		poll(reason)
	}
	if later, complete := poll(reason), poll(""); later != 5*time.Second || complete != later {
		t.Errorf("later ones are after %v, and after %v once a poll has shown all", later, complete)
	}
}
