package registry

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	gocmp "github.com/google/go-cmp/cmp"

	"rollcall/internal/test/testenv"
)

// want fails unless a watch has exactly these events to tell, as "action key".
func want(tb testing.TB, w *Watch, lines ...string) {
	tb.Helper()
	if got := told(tb, w); !slices.Equal(got, lines) {
		tb.Errorf("watch on %s %+v: %q, want %q", w.key, w.opts, got, lines)
	}
}

// TestWatchSees writes the same events before and after a watch begins: the history
// and the live delivery must tell the same.
func TestWatchSees(t *testing.T) {
	events := func(s *Store) {
		put(t, s, "/d/x", file("1"))
		put(t, s, "/d/x", file("1")) // an unchanged value without a lease is an event
		put(t, s, "/dd/x", file("1"))
		put(t, s, "/d/_h/y", file("1"))
		put(t, s, "/_h/y", file("1"))
		put(t, s, "/d", PutOptions{Exist: MustExist, Dir: true, TTL: time.Hour})
		remove(t, s, "/d/x")
		remove(t, s, "/d")
		put(t, s, "/d", file("1"))
		put(t, s, "/d", PutOptions{Dir: true})
		remove(t, s, "/_h")
	}
	inD := []string{"set /d/x", "set /d/x", "update /d", "delete /d/x", "delete /d", "set /d", "set /d"}
	tests := []struct {
		key       Key
		recursive bool
		want      []string
	}{
		{"/", false, nil},
		{"/", true, []string{
			"set /d/x", "set /d/x", "set /dd/x", "update /d", "delete /d/x", "delete /d", "set /d", "set /d",
		}},
		{"/d", false, []string{"update /d", "delete /d", "set /d", "set /d"}},
		{"/d", true, inD},
		{"/d/x", false, []string{"set /d/x", "set /d/x", "delete /d/x", "delete /d"}},
		{"/d/x", true, []string{"set /d/x", "set /d/x", "delete /d/x", "delete /d"}},
		{"/d/_h", true, []string{"set /d/_h/y", "delete /d"}},
		{"/d/_h/y", false, []string{"set /d/_h/y", "delete /d"}},
		{"/d/never/was", false, []string{"delete /d"}},
		{"/dd", true, []string{"set /dd/x"}},
		{"/_h", true, []string{"set /_h/y", "delete /_h"}},
		{"/_h/y", false, []string{"set /_h/y", "delete /_h"}},
		{"/never", true, nil},
	}
	for _, tt := range tests {
		s := New(Options{})
		stream := WatchOptions{Recursive: tt.recursive, Stream: true}
		live := watch(t, s, tt.key, stream)
		once := watch(t, s, tt.key, WatchOptions{Recursive: tt.recursive})
		events(s)
		want(t, live, tt.want...)
		want(t, once, tt.want[:min(1, len(tt.want))]...)
		for _, since := range []uint64{1, s.start, s.start + 1} {
			stream.Since = since
			want(t, watch(t, s, tt.key, stream), tt.want...)
		}
	}
}

// TestWatchResumes resumes from behind each event in turn and gets exactly the rest.
func TestWatchResumes(t *testing.T) {
	s := New(Options{})
	all := watch(t, s, "/", WatchOptions{Recursive: true, Stream: true})
	for i := range 20 {
		put(t, s, Key(fmt.Sprintf("/n%d/x", i%3)), file("1"))
	}
	events, err := unread(all)
	if err != nil || len(events) != 20 {
		t.Fatalf("%d events, %v", len(events), err)
	}
	for i, e := range events {
		w := watch(t, s, "/", WatchOptions{Recursive: true, Stream: true, Since: e.Index() + 1})
		rest, err := unread(w)
		if err != nil || !slices.Equal(rest, events[i+1:]) {
			t.Errorf("after event %d: %v, %v", i, names(rest), err)
		}
		one, err := unread(watch(t, s, "/", WatchOptions{Recursive: true, Since: e.Index()}))
		if err != nil || !slices.Equal(one, events[i:i+1]) {
			t.Errorf("one event from %d on: %v, %v", i, names(one), err)
		}
	}
}

