package follow_test

import (
	"errors"
	"maps"
	"slices"
	"testing"

	"rollcall/internal/model/dirs"
	"rollcall/internal/model/route"
	"rollcall/lbsync/config"
	"rollcall/lbsync/follow"
	"rollcall/lbsync/lbtest"
)

// Each new service replaces the Follower. A deletion between two of them counts, and a registry's loss does not.
func TestRouteRemovalsBetweenConfigurations(t *testing.T) {
	var registry lbtest.Registry
	var previous *follow.Follower
	next := func(want ...route.Name) {
		t.Helper()
		f, err := follow.New(&config.Config{Routes: route.Limits{{Domains: []string{"*"}, Services: []string{"*"}}}}, follow.Options{Source: &registry})
		if err != nil {
			t.Fatal(err)
		}
		if previous != nil {
			f.Succeed(previous)
		}
		if err := errors.Join(f.List(t.Context())...); err != nil {
			t.Fatal(err)
		}
		if got := slices.Sorted(maps.Keys(f.Routes.Snapshot().Removed)); !slices.Equal(got, want) {
			t.Errorf("removed: %v, want %v", got, want)
		}
		previous = f
	}
	for _, key := range []string{"a", "b", "c", "c@removed"} {
		registry.Set(dirs.Routes, key, "web")
	}
	next()
	registry.Delete(dirs.Routes, "a")
	next("a")
	registry.Set(dirs.Routes, "a", "web")
	next()
	registry.Forget(dirs.Routes)
	next()
}
