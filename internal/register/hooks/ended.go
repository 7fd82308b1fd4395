package hooks

import (
	"context"
	"maps"
	"net/netip"
	"path"
	"slices"
	"time"

	"rollcall/lbsync/pool"
)

// EndWatch is how long a group still asks whether a host has ended, after it was last a member or had an entry.
const EndWatch = 15 * time.Minute

// An EndSource is a [Source] that knows when a previous member has ended. Absence from a listing is no evidence of that.
type EndSource interface {
	// Ended returns the names, among the given ones, of the hosts that have ended.
	Ended(ctx context.Context, names []string) ([]string, error)
}

// A sighting is where a host of the group was, and when it last had an entry or was a member. A hook may remove the entry between two polls.
type sighting struct {
	addr netip.AddrPort
	at   time.Time
}

// endedLeavers records the entries and members, and returns the names of the hosts that have left the group and have ended.
func (g *Group) endedLeavers(ctx context.Context, entries, members map[string]Member) ([]string, error) {
	source, ok := g.Source.(EndSource)
	if !ok {
		return nil, nil
	}
	for _, hosts := range []map[string]Member{entries, members} {
		for name, m := range hosts {
			g.seen[name] = sighting{netip.AddrPortFrom(m.Addr, m.Port), time.Now()}
		}
	}
	maps.DeleteFunc(g.seen, func(_ string, s sighting) bool { return time.Since(s.at) > EndWatch })
	leavers := slices.DeleteFunc(slices.Collect(maps.Keys(g.seen)), func(name string) bool {
		_, isMember := members[name]
		return isMember
	})
	return source.Ended(ctx, leavers)
}

// markEnded tells the balancers that leavers have ended.
func (g *Group) markEnded(ctx context.Context, names []string) error {
	for _, name := range names {
		if err := g.Machines.MarkEnded(ctx, path.Join(g.dir, name), pool.Server{Addr: g.seen[name].addr, InstanceID: name}); err != nil {
			return err
		}
		delete(g.seen, name)
	}
	return nil
}