// A watch that begins a few indexes ahead holds back what comes before. Indexes may skip numbers,
// so it gets the second change at the latest.
func TestWatchFromTheFuture(t *testing.T) {
	synctest.Test(t, func(t *testing.T) { // the clock stands still, so that indexes only count
		s := New(Options{})
		w := watch(t, s, "/a", WatchOptions{Since: s.Index() + 2, Stream: true})
		once := watch(t, s, "/a", WatchOptions{Since: s.Index() + 2})
		put(t, s, "/a", file("1"))
		want(t, w)
		want(t, once)
		put(t, s, "/a", file("2"))
		want(t, w, "set /a")
		want(t, once, "set /a")
	})
}

func TestWatchRefusesIndexes(t *testing.T) {
	const tag = indexesPerTag
	const former = 2*tag + 1e12 // the last index of the former run, ahead of the clock
	s := New(Options{Tag: 2, AfterIndex: former, History: 2})
	start := s.start
	tests := []struct {
		name  string
		since uint64
		ok    bool
	}{
		{"from now", 0, true},
		{"from the beginning", 1, true},
		{"from the beginning, large", tag - 1, true},
		{"first index of this run", start, true},
		{"next index", start + 1, true},
		{"some indexes ahead", start + maxLead, true},
		{"far ahead, of a run that was forgotten", start + maxLead + 1, false},
		{"last index of the former run", former, false},
		{"next index of the former run", former + 1, false},
		{"an old index of the former run", 2 * tag, false},
		{"another node", 3*tag + 1e12, false},
		{"a node with a smaller tag", tag + 1e12, false},
		{"this node, with an earlier version", 2<<48 | 1<<47, false},
		{"no node at all", 1 << 60, false},
	}
	for _, tt := range tests {
		w, err := s.Watch("/a", WatchOptions{Since: tt.since})
		if tt.ok {
			if err != nil {
				t.Errorf("%s: %v", tt.name, err)
				continue
			}
			w.Close()
			continue
		}
		wantErr := fmt.Sprintf("401 the requested history has been cleared [%d/%d]", start, tt.since)
		if got := refusal(t, err); got != wantErr {
			t.Errorf("%s: %q, want %q", tt.name, got, wantErr)
		}
	}
	if got := s.Stats(); got.Watches != 6 || got.Watchers != 0 {
		t.Errorf("%d watches begun, %d left; want 6 and 0", got.Watches, got.Watchers)
	}
}

// A watch that resumes far back reads the past in small parts, so that others need not wait for it.
func TestWatchReadsThePastInParts(t *testing.T) {
	s := New(Options{})
	const events = 10_000
	for i := range events {
		put(t, s, Key(fmt.Sprintf("/n%d/x", i%7)), file("1"))
	}
	w := watch(t, s, "/", WatchOptions{Recursive: true, Stream: true, Since: 1})
	if n := len(w.queue); n > 512 {
		t.Errorf("it holds %d events before it is read", n)
	}
	put(t, s, "/live", file("1"))
	got, err := unread(w)
	if err != nil || len(got) != events+1 || !slices.IsSortedFunc(got, func(a, b *Event) int { return cmp.Compare(a.Index(), b.Index()) }) {
		t.Errorf("%d events, %v", len(got), err)
	}
	put(t, s, "/live", file("2"))
	want(t, w, "set /live")
}

// One that is still reading the past when that goes from the history has lost its place.
func TestWatchOvertakenInThePast(t *testing.T) {
	s := New(Options{History: 2000})
	for range 2000 {
		put(t, s, "/a", file("1"))
	}
	w := watch(t, s, "/a", WatchOptions{Stream: true, Since: 1})
	for range 2000 {
		put(t, s, "/a", file("2"))
	}
	if events, err := unread(w); !strings.HasPrefix(refusal(t, err), "401 ") || len(events) == 0 {
		t.Errorf("%d events, %v", len(events), err)
	}
	if got := s.Stats().WatchesLost; got != 1 {
		t.Errorf("%d watches have lost their place", got)
	}
}

