package registry

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"rollcall/internal/test/testenv"
)

// An agingRun is one run of a node with a retention of an hour.
type agingRun struct {
	clock   time.Duration // the wall clock at its start, after 2000
	paused  time.Duration // at its start
	removes Key
	minutes int
	isOlder bool   // an earlier release wrote the removal
	want    string // the tombstones at its end
}

func (r agingRun) run(t *testing.T, j *memory) (kept string) {
	t.Helper()
	time.Sleep(r.clock)
	s, _ := attached(t, j, Options{Retention: time.Hour})
	s.update(func(now time.Time) { s.hadPeers, s.lastTick = true, now })
	s.Synced()
	time.Sleep(r.paused)
	s.upkeep()
	if r.removes != "" {
		if _, _, err := s.writeNow(Set, func(time.Time) (write, *Error) { return s.checkPut(r.removes, Set, file("1")) }); err != nil {
			t.Fatal(err)
		}
		if _, _, err := s.writeNow(Delete, func(time.Time) (write, *Error) { return s.checkDelete(r.removes, Delete, DeleteOptions{}) }); err != nil {
			t.Fatal(err)
		}
	}
	for range r.minutes * 60 {
		time.Sleep(time.Second)
		s.upkeep()
	}
	synctest.Wait()
	if r.isOlder {
		removed := s.tombstones.at(r.removes)
		var value []byte
		for _, one := range []*record{removed.entry, removed.subtree} {
			if one != nil {
				value = appendPersisted(value, incoming{record: one}, 0, 0)
			}
		}
		j.set(func(m *memory) { m.kept["k"+string(r.removes)] = string(value) })
	}
	return fmt.Sprint(s.tombstones.byKey.Keys())
}

func TestTombstonesAgeAcrossRestarts(t *testing.T) {
	testenv.Long(t)
	const year = 365 * 24 * time.Hour
	for name, runs := range map[string][]agingRun{
		"restarts": {
			{removes: "/a", minutes: 25, want: "[/a]"},
			{removes: "/b", minutes: 34, want: "[/a /b]"},
			{minutes: 25, want: "[/b]"},
			{minutes: 3, want: "[]"},
		},
		"a clock that jumps ahead and back": {
			{clock: year, removes: "/a", minutes: 30, want: "[/a]"},
			{clock: 2 * year, minutes: 29, want: "[/a]"},
			{minutes: 3, want: "[]"},
		},
		"a pause": {
			{removes: "/a", minutes: 1, want: "[/a]"},
			{paused: 50 * time.Minute, removes: "/b", minutes: 1, want: "[/a /b]"},
			{minutes: 57, want: "[/a /b]"},
		},
		"a pause beyond the retention": {
			{removes: "/a", minutes: 1, want: "[/a]"},
			{paused: 2 * time.Hour, minutes: 1, want: "[/a]"},
		},
		"a rollback": {
			{removes: "/a", minutes: 20, want: "[/a]"},
			{removes: "/b", isOlder: true, want: "[/a /b]"},
			{minutes: 30, want: "[/a /b]"},
			{minutes: 29, want: "[/b]"},
			{minutes: 3, want: "[]"},
		},
	} {
		j := new(memory)
		for i, r := range runs {
			synctest.Test(t, func(t *testing.T) {
				if got := r.run(t, j); got != r.want {
					t.Errorf("%s: after run %d: tombstones %s, want %s", name, i+1, got, r.want)
				}
			})
		}
	}
}
