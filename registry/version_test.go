package registry

import (
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"
)

func drawVersion(t *rapid.T) Version {
	number := rapid.OneOf(rapid.Uint64Range(0, 2), rapid.Uint64())
	v := version{time: number.Draw(t, "time"), node: number.Draw(t, "node"), ends: rapid.Bool().Draw(t, "ends")}
	return Version{v, number.Draw(t, "author"), number.Draw(t, "seq")}
}

func TestVersionsSortAsText(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		a := drawVersion(t)
		b := drawVersion(t)
		text := string(a.Append(nil))
		if parsed, isValid := ParseVersion(text); !isValid || parsed != a {
			t.Fatalf("%s was read as %+v", text, parsed)
		}
		if want := a.compare(b.version); want != 0 && strings.Compare(text, string(b.Append(nil))) != want {
			t.Fatalf("%s and %s sort the wrong way", text, b.Append(nil))
		}
	})
	for _, text := range []string{"", "1.2.0.3", "000000000000000g.0000000000000002.0.3", "0000000000000001.0000000000000002.2.3"} {
		if _, isValid := ParseVersion(text); isValid {
			t.Errorf("%q is valid", text)
		}
	}
}

func TestFateOfAChange(t *testing.T) {
	const key Key = "/dir/key"
	set := func(s *Store) Version {
		time.Sleep(time.Millisecond) // The clocks of two stores know nothing of each other.
		e, err := s.Put(key, PutOptions{Value: "x"})
		if err != nil {
			t.Fatal(err)
		}
		return s.VersionOfEvent(e)
	}
	remove := func(s *Store, key Key) Version {
		e, err := s.Delete(key, DeleteOptions{Recursive: true})
		if err != nil {
			t.Fatal(err)
		}
		return s.VersionOfEvent(e)
	}
	want := func(s *Store, change Version, fate Fate, removal Version) {
		t.Helper()
		if gotFate, gotRemoval := s.FateOf(key, change); gotFate != fate || gotRemoval != removal {
			t.Errorf("got %s by %+v, want %s by %+v", gotFate, gotRemoval, fate, removal)
		}
	}
	alone := New(Options{})
	own := set(alone)
	want(alone, own, FateHeld, Version{})
	remove(alone, key)
	want(alone, own, FateReplaced, Version{})
	want(New(Options{}), own, FateUnknown, Version{})

	peer := New(Options{})
	peer.SetAlive([]uint64{peer.Author(), alone.Author()})
	want(peer, own, FateMissed, Version{})
	set(peer)
	want(peer, own, FateHeld, Version{})
	want(peer, own, FateRemoved, remove(peer, key))
	set(peer)
	want(peer, own, FateRemoved, remove(peer, "/dir"))
	want(peer, set(alone), FateMissed, Version{})
}

func TestOnlyRestoredVersionsSaySo(t *testing.T) {
	began := time.Now().Truncate(time.Millisecond)
	restored := Version{node: NewRestoration(1).by.id}
	if at := restored.RestoredAt(); at.Before(began) || at.After(time.Now()) {
		t.Errorf("restored at %v", at)
	}
	if at := (Version{node: NewAuthor(began)}).RestoredAt(); !at.IsZero() {
		t.Errorf("an ordinary change was restored at %v", at)
	}
}
