package lbsyncd

import (
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"rollcall/internal/model/pool"
	"rollcall/lbsync/config"
	"rollcall/lbsync/follow"
)

// A service in which nothing changes for days stays, whatever the others do. One that a listing lacks stays for a day.
func TestQuietServiceStays(t *testing.T) {
	dir := t.TempDir()
	d := &directories{log: slog.New(slog.DiscardHandler)}
	d.load(&config.Config{StateDir: dir})
	now := time.Now()
	see := func(whole bool, after time.Duration, keys ...string) {
		var entries []pool.Entry
		for _, key := range keys {
			entries = append(entries, pool.Entry{Key: key})
		}
		if _, _, err := d.see("/s", entries, whole, now.Add(after)); err != nil {
			t.Fatal(err)
		}
		d.isReviewDue("/s", false, now.Add(after))
		if _, err := d.retire(d.takeDue(), func(string) bool { return false }, now.Add(after)); err != nil {
			t.Fatal(err)
		}
	}
	want := func(names ...string) {
		t.Helper()
		if got := d.of("/s"); !slices.Equal(got, names) {
			t.Errorf("%v, want %v", got, names)
		}
	}
	see(true, 0, "db/1", "web/1")
	see(false, 72*time.Hour, "web/2")
	want("db", "web")
	see(true, 73*time.Hour, "web/2")
	see(true, 96*time.Hour, "web/2")
	want("db", "web")
	see(true, 98*time.Hour, "web/2")
	want("web")
	before, err := os.Stat(filepath.Join(dir, "services.json"))
	if err != nil {
		t.Fatal(err)
	}
	see(false, 99*time.Hour, "web/2")
	if after, err := os.Stat(filepath.Join(dir, "services.json")); err != nil || !os.SameFile(before, after) {
		t.Errorf("written although no service came or went: %v", err)
	}
	again := &directories{log: d.log}
	again.load(&config.Config{StateDir: dir})
	if got := again.of("/s"); !slices.Equal(got, []string{"web"}) {
		t.Errorf("after a restart: %v", got)
	}
}

// A flood of directories leaves the services that are there alone.
func TestTooManyDirectories(t *testing.T) {
	d := &directories{log: slog.New(slog.DiscardHandler), names: map[string]map[string]time.Time{}}
	entries := []pool.Entry{{Key: "web/1"}}
	for range 2 {
		if _, _, err := d.see("/s", entries, true, time.Now()); err != nil {
			t.Fatal(err)
		}
		for i := range 2 * maxDirectories {
			entries = append(entries, pool.Entry{Key: fmt.Sprintf("a%d/1", i)})
		}
		slices.Reverse(entries)
	}
	if got := d.of("/s"); len(got) != maxDirectories || !slices.Contains(got, "web") {
		t.Errorf("%d services", len(got))
	}
}

// Directories that are gone make room for new ones, those that went first before the others. Only a listing shows which are gone.
func TestGoneDirectoriesMakeRoom(t *testing.T) {
	d := &directories{log: slog.New(slog.DiscardHandler), names: map[string]map[string]time.Time{}}
	now := time.Now()
	see := func(whole, wantRoom bool, names ...string) {
		t.Helper()
		var entries []pool.Entry
		for _, name := range names {
			entries = append(entries, pool.Entry{Key: name + "/1"})
		}
		now = now.Add(time.Minute)
		if _, hadRoom, err := d.see("/s", entries, whole, now); err != nil || hadRoom != wantRoom {
			t.Fatalf("had room: %v, %v", hadRoom, err)
		}
	}
	jobs := make([]string, maxDirectories-1)
	for i := range jobs {
		jobs[i] = fmt.Sprint("job", i)
	}
	see(true, true, append(jobs, "web")...)
	see(false, false, "shop")
	see(true, false, append(jobs[1:], "web", "shop")...) // job0 may have living hosts.
	for _, job := range jobs {
		d.noteCause("/s", follow.Change{Kind: follow.ChangeDeleted, Key: job + "/1"})
	}
	see(true, true, append(jobs[1:], "web", "shop")...)
	see(true, true, "web", "shop")
	see(false, true, "mail")
	got := d.of("/s")
	for _, name := range []string{"web", "shop", "mail"} {
		if !slices.Contains(got, name) {
			t.Errorf("%s has no room", name)
		}
	}
	if slices.Contains(got, "job0") || len(got) != maxDirectories {
		t.Errorf("%d services", len(got))
	}
}

// A backend that no record explains stays until listings have lacked it for a while. Empty listings may be those of a wiped registry.
func TestPresumedDirectoriesGo(t *testing.T) {
	d := &directories{log: slog.New(slog.DiscardHandler), names: record{}, patience: presumedAge}
	d.presumed = presumed{"old": {prefix: "/s"}, "web": {prefix: "/s"}, "db": {prefix: "/s"}}
	now := time.Now()
	see := func(prefix string, after time.Duration, entries []pool.Entry, wantChange bool, want ...string) {
		t.Helper()
		changed, _, err := d.see(prefix, entries, true, now.Add(after))
		if got := d.of("/s"); err != nil || changed != wantChange || !slices.Equal(got, want) {
			t.Errorf("after %v: %v, changed %v, %v; want %v", after, got, changed, err, want)
		}
	}
	web := []pool.Entry{{Key: "web/1"}}
	see("/other", 0, []pool.Entry{{Key: "db/1"}}, true, "old", "web")
	see("/s", 0, web, true, "old", "web")
	see("/s", time.Hour, nil, false, "old", "web")
	see("/s", time.Hour, web, true, "web")
}
