package live

import (
	"testing"
	"testing/synctest"
	"time"

	"rollcall/internal/model/pool"
	"rollcall/internal/model/reports"
	"rollcall/lbsync/follow"
	"rollcall/lbsync/serving"
)

// A host that the load balancer has let go is reported as long as a file has it that is installed, or is next.
func TestHostsOfTheInstalledFile(t *testing.T) {
	with := func(state pool.State) Goal { return goalOf([]pool.Server{host(1, state)}, nil) }
	without, other := goalOf(nil, nil), fileOf(goalOf(nil, nil))
	other.Text = []byte("another text")
	for name, tt := range map[string]struct {
		disk       Disk
		goal       Goal
		want       reports.UnwantedTraffic
		incomplete string
	}{
		"the file is the latest":       {disk: Disk{Installed: fileOf(without)}, goal: without},
		"the file has it":              {disk: Disk{Installed: fileOf(with(pool.Up))}, goal: without, want: reports.FromFile},
		"the file has it switched off": {disk: Disk{Installed: fileOf(with(pool.Down))}, goal: without},
		"another file does not":        {disk: Disk{Installed: other}, goal: without},
		"the next file has it":         {disk: Disk{Installed: other, Next: new(fileOf(with(pool.Up)))}, goal: without, want: reports.FromFile},
		"it drains, and not there":     {disk: Disk{Installed: fileOf(with(pool.Up))}, goal: with(pool.Drain), want: reports.FromFile},
		"it is served":                 {disk: Disk{Installed: fileOf(with(pool.Up))}, goal: with(pool.Up)},
		"a file of an earlier lbsync":  {disk: Disk{Installed: File{Text: []byte("old")}}, goal: without, incomplete: serving.ReasonOldFile},
		"a file that cannot be read":   {goal: without, incomplete: serving.ReasonOldFile},
	} {
		f := newFake(t)
		f.disk = tt.disk
		f.sync(t, tt.goal)
		var got reports.UnwantedTraffic
		for _, s := range f.View().Hosts {
			got = s.UnwantedTraffic
		}
		if got != tt.want || f.View().IncompleteReason != tt.incomplete {
			t.Errorf("%s: got %q, %q", name, got, f.View().IncompleteReason)
		}
	}
}

// A host that the load balancer has deleted is reported until none of its processes can have loaded the previous file any more.
func TestPreviousFileIsForgotten(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, goal := newFake(t), goalOf([]pool.Server{host(2, pool.Drain)}, nil)
		f.disk.Installed, f.sessions, f.notAlone = fileOf(goalOf(up(1, 2), nil)), 1, true
		f.sync(t, goal)
		watch := func(step string, after time.Duration, wantSync bool, wantHosts int) {
			t.Helper()
			f.FileReplaced()
			time.Sleep(after)
			if sync, changed := f.Watch(t.Context()); sync != wantSync || len(f.View().Hosts) != wantHosts || changed != (wantHosts == 1) {
				t.Errorf("%s: got %v, %v, %+v", step, sync, changed, f.View().Hosts)
			}
		}
		watch("the previous file is installed", time.Second, false, 2)
		f.disk.Installed = fileOf(goal)
		watch("it was replaced a moment ago", 0, false, 2)
		watch("another process may have it", time.Second, true, 2)
		f.notAlone = false
		watch("there is no other, and the drained host had a request", time.Second, true, 1)
		if got := f.View().Hosts[0].UnwantedTraffic; got != "" {
			t.Errorf("the drained host still gets requests: %s", got)
		}
	})
}

// Only a wait for the service of a removed host has the file written early.
func TestFileIsAwaited(t *testing.T) {
	for asked, want := range []bool{true, false} {
		f, goal := newFake(t), goalOf(up(1), up(3))
		f.disk.Installed, goal.Snapshots[asked].Confirms = fileOf(goalOf(up(1, 2), up(3))), []string{"id"}
		if f.sync(t, goal); f.FileIsAwaited() != want {
			t.Errorf("a question about service %d: %v", asked, !want)
		}
	}
}

// Hosts that cannot be seen now are stale, and those that are only partly seen have a reason.
func TestIncompleteView(t *testing.T) {
	f, goal := newFake(t), goalOf(up(1), nil)
	servers := []serving.Server{{Backend: "a", Addr: host(1, pool.Up).Addr, State: pool.Up}}
	f.disk.Installed = fileOf(goal)
	for _, tt := range []struct {
		name            string
		seen            Observation
		complete, stale bool
	}{
		{"without a socket", Observation{State: Unverified, IncompleteReason: "no socket"}, false, true},
		{"with all servers", Observation{State: Current, Servers: servers}, true, false},
		{"with a silent old worker", Observation{State: Current, Servers: servers, IncompleteReason: "no answer"}, false, false},
		{"after an error", Observation{Err: errBroken}, false, true},
		{"another file is served", Observation{State: NeedsReload, Reason: "serves a, not b", RunsFile: true}, false, true},
	} {
		f.answer = &tt.seen
		f.sync(t, goal)
		if v := f.View(); (v.IncompleteReason == "") != tt.complete || v.Stale != tt.stale || !tt.stale && len(v.Hosts) != 1 {
			t.Errorf("%s: %+v", tt.name, v)
		}
	}
}

func TestNoReportAfterRemovalOfAService(t *testing.T) {
	var h hosts
	h.Refs = []follow.Refs{{{Key: "fe1"}}}
	h.IncompleteReason = "old workers are hidden"
	h.rearrange([]*follow.Service{{Name: "web"}}, nil)
	if !h.Stale || h.IncompleteReason != "" {
		t.Errorf("the view would be reported: %+v", h.View)
	}
}
