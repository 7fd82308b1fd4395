package follow

import (
	"context"
	"maps"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"

	"rollcall/lbsync/guard"
)

func set(key, value string) Change {
	return Change{Kind: ChangeSet, Key: key, Value: value}
}

func removal(kind ChangeKind, key string) Change {
	return Change{Kind: kind, Key: key}
}

func removedDir(kind ChangeKind, key string) Change {
	return Change{Kind: kind, Key: key, Dir: true}
}

// A viewer is a reader with a view, as a service is.
type viewer struct{ *view }

func (v viewer) update(_ context.Context, u update) { v.apply(u) }
func (viewer) fail(error)                           {}

// newViewed returns a mirror with some keys, and its view.
func newViewed(ctx context.Context, keys ...string) (*mirror, *view) {
	v := newView()
	m := Options{}.newMirror("/web", viewer{v})
	m.needsCause = func(string) bool { return true }
	m.replacePart(ctx, listing{Listing: listingOf(1, keys...)}, nil, 0)
	v.take()
	return m, v
}

func listingOf(index uint64, keys ...string) Listing {
	l := Listing{Index: index}
	for _, key := range keys {
		l.Entries = append(l.Entries, entry(key, "1"))
	}
	return l
}

// historyOf returns a source with changes from the index 2 on.
func historyOf(changes ...Change) Source {
	for i := range changes {
		changes[i].Index = uint64(2 + i)
	}
	return slowSource{changes: changes}
}

func TestViewApply(t *testing.T) {
	for _, tt := range []struct {
		name          string
		change        Change
		changed, sure bool
		left          []string
		gone          map[string]guard.Cause
	}{
		{"the same value again", set("a", "1"), false, true, []string{"a", "z/b", "z/c", "zz"}, nil},
		{"another value", set("a", "2"), true, true, []string{"a", "z/b", "z/c", "zz"}, nil},
		{"a new key", set("b", "2"), true, true, []string{"a", "b", "z/b", "z/c", "zz"}, nil},
		{"a removal", removal(ChangeDeleted, "a"), true, true, []string{"z/b", "z/c", "zz"}, map[string]guard.Cause{"a": guard.CauseDeleted}},
		{"an expiry", removal(ChangeExpired, "a"), true, true, []string{"z/b", "z/c", "zz"}, map[string]guard.Cause{"a": guard.CauseExpired}},
		{"a directory", removedDir(ChangeExpired, "z"), true, true, []string{"a", "zz"}, map[string]guard.Cause{"z/b": guard.CauseExpired, "z/c": guard.CauseExpired}},
		{
			"all", removedDir(ChangeDeleted, ""), true, true, nil,
			map[string]guard.Cause{"a": guard.CauseDeleted, "z/b": guard.CauseDeleted, "z/c": guard.CauseDeleted, "zz": guard.CauseDeleted},
		},
		{
			"a key that a listing has lacked", removal(ChangeDeleted, "x"), true, true,
			[]string{"a", "z/b", "z/c", "zz"},
			map[string]guard.Cause{"x": guard.CauseDeleted},
		},
		{"a directory's lease", removal(ChangeNone, "z"), false, true, []string{"a", "z/b", "z/c", "zz"}, nil},
		{"something else", removal(ChangeOther, "a"), false, false, []string{"a", "z/b", "z/c", "zz"}, nil},
	} {
		t.Run(tt.name, func(t *testing.T) {
			m, v := newViewed(t.Context(), "a", "z/b", "z/c", "zz")
			sure := m.apply(t.Context(), event{Change: tt.change})
			changed := v.dirty
			if changed != tt.changed || sure != tt.sure {
				t.Errorf("changed %v, sure %v", changed, sure)
			}
			if left := slices.Collect(v.entries.keys); !slices.Equal(left, tt.left) {
				t.Errorf("left: %q", left)
			}
			_, why := v.take()
			if len(why)+len(tt.gone) > 0 && !maps.Equal(why, tt.gone) {
				t.Errorf("gone: %v", why)
			}
			if _, again := v.take(); len(again) != 0 {
				t.Errorf("told twice: %v", again)
			}
		})
	}
}

