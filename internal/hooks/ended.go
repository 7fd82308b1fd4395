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

// EndWatch is how long after the removal of its entry a group still asks whether a member has ended.
const EndWatch = 15 * time.Minute

// An EndSource is a [Source] that knows when a previous member has ended. Absence from a listing is no evidence of that.
type EndSource interface {
	// Ended returns the names, among the given ones, of the hosts that have ended.
	Ended(ctx context.Context, names []string) ([]string, error)
}

// A leaver has left the group, and may still serve.
type leaver struct {
	addr netip.AddrPort
	seen time.Time // when it last had an entry
}

// endedLeavers records the entries that are not members, and returns the names of the leavers that have ended.
func (g *Group) endedLeavers(ctx context.Context, entries, members map[string]Member) ([]string, error) {
	source, ok := g.Source.(EndSource)
	if !ok {
		return nil, nil
	}
	for name, m := range entries {
		g.leavers[name] = leaver{netip.AddrPortFrom(m.Addr, m.Port), time.Now()}
	}
	maps.DeleteFunc(g.leavers, func(name string, l leaver) bool {
		_, isMember := members[name]
		return isMember || time.Since(l.seen) > EndWatch
	})
	return source.Ended(ctx, slices.Collect(maps.Keys(g.leavers)))
}

// markEnded tells the balancers that leavers have ended.
func (g *Group) markEnded(ctx context.Context, names []string) error {
	for _, name := range names {
		if err := g.Machines.MarkEnded(ctx, path.Join(g.dir(), name), pool.Server{Addr: g.leavers[name].addr, InstanceID: name}); err != nil {
			return err
		}
		delete(g.leavers, name)
	}
	return nil
}
