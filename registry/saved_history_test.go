package registry

import (
	"errors"
	"maps"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	gocmp "github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"

	"rollcall/internal/test/testenv"
)

// restarted returns the next run of a store that has ended in good order.
func restarted(t *testing.T, s *Store, j Journal, o Options) (next *Store, stop func()) {
	t.Helper()
	history, err := s.SaveHistory()
	if err != nil {
		t.Fatal(err)
	}
	o.AfterIndex = s.Index()
	next = New(o)
	if err := errors.Join(next.Attach(j), next.LoadHistory(history)); err != nil {
		t.Fatal(err)
	}
	next.Synced()
	return next, persist(t, next)
}

// A watch goes on after a restart where it was, wherever that was: it gets what it had not read yet,
// and then what happens in the new run.
func TestWatchesResumeAfterARestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(time.Until(year(2026)))
		j := new(memory)
		s, stop := attached(t, j, Options{})
		first := put(t, s, "/fe/a", putLeased("1", time.Minute)).Index()
		put(t, s, "/fe/b", file("1"))
		put(t, s, "/fe/b", PutOptions{Value: "2", Exist: MustExist})
		put(t, s, "/dir", PutOptions{Dir: true, TTL: time.Hour})
		remove(t, s, "/fe/b")
		put(t, s, "/fe/a", putLeased("2", time.Minute))
		put(t, s, "/fe/a", putLeased("2", time.Minute)) // a heartbeat
		all, last := published(s, 0), s.Index()
		stop()
		s, stop = restarted(t, s, j, Options{})
		time.Sleep(time.Minute)
		s.expireDue(time.Now()) // the lease of /fe/a
		put(t, s, "/fe/c", file("1"))
		all = append(all, published(s, last)...)
		stop()
		start := s.start
		time.Sleep(time.Second)
		s, _ = restarted(t, s, j, Options{})
		if want := []string{"set /fe/a", "set /fe/b", "update /fe/b", "set /dir", "delete /fe/b", "set /fe/a", "expire /fe/a", "set /fe/c"}; !slices.Equal(names(all), want) {
			t.Fatalf("events %q, want %q", names(all), want)
		}
		for i, from := range all {
			rest, err := unread(watch(t, s, "/", WatchOptions{Recursive: true, Stream: true, Since: from.Index()}))
			if err != nil || len(rest) != len(all)-i {
				t.Fatalf("from event %d on: %v, %v", i, names(rest), err)
			}
			for k, e := range rest {
				if diff := gocmp.Diff(answer(all[i+k], nil), answer(e, nil)); diff != "" || e.At() != all[i+k].At() {
					t.Errorf("event %d of %v (-before +after):\n%s", i+k, e.At(), diff)
				}
			}
		}
		for _, tt := range []struct {
			since uint64
			ok    bool
		}{{1, true}, {first - 2, false}, {first, true}, {last + 1, true}, {start, true}, {s.start, true}} {
			if _, err := s.Watch("/fe", WatchOptions{Since: tt.since}); (err == nil) != tt.ok {
				t.Errorf("from %d on: %v", tt.since, err)
			}
		}
	})
}

// The history is of use only with the state to which it leads.
func TestSavedHistoryOfAnotherState(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		j := new(memory)
		s, stop := attached(t, j, Options{})
		put(t, s, "/a", file("1"))
		stop()
		history, err := s.SaveHistory()
		if err != nil {
			t.Fatal(err)
		}
		killed, stop := attached(t, j, Options{AfterIndex: s.Index()})
		put(t, killed, "/a", file("2"))
		stop()
		again, _ := attached(t, j, Options{AfterIndex: killed.Index()})
		fresh, _ := attached(t, new(memory), Options{AfterIndex: killed.Index()})
		behind, _ := attached(t, j, Options{})
		for name, c := range map[string]struct {
			store   *Store
			history []byte
		}{
			"the journal has gone on":    {again, history},
			"another journal":            {fresh, history},
			"the indexes have gone back": {behind, history},
			"half a history":             {again, history[:len(history)/2]},
			"none":                       {again, nil},
		} {
			if err := c.store.LoadHistory(c.history); err == nil {
				t.Errorf("%s: it is taken", name)
			}
			if _, err := c.store.Watch("/a", WatchOptions{Since: s.Index()}); err == nil && c.store != behind {
				t.Errorf("%s: a watch of the former run resumes", name)
			}
		}
	})
}

