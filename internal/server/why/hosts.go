package why

import (
	"cmp"
	"time"

	"rollcall/lbsync/fleet"
	"rollcall/lbsync/pool"
	"rollcall/registry"
	"rollcall/registry/client"
)

// recent is how long a change of an existing host is listed. It covers two announcements of a conflicting registration.
const recent = 2 * fleet.RivalInterval

// HostChanges returns the hosts that are gone or have recently changed, if their keys may be shown.
func HostChanges(store *registry.Store, mayShow func(registry.Key) bool, now time.Time) []client.HostChange {
	all := []client.HostChange{}
	root, err := store.Get(registry.Root, registry.GetOptions{Uncounted: true})
	if err != nil {
		return all
	}
	for _, top := range root.Entries { // The history has one list of events for each name at the top.
		if !top.IsDir() {
			continue
		}
		for key, change := range latestChanges(store.Events(top.Key), now) {
			if _, err := pool.ParseValue(change.Value, 1); err == nil && mayShow(key) {
				all = append(all, change)
			}
		}
	}
	return all
}

func latestChanges(events []*registry.Event, now time.Time) map[registry.Key]client.HostChange {
	latest := map[registry.Key]client.HostChange{}
	for _, e := range events {
		switch key := e.Node.Key; {
		case isRemoval(e) && e.Prev != nil:
			change := client.HostChange{Key: string(key), Value: e.Prev.Value, Since: e.Prev.Since(), Ended: e.Time(), Expired: e.Action == registry.Expire}
			if change.Expired {
				change.Since = e.Time().Add(-e.Prev.TTL())
			}
			latest[key] = change
		case !isRemoval(e) && now.Sub(e.At()) < recent:
			conflict := cmp.Or(fleet.RivalIn(e.Node.Value), latest[key].Conflict)
			latest[key] = client.HostChange{Key: string(key), Value: e.Node.Value, Since: e.Node.Since(), Conflict: conflict}
		default:
			delete(latest, key)
		}
	}
	return latest
}