func wantGone(t *testing.T, v *view, want map[string]guard.Cause) {
	t.Helper()
	_, got := v.take()
	if d := cmp.Diff(want, got); d != "" {
		t.Errorf("-want +got\n%s", d)
	}
}

func TestListingComesWithItsCauses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, v := newViewed(t.Context(), "a", "b", "c/d", "e")
		m.source = historyOf(set("a", "2"), removal(ChangeExpired, "a"), removedDir(ChangeDeleted, "c"), removal(ChangeDeleted, "e"))
		m.replacePart(t.Context(), listing{Listing: listingOf(5, "e")}, nil, 0)
		m.lock()
		defer m.unlock()
		wantGone(t, v, map[string]guard.Cause{"a": guard.CauseExpired, "b": guard.CauseUnknown, "c/d": guard.CauseDeleted})
	})
}

// A long history does not delay the listing. Its causes come once, and not for keys that have returned meanwhile.
func TestCausesFollowTheListing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, v := newViewed(t.Context(), "a", "listed", "set")
		m.source = historyOf(append(slices.Repeat([]Change{set("a", "2")}, 50), removedDir(ChangeDeleted, ""))...)
		m.replacePart(t.Context(), listing{Listing: listingOf(100)}, nil, 0)
		m.lock()
		wantGone(t, v, map[string]guard.Cause{"a": guard.CauseUnknown, "listed": guard.CauseUnknown, "set": guard.CauseUnknown})
		m.unlock()

		m.replacePart(t.Context(), listing{Listing: listingOf(101, "listed")}, nil, 0)
		m.apply(t.Context(), event{Change: changeAt(ChangeSet, "set", 102)})
		time.Sleep(time.Minute)
		synctest.Wait()
		wantGone(t, v, map[string]guard.Cause{"a": guard.CauseDeleted})

		m.replacePart(t.Context(), listing{Listing: listingOf(103, "listed", "set")}, nil, 0)
		wantGone(t, v, map[string]guard.Cause{})
		if len(m.searches) > 0 {
			t.Error("a search is left")
		}
	})
}

// After any changes, each key in the view is as its last change says.
func TestViewFollowsARegistry(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		m, v := newViewed(t.Context())
		want := map[string]string{}
		keys := rapid.SampledFrom([]string{"a", "b", "c/a", "c/b"})
		for range rapid.IntRange(0, 30).Draw(t, "changes") {
			key := keys.Draw(t, "key")
			switch rapid.IntRange(0, 3).Draw(t, "kind") {
			case 0:
				delete(want, key)
				m.apply(t.Context(), event{Change: removal(ChangeDeleted, key)})
			case 1:
				delete(want, "c/a")
				delete(want, "c/b")
				m.apply(t.Context(), event{Change: removedDir(ChangeExpired, "c")})
			default:
				value := rapid.SampledFrom([]string{"1", "2"}).Draw(t, "value")
				want[key] = value
				m.apply(t.Context(), event{Change: set(key, value)})
			}
		}
		for key := range v.removed {
			if _, there := want[key]; there {
				t.Fatalf("%s is there and has gone", key)
			}
		}
		got := map[string]string{}
		v.entries.values.Scan(func(key, value string) bool { got[key] = value; return true })
		if !maps.Equal(got, want) {
			t.Fatalf("got %v, want %v", got, want)
		}
	})
}

func TestStamps(t *testing.T) {
	var s stamps
	at := func(second int) time.Time { return time.Unix(int64(second), 0) }
	for i := range maxStamps + 10 {
		s.add(at(i))
	}
	if got := s.between(0, 5); got != nil {
		t.Errorf("forgotten ones: %v", got)
	}
	if got := s.between(maxStamps+7, maxStamps+9); len(got) != 2 || got[0] != at(maxStamps+7) || got[1] != at(maxStamps+8) {
		t.Errorf("got %v", got)
	}
	if s.decided() {
		t.Error("nothing was taken")
	}
	s.taken()
	if !s.decided() || s.decided() || s.inPool != maxStamps+10 {
		t.Errorf("in pool: %d", s.inPool)
	}
}