// What does not fit is lost, and known to be: a busy name loses its own oldest events.
func TestSavedHistoryIsBounded(t *testing.T) {
	testenv.Long(t)
	j := new(memory)
	s, stop := attached(t, j, Options{HistoryBytes: 2 * maxSavedBytes})
	quiet := put(t, s, "/quiet", file("1"))
	large := strings.Repeat("x", 1<<20)
	busy := put(t, s, "/busy", file(large))
	for range 40 {
		put(t, s, "/busy", file(large))
	}
	stop()
	history, err := s.SaveHistory()
	if err != nil || len(history) > maxSavedBytes {
		t.Errorf("%d bytes, %v", len(history), err)
	}
	s, _ = restarted(t, s, j, Options{})
	want(t, watch(t, s, "/quiet", WatchOptions{Since: quiet.Index()}), "set /quiet")
	if _, err := s.Watch("/busy", WatchOptions{Since: busy.Index()}); err == nil {
		t.Error("the events of the busy name are not missed")
	}
}

// After a crash a watch goes on if its reader has certainly seen what the journal holds, and nothing
// else. If not, the reader lists again.
func TestWatchesAfterACrash(t *testing.T) {
	goOn := 0
	rapid.Check(t, func(t *rapid.T) {
		readers := []*mirror{{of: "/a"}, {of: "/a"}, {of: "/b"}, {of: "/c"}, {of: "/"}, {of: "/"}}
		j, after := new(memory), uint64(0)
		for range rapid.IntRange(1, 6).Draw(t, "runs") {
			s := New(Options{AfterIndex: after})
			if err := s.Attach(j); err != nil {
				t.Fatal(err)
			}
			var here []*mirror
			for _, r := range readers {
				if rapid.Bool().Draw(t, "here") {
					here = append(here, r)
					goOn += r.resume(t, s)
				}
			}
			for range rapid.IntRange(0, 8).Draw(t, "steps") {
				key := rapid.SampledFrom([]Key{"/a/x", "/a/y", "/b", "/c/x"}).Draw(t, "key")
				switch rapid.IntRange(0, 3).Draw(t, "step") {
				case 0:
					if err := s.commitDirty(); err != nil {
						t.Fatal(err)
					}
				case 1:
					_, _, _ = s.writeNow(Delete, func(time.Time) (write, *Error) { return s.checkDelete(key, Delete, DeleteOptions{}) })
				default:
					value := rapid.SampledFrom([]string{"1", "2"}).Draw(t, "value")
					_, _, _ = s.writeNow(Set, func(time.Time) (write, *Error) { return s.checkPut(key, Set, file(value)) })
				}
			}
			for _, r := range here {
				r.read(t, s, rapid.IntRange(0, 8).Draw(t, "events"))
			}
			after = s.Index() + rapid.Uint64Range(0, 10).Draw(t, "room")
		}
	})
	if goOn == 0 {
		t.Error("no watch goes on after a crash")
	}
}

// With many long names a journal does not tell the latest change of each, and only those go on who have
// seen all.
func TestCrashWithManyNames(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		j := new(memory)
		s, stop := attached(t, j, Options{})
		for i := range 100 {
			put(t, s, Root.Child(strings.Repeat("n", i+1)), file("1"))
		}
		last := s.Index()
		stop()
		if size := len(j.kept["m"]); size > maxPastBytes {
			t.Errorf("%d bytes a commit", size)
		}
		again, _ := attached(t, j, Options{AfterIndex: last})
		watch(t, again, "/n", WatchOptions{Since: last + 1})
		if _, err := again.Watch("/n", WatchOptions{Since: last}); err == nil {
			t.Error("a watch goes on that may have missed something")
		}
	})
}

// mirror is a reader that keeps what is below a key, by listing and watching it.
type mirror struct {
	of    Key
	known map[Key]string
	last  uint64 // the index up to which it knows everything
}

// resume begins to follow a new run. It returns 1 if it need not list again.
func (m *mirror) resume(t *rapid.T, s *Store) int {
	held := map[Key]string{}
	for key, e := range entries(s) {
		if !e.Dir && (key == m.of || key.IsBelow(m.of)) {
			held[key] = e.Value
		}
	}
	w, err := s.Watch(m.of, WatchOptions{Since: m.last + 1, Recursive: true})
	if err != nil || m.last == 0 {
		m.known, m.last = held, s.Index()
		return 0
	}
	w.Close()
	if !maps.Equal(m.known, held) {
		t.Fatalf("a reader of %s that goes on after %d knows %v, the store holds %v", m.of, m.last, m.known, held)
	}
	return 1
}

// read takes in some of the events that have happened.
func (m *mirror) read(t *rapid.T, s *Store, most int) {
	w, err := s.Watch(m.of, WatchOptions{Since: m.last + 1, Recursive: true, Stream: true})
	if err != nil {
		t.Fatal(err)
	}
	defer w.Close()
	events, err := unread(w)
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range events[:min(most, len(events))] {
		if m.last = e.Index(); e.Action == Delete {
			delete(m.known, e.Node.Key)
		} else {
			m.known[e.Node.Key] = e.Node.Value
		}
	}
}
