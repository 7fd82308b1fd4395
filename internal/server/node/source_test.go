package node

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net/http/httptest"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"rollcall/internal/model/pool"
	"rollcall/internal/server/direct"
	"rollcall/lbsync/follow"
	"rollcall/registry"
	"rollcall/registry/client"
	"rollcall/registry/httpapi"
)

// bothSources returns the two ways in which lbsync sees a registry: the store in the same process, and the node over HTTP.
func bothSources(tb testing.TB, store *registry.Store, ready func() error) map[string]follow.Source {
	tb.Helper()
	server := httptest.NewServer(httpapi.New(store, httpapi.Options{Refuse: ready}))
	tb.Cleanup(server.Close)
	remote, err := follow.NewRegistrySource([]string{server.URL}, client.Options{})
	if err != nil {
		tb.Fatal(err)
	}
	return map[string]follow.Source{"store": &storeSource{store: store, ready: ready}, "HTTP": remote}
}

func runStore(tb testing.TB, o registry.Options) *registry.Store {
	tb.Helper()
	store := registry.New(o)
	ctx, cancel := context.WithCancel(tb.Context())
	done := make(chan struct{})
	go func() { store.Run(ctx); close(done) }()
	tb.Cleanup(func() { cancel(); <-done })
	store.Synced()
	return store
}

func put(tb testing.TB, store *registry.Store, key registry.Key, o registry.PutOptions) {
	tb.Helper()
	if _, err := store.Put(key, o); err != nil {
		tb.Fatal(err)
	}
}

func alwaysReady() error { return nil }

func TestSourcesList(t *testing.T) {
	t.Parallel()
	store := runStore(t, registry.Options{})
	for _, key := range []registry.Key{"/fe/b", "/fe/zone/a", "/fe/_hidden", "/fe/_dir/x", "/other", "/_lbsync/a"} {
		put(t, store, key, registry.PutOptions{Value: "of " + string(key)})
	}
	b, a := pool.Entry{Key: "b", Value: "of /fe/b"}, pool.Entry{Key: "zone/a", Value: "of /fe/zone/a"}
	for name, source := range bothSources(t, store, alwaysReady) {
		for prefix, want := range map[string][]pool.Entry{
			"/fe": {b, a}, "/fe/": {b, a}, "/fe/zone": {{Key: "a", Value: "of /fe/zone/a"}}, "/none": nil, "/none/at/all": nil,
			"/fe/_dir": {{Key: "x", Value: "of /fe/_dir/x"}},
			"/":        {{Key: "fe/b", Value: "of /fe/b"}, {Key: "fe/zone/a", Value: "of /fe/zone/a"}, {Key: "other", Value: "of /other"}},
		} {
			got, err := source.List(t.Context(), prefix)
			if err != nil {
				t.Errorf("%s: list %s: %v", name, prefix, err)
			}
			if diff := cmp.Diff(follow.Listing{Entries: want, Index: store.Index()}, got, cmpopts.EquateEmpty()); diff != "" {
				t.Errorf("%s: list %s (-want +got):\n%s", name, prefix, diff)
			}
		}
		if _, err := source.List(t.Context(), "/other"); err == nil || !strings.Contains(err.Error(), "not a directory") {
			t.Errorf("%s: list of a file: %v", name, err)
		}
	}
}

func TestSourcesTellChanges(t *testing.T) {
	t.Parallel()
	store := runStore(t, registry.Options{})
	put(t, store, "/fe/a", registry.PutOptions{Value: "0"})
	begin := store.Index()
	put(t, store, "/fe/a", registry.PutOptions{Value: "1"})
	put(t, store, "/other", registry.PutOptions{Value: "1"})
	put(t, store, "/fe/_hidden", registry.PutOptions{Value: "1"})
	put(t, store, "/fe/a", registry.PutOptions{Value: "2", PrevValue: "1"})
	put(t, store, "/fe/b", registry.PutOptions{Value: "1", Exist: registry.MustNotExist})
	put(t, store, "/fe/zone/c", registry.PutOptions{Value: "1"})
	put(t, store, "/fe", registry.PutOptions{Dir: true, Exist: registry.MustExist, TTL: time.Hour})
	put(t, store, "/fe/d", registry.PutOptions{Value: "1", TTL: registry.EndAtOnce})
	put(t, store, "/fe/b", registry.PutOptions{Dir: true})
	for _, key := range []registry.Key{"/fe/a", "/fe/zone", "/fe"} {
		if _, err := store.Delete(key, registry.DeleteOptions{Recursive: true}); err != nil {
			t.Fatal(err)
		}
	}
	entry := func(key, value string) pool.Entry { return pool.Entry{Key: key, Value: value} }
	want := []follow.Change{
		{Kind: follow.ChangeSet, Entry: entry("a", "1")},
		{Kind: follow.ChangeSet, Entry: entry("a", "2")},
		{Kind: follow.ChangeSet, Entry: entry("b", "1")},
		{Kind: follow.ChangeSet, Entry: entry("zone/c", "1")},
		{Kind: follow.ChangeNone, Dir: true},
		{Kind: follow.ChangeSet, Entry: entry("d", "1")},
		{Kind: follow.ChangeExpired, Entry: entry("d", "")},
		{Kind: follow.ChangeOther, Entry: entry("b", ""), Dir: true}, // It was a file.
		{Kind: follow.ChangeDeleted, Entry: entry("a", "")},
		{Kind: follow.ChangeDeleted, Entry: entry("zone", ""), Dir: true},
		{Kind: follow.ChangeDeleted, Dir: true},
	}
	told := map[string][]follow.Change{}
	for name, source := range bothSources(t, store, alwaysReady) {
		for index := begin; len(told[name]) < len(want); {
			change, err := source.Next(t.Context(), "/fe", index)
			if err != nil || change.Index <= index {
				t.Fatalf("%s: after %d: %+v, %v", name, index, change, err)
			}
			index = change.Index
			told[name] = append(told[name], change)
		}
		if diff := cmp.Diff(want, told[name], cmpopts.IgnoreFields(follow.Change{}, "Index")); diff != "" {
			t.Errorf("%s (-want +got):\n%s", name, diff)
		}
	}
	if diff := cmp.Diff(told["HTTP"], told["store"]); diff != "" {
		t.Errorf("-HTTP +store:\n%s", diff)
	}
}

