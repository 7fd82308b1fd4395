package follow

import (
	"testing"
	"time"

	"rollcall/internal/model/pool"
	"rollcall/lbsync/config"
)

// The second site helps at once, and stops only when enough own hosts have been alive for a while.
func TestShareEndsLate(t *testing.T) {
	var share remoteShare
	now := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	for _, step := range []struct {
		after time.Duration
		alive int
		on    bool
	}{
		{0, 0, false},
		{0, 3, false},
		{0, 2, true},
		{time.Hour, 2, true},
		{0, 3, true},
		{shareTime - 1, 3, true},
		{0, 2, true}, // It begins anew.
		{0, 3, true},
		{shareTime - 1, 4, true},
		{0, 0, true}, // Without own hosts nothing changes.
		{time.Hour, 0, true},
		{0, 3, true},
		{shareTime, 3, false},
		{time.Hour, 0, false},
	} {
		now = now.Add(step.after)
		was := share.on
		if changed := share.update(now, step.alive, 3); share.on != step.on || changed != (was != step.on) {
			t.Fatalf("%v later with %d alive: %+v, changed %v", step.after, step.alive, share, changed)
		}
	}
}

// A service decides again when the time is over, without any event, and tells its targets.
func TestShareEndsByItself(t *testing.T) {
	cfg := &config.Config{Endpoints: []string{"http://127.0.0.1:1"}, Services: map[string]config.Service{
		"a": {Prefix: "/a", Port: 80, Remote: &config.Remote{Endpoints: []string{"http://127.0.0.1:1"}, Below: 2}},
	}}
	o, err := Options{}.withDefaults(cfg)
	if err != nil {
		t.Fatal(err)
	}
	s, err := newServiceWithRemote("a", cfg, o)
	if err != nil {
		t.Fatal(err)
	}
	s.drains.edit(nil, nil)
	s.settings.hasAnswered.Store(true)
	signal := make(chan struct{}, 1)
	s.poolWatchers = append(s.poolWatchers, signal)
	list := func(addrs ...string) {
		listing := Listing{Index: s.index + 1}
		for _, addr := range addrs {
			listing.Entries = append(listing.Entries, pool.Entry{Key: addr, Value: addr})
		}
		s.mirror.source = listOnly{listing: listing}
		if err := s.mirror.once(t.Context()); err != nil {
			t.Fatal(err)
		}
		s.decide(t.Context(), nil)
	}
	list("10.0.0.1")
	if !s.Snapshot().share {
		t.Fatal("one host of two is alive, and the second site does not help")
	}
	list("10.0.0.1", "10.0.0.2")
	now := time.Now()
	next := s.decideLocked(now).Next
	if !s.Snapshot().share || next.Before(now) || next.After(now.Add(shareTime)) {
		t.Fatalf("share is %v until %v", s.Snapshot().share, next.Sub(now))
	}
	<-signal
	s.decideLocked(next)
	if s.Snapshot().share || len(signal) != 1 {
		t.Errorf("share is %v after the time, %d signals", s.Snapshot().share, len(signal))
	}
}
