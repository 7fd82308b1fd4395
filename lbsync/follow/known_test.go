package follow

import (
	"context"
	"path/filepath"
	"testing"

	"rollcall/internal/model/pool"
	"rollcall/lbsync/config"
	"rollcall/lbsync/configfile"
)

// listOnly is a registry of one moment.
type listOnly struct {
	Source
	listing Listing
}

func (l listOnly) List(context.Context, string) (Listing, error) { return l.listing, nil }

func (listOnly) Next(context.Context, string, uint64) (Change, error) { return Change{}, ErrLostPlace }

// After a listing, the pool is still empty or that of an earlier run until the service has decided. Balancers must not
// get this pool.
func TestPoolCountsWhenTheListingIsInIt(t *testing.T) {
	for name, remembered := range map[string][]string{"first run": nil, "later run": {"10.0.1.9:80"}} {
		t.Run(name, func(t *testing.T) {
			o, err := Options{Source: listOnly{listing: Listing{
				Index: 7, Entries: []pool.Entry{{Key: "fe1", Value: "10.0.1.1"}},
			}}}.withDefaults(&config.Config{})
			if err != nil {
				t.Fatal(err)
			}
			s := newService("a", config.Service{Prefix: "/a", Port: 80}, o)
			signal := make(chan struct{}, 1)
			s.poolWatchers = append(s.poolWatchers, signal)
			saved := configfile.SavedPool{Index: 5}
			for _, value := range remembered {
				server, err := pool.ParseValue(value, 0)
				if err != nil {
					t.Fatal(err)
				}
				saved.Hosts = append(saved.Hosts, pool.Member{Key: "fe1", Server: server})
			}
			s.useSavedPool(saved)
			if err := s.mirror.once(t.Context()); err != nil {
				t.Fatal(err)
			}
			if snap := s.Snapshot(); snap.Known {
				t.Errorf("before the decision the pool counts: %+v", snap.Pool)
			}
			select {
			case <-signal:
			default:
			}
			s.decide(t.Context(), nil)
			if snap := s.Snapshot(); !snap.Known || len(snap.Pool.Servers) == 0 || len(signal) != 1 {
				t.Errorf("after it: %+v, %d signals", snap, len(signal))
			}
		})
	}
}

// Restarts neither make a service's own held host an inherited one, nor the reverse.
func TestOnlyHostsFromElsewhereAreInherited(t *testing.T) {
	o, err := Options{Source: listOnly{}}.withDefaults(&config.Config{})
	if err != nil {
		t.Fatal(err)
	}
	server, err := pool.ParseValue("10.0.1.9:80", 0)
	if err != nil {
		t.Fatal(err)
	}
	file := configfile.PoolsFile(filepath.Join(t.TempDir(), "pools.json"))
	for prefix, want := range map[string]bool{"/a": false, "/b": true, "": true} {
		saved := map[string]configfile.SavedPool{"a": {Prefix: prefix, Hosts: []pool.Member{{Key: "fe1", Server: server}}}}
		for restart := range 2 {
			s := newService("a", config.Service{Prefix: "/a"}, o)
			s.UseSaved(saved)
			if got := s.Snapshot().Refs[0].IsInherited(); got != want {
				t.Errorf("saved under %q, restart %d: inherited is %v", prefix, restart, got)
			}
			s.Snapshot().Save(saved)
			if err := file.Save(saved); err != nil {
				t.Fatal(err)
			}
			if saved, err = file.Load(); err != nil {
				t.Fatal(err)
			}
		}
	}
}