// What has not happened yet is waited for; an index of another node, or one that the history no longer has, is a lost place.
func TestSourcesKeepTheirPlace(t *testing.T) {
	t.Parallel()
	store := runStore(t, registry.Options{Tag: 3, History: 2})
	put(t, store, "/fe/a", registry.PutOptions{Value: "0"})
	first := store.Index()
	sources := bothSources(t, store, alwaysReady)
	for name, source := range sources {
		ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
		if change, err := source.Next(ctx, "/fe", store.Index()); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("%s: nothing has happened: %+v, %v", name, change, err)
		}
		cancel()
		changes := make(chan follow.Change, 1)
		index := store.Index()
		go func() {
			change, err := source.Next(t.Context(), "/fe", index)
			if err != nil {
				t.Errorf("%s: %v", name, err)
			}
			changes <- change
		}()
		put(t, store, "/fe/a", registry.PutOptions{Value: name})
		if got := <-changes; got.Value != name || got.Index != store.Index() {
			t.Errorf("%s: %+v", name, got)
		}
		if _, err := source.Next(t.Context(), "/fe", first+1e13); !errors.Is(err, follow.ErrLostPlace) {
			t.Errorf("%s: an index of another node: %v", name, err)
		}
	}
	for range 10 {
		put(t, store, "/fe/a", registry.PutOptions{Value: "1"})
		put(t, store, "/fe/a", registry.PutOptions{Value: "2"})
	}
	for name, source := range sources {
		if _, err := source.Next(t.Context(), "/fe", first); !errors.Is(err, follow.ErrLostPlace) {
			t.Errorf("%s: an index that is long ago: %v", name, err)
		}
	}
}

// A node that lacks what the others have shows lbsync nothing: half a listing would empty pools.
func TestSourcesOfAnUnsyncedNode(t *testing.T) {
	t.Parallel()
	store := runStore(t, registry.Options{})
	for name, source := range bothSources(t, store, func() error { return errors.New("no peer found yet") }) {
		_, listed := source.List(t.Context(), "/fe")
		_, told := source.Next(t.Context(), "/fe", store.Index())
		reported := source.Put(t.Context(), "/_lbsync/a", "1", time.Minute)
		for what, err := range map[string]error{"list": listed, "next": told, "put": reported} {
			if err == nil || errors.Is(err, follow.ErrLostPlace) || !strings.Contains(err.Error(), "no peer found yet") {
				t.Errorf("%s: %s: %v", name, what, err)
			}
		}
	}
}

func TestSourcesReport(t *testing.T) {
	t.Parallel()
	store := runStore(t, registry.Options{})
	for name, source := range bothSources(t, store, alwaysReady) {
		if err := source.Put(t.Context(), "/_lbsync/lb1", name, time.Minute); err != nil {
			t.Errorf("%s: %v", name, err)
		}
		got, err := store.Get("/_lbsync/lb1", registry.GetOptions{})
		if ttl := got.TTL(); err != nil || got.Value != name || ttl > time.Minute || ttl < 50*time.Second {
			t.Errorf("%s: %q for %v, %v", name, got.Value, ttl, err)
		}
		if err := source.Put(t.Context(), "/", name, time.Minute); err == nil {
			t.Errorf("%s: the root is written", name)
		}
	}
}

// BenchmarkSources shows what lbsync costs a node with 5,000 hosts when it asks the store, and when it asks as a client without a network.
func BenchmarkSources(b *testing.B) {
	store := runStore(b, registry.Options{})
	for i := range 5000 {
		put(b, store, registry.Key("/fe/"+strconv.Itoa(i)), registry.PutOptions{Value: fmt.Sprintf(`{"host":"10.0.0.1","port":%d}`, i), TTL: time.Hour})
	}
	remote, err := follow.NewRegistrySource([]string{"http://node"}, client.Options{Transport: &direct.Transport{Handler: httpapi.New(store, httpapi.Options{})}})
	if err != nil {
		b.Fatal(err)
	}
	for name, source := range map[string]follow.Source{"store": &storeSource{store: store, ready: alwaysReady}, "client": remote} {
		b.Run("List/"+name, func(b *testing.B) {
			for b.Loop() {
				put(b, store, "/fe/0", registry.PutOptions{Value: rand.Text()}) // No listing is ready.
				if _, err := source.List(b.Context(), "/fe"); err != nil {
					b.Fatal(err)
				}
			}
		})
		b.Run("Next/"+name, func(b *testing.B) {
			for b.Loop() {
				index := store.Index()
				put(b, store, "/fe/0", registry.PutOptions{Value: rand.Text()})
				if _, err := source.Next(b.Context(), "/fe", index); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}