func TestWatchAfterEviction(t *testing.T) {
	s := New(Options{History: 4})
	var events []*Event
	for range 10 {
		events = append(events, put(t, s, "/busy/x", file("1")))
	}
	quiet := put(t, s, "/quiet/x", file("1")) // the busy name gives up one more
	lost := events[6]
	tests := []struct {
		key   Key
		since uint64
		ok    bool
	}{
		{"/busy", lost.Index(), false},
		{"/busy", lost.Index() + 1, true},
		{"/busy", 1, false}, // from the beginning: some of it is lost
		{"/quiet", 1, true},
		{"/quiet", events[0].Index(), true},
		{"/never", events[0].Index(), true},
		{"/", lost.Index(), false},
		{"/", lost.Index() + 1, true},
		{"/", quiet.Index(), true},
		{"/", 1, false},
	}
	for _, tt := range tests {
		_, err := s.Watch(tt.key, WatchOptions{Since: tt.since, Recursive: true})
		if (err == nil) != tt.ok {
			t.Errorf("%s since %d: %v", tt.key, tt.since, err)
		}
	}
	_, err := s.Watch("/busy", WatchOptions{Since: lost.Index()})
	if want := fmt.Sprintf("401 the requested history has been cleared [%d/%d]", lost.Index()+1, lost.Index()); refusal(t, err) != want {
		t.Errorf("%q, want %q", refusal(t, err), want)
	}
	if refused, _ := errors.AsType[*Error](err); refused.Index != s.Index() {
		t.Errorf("the refusal is of index %d, now is %d", refused.Index, s.Index())
	}
}

// TestEventsShareTheirRendering gives live watches and history the same value.
func TestEventsShareTheirRendering(t *testing.T) {
	s := New(Options{})
	live := watch(t, s, "/a", WatchOptions{Stream: true})
	e := put(t, s, "/a", file("1"))
	for _, w := range []*Watch{live, watch(t, s, "/a", WatchOptions{Since: e.Index()})} {
		if got, err := unread(w); err != nil || len(got) != 1 || got[0] != e {
			t.Errorf("%v, %v is not the one event", names(got), err)
		}
	}
}

// TestHistoryIsAsItWas reads an event after its entry has changed and gone.
func TestHistoryIsAsItWas(t *testing.T) {
	s := New(Options{})
	e := put(t, s, "/a", putLeased("old", time.Hour))
	was := looks(e.Node)
	put(t, s, "/a", file("new"))
	remove(t, s, "/a")
	got, err := unread(watch(t, s, "/a", WatchOptions{Since: e.Index()}))
	if err != nil || len(got) != 1 {
		t.Fatalf("%v, %v", names(got), err)
	}
	if diff := gocmp.Diff(was, looks(got[0].Node)); diff != "" {
		t.Errorf("event (-then +now):\n%s", diff)
	}
}

// A node without a disk forgets its earlier run. A watch of that run does not resume among the
// entries that the new run gets from its peers.
func TestWatchOfAForgottenRun(t *testing.T) {
	testenv.Long(t)
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(time.Until(year(2026)))
		c := newTrio(t, 2, Options{})
		defer c.stop()
		for i := range 3000 {
			put(t, c.stores[0], Key(fmt.Sprintf("/fe/%d", i)), file("1"))
		}
		c.send(0, 1)
		c.stores[1].Synced()
		last := c.stores[1].Index() // three seconds ahead of the clock
		time.Sleep(time.Second)
		put(t, c.stores[0], "/fe/0", file("2"))

		again := New(Options{Author: 3, Tag: 2})
		c.stores[1] = again
		c.alive(0, 1)
		c.send(0, 1)
		again.Synced()
		if _, err := again.Watch("/fe", WatchOptions{Since: last + 1, Recursive: true}); err == nil {
			t.Error("a watch of the run before resumes, and misses a change")
		}
		w := watch(t, again, "/fe", WatchOptions{Since: again.Index() + 1, Recursive: true})
		put(t, again, "/fe/0", file("3"))
		want(t, w, "set /fe/0")
	})
}
