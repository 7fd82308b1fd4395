package snapshot

import (
	"cmp"
	"context"
	"slices"
	"time"

	"rollcall/internal/model/dirs"
	"rollcall/internal/model/drain"
	"rollcall/internal/model/hoststate"
	"rollcall/internal/model/pool"
	"rollcall/internal/model/reports"
	"rollcall/registry"
	"rollcall/registry/client"
)

// DismissalKey has the time up to which the missing hosts of a service are dismissed. Root is the directory of the reports.
func DismissalKey(root, prefix string) string { return reports.Dir(DismissalDir(root), prefix) }

// DismissalDir is the directory of each [DismissalKey].
func DismissalDir(root string) string { return root + dirs.Dismissals }

// addHistory adds the missing hosts, the times of recent changes and conflicting registrations. A host is missing if it expired without
// notice in the last day, after the time in its service's [DismissalKey].
func (s Source) addHistory(ctx context.Context, snap *Snapshot, all services, r *reported) error {
	var changes []client.HostChange
	now, dismissed := s.Now(), map[string]time.Time{}
	if s.Store != nil {
		changes = HostChanges(s.Store.store, func(key registry.Key) bool { return !s.Store.hides(string(key)) }, now)
	} else {
		changes, snap.NoHistory = s.Client.HostChanges(ctx)
	}
	for _, f := range r.in(DismissalDir) {
		dismissed[f.Key], _ = time.Parse(time.RFC3339Nano, f.Value) // Another value dismisses nothing.
	}
	changes = slices.DeleteFunc(changes, func(c client.HostChange) bool { return !snap.wasHost(all, c.Key, c.Value) })
	root := s.Roots()[0]
	for _, c := range changes {
		isLost := c.Expired && now.Sub(c.Ended) <= reports.AbsenceTTL && !gaveNotice(c, snap.Marks)
		all.above(c.Key, func(one *Service, name string) {
			switch entry, exists := one.Entries[name]; {
			case exists && c.Ended.IsZero():
				entry.Since, entry.Rival = c.Since, c.Conflict
				one.Entries[name] = entry
			case !exists && isLost && c.Ended.After(dismissed[DismissalKey(root, one.Prefix)]):
				one.Missing[name] = hoststate.Missing{Value: c.Value, Since: c.Since, IsReplaced: c.Replaced}
			}
		})
	}
	snap.ended = slices.DeleteFunc(changes, func(c client.HostChange) bool { return c.Ended.IsZero() })
	return ctx.Err()
}

func gaveNotice(c client.HostChange, marks hoststate.Marks) bool {
	server, _ := hoststate.Parse(c.Value) // Changes have only valid values.
	_, leaves := marks["/"+drain.Machine(c.Key, server.InstanceID)]
	return leaves || server.State == pool.Drain
}

// startSpread is how long after a host's last heartbeat a new one must come to be its replacement. Hosts that start together are none.
const startSpread = time.Second

// recent is how long a change of an existing host is listed. It covers two announcements of a conflicting registration.
const recent = 2 * hoststate.RivalInterval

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
		events := store.Events(top.Key)
		vacancies := vacanciesAfter(events)
		for key, change := range latestChanges(events, now) {
			if _, err := hoststate.Parse(change.Value); err == nil && mayShow(key) {
				change.Replaced = change.Expired && !vacancies[key]
				all = append(all, change)
			}
		}
	}
	return all
}

// IsRemoval reports whether an event has ended a key.
func IsRemoval(e *registry.Event) bool {
	return e.Action == registry.Delete || e.Action == registry.CompareAndDelete || e.Action == registry.Expire
}

func latestChanges(events []*registry.Event, now time.Time) map[registry.Key]client.HostChange {
	latest := map[registry.Key]client.HostChange{}
	for _, e := range events {
		switch key := e.Node.Key; {
		case IsRemoval(e) && e.Prev != nil:
			change := client.HostChange{Key: string(key), Value: e.Prev.Value, Since: e.Prev.Since(), Ended: e.Time(), Expired: e.Action == registry.Expire}
			if change.Expired {
				change.Since = lastHeartbeat(e)
			}
			latest[key] = change
		case !IsRemoval(e) && now.Sub(e.At()) < recent:
			conflict := cmp.Or(hoststate.RivalIn(e.Node.Value), latest[key].Conflict)
			latest[key] = client.HostChange{Key: string(key), Value: e.Node.Value, Since: e.Node.Since(), Conflict: conflict}
		default:
			delete(latest, key)
		}
	}
	return latest
}

func lastHeartbeat(expiry *registry.Event) time.Time { return expiry.Time().Add(-expiry.Prev.TTL()) }

// vacanciesAfter returns the keys that have ended, and whose places no other key has taken. A new key takes the latest vacant place in its
// directory. It may also come between another one's last heartbeat and its expiry.
func vacanciesAfter(events []*registry.Event) map[registry.Key]bool {
	isVacant, dirs := map[registry.Key]bool{}, map[registry.Key]*places{}
	for _, e := range events {
		key, dir := e.Node.Key, e.Node.Key.Parent()
		if e.Node.IsDir() || IsRemoval(e) == (e.Prev == nil) { // It is neither an arrival nor a departure.
			continue
		}
		if dirs[dir] == nil {
			dirs[dir] = &places{isVacant: isVacant}
		}
		switch {
		case IsRemoval(e):
			dirs[dir].depart(e)
		case isVacant[key]: // It is back.
			delete(isVacant, key)
		default:
			dirs[dir].arrive(e)
		}
	}
	return isVacant
}

// places are those of one directory. Both lists have the latest last.
type places struct {
	isVacant map[registry.Key]bool
	vacated  []registry.Key    // some may be back
	added    []*registry.Event // of keys that have taken no other's place
}

func (p *places) arrive(e *registry.Event) {
	for len(p.vacated) > 0 {
		last := len(p.vacated) - 1
		key := p.vacated[last]
		if p.vacated = p.vacated[:last]; p.isVacant[key] {
			delete(p.isVacant, key)
			return
		}
	}
	p.added = append(p.added, e)
}

func (p *places) depart(e *registry.Event) {
	if last := len(p.added) - 1; e.Action == registry.Expire && last >= 0 {
		if other := p.added[last]; other.Node.Key != e.Node.Key && other.Time().Sub(lastHeartbeat(e)) > startSpread {
			p.added = p.added[:last]
			return
		}
	}
	p.isVacant[e.Node.Key], p.vacated = true, append(p.vacated, e.Node.Key)
}
