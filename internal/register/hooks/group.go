package hooks

import (
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"maps"
	"net/netip"
	"path"
	"slices"
	"time"

	"rollcall/internal/base/sleep"
	"rollcall/internal/fleet/snapshot"
	"rollcall/internal/model/drain"
	"rollcall/internal/model/pool"
	"rollcall/internal/ops/machines"
	"rollcall/internal/security/enroll"
	"rollcall/registry/client"
)

// SyncPeriod is the usual time between two looks at a group.
const SyncPeriod = 10 * time.Second

// memberTTL is how long a member stays if nobody keeps the group in the registry any more. It is long, since the members still work.
const memberTTL = 10 * time.Minute

// A Source knows the members of a group.
type Source interface {
	// Members returns those that are in service, by their names. Registered are those that the registry has, and that do not leave.
	Members(ctx context.Context, registered map[string]Member) (map[string]Member, error)
}

// A Member is a host of a group.
type Member struct {
	Addr netip.Addr `json:"addr"`
	Port uint16     `json:"port"`
	// InstanceID is its name; the group sets it.
	InstanceID string     `json:"instance_id"`
	Zone       string     `json:"zone,omitempty"`
	Weight     int        `json:"weight,omitempty"`
	State      pool.State `json:"state,omitempty"`
	Backup     bool       `json:"backup,omitempty"`
	MaxConn    int        `json:"maxconn,omitempty"`
	// SlowStart is in seconds.
	SlowStart int `json:"slowstart,omitempty"`
}

// An entry is the value of a member's key. Its tag tells it from entries of others in the same directory.
type entry struct {
	Member
	Tags struct {
		Group string `json:"autoscaling_group"`
	} `json:"tags"`
}

// A Group keeps the members of a source as entries of a directory. Any number of processes can do this for the same group.
type Group struct {
	Name string
	// Service is a name or a directory; see [enroll.ServiceDir].
	Service string
	Source  Source
	// EndsMachines is true if a member that leaves takes all entries of its machine along. Otherwise the machine may go on in other services.
	EndsMachines bool
	Machines     *machines.Machines
	// DrainTimeout is how long the end of a member waits for the balancers.
	DrainTimeout time.Duration
	// Period is the time between two looks at the source. Changed, which may be nil, asks for a look at once.
	Period  time.Duration
	Changed <-chan struct{}
	Log     *slog.Logger

	dir     string            // of Service, once the registry has answered
	members map[string]Member // in service when the source answered last, without those that have left since
	leaving departures
	seen    map[string]sighting
	blocked map[string]bool // keys of members that hold other data; the log has named them
}

// Run keeps the entries until ctx ends. They stay then, for other processes and for the next run. While the source does not answer, the
// registry says who is a member: the entries stay, and departures go on.
func (g *Group) Run(ctx context.Context) {
	g.leaving.log, g.seen = g.Log, map[string]sighting{}
	defer g.leaving.group.Wait()
	asking := fault{log: g.Log, what: "list the group " + g.Name}
	writing := fault{log: g.Log, what: "sync the group " + g.Name + " to the registry"}
	for ctx.Err() == nil {
		writing.note(ctx, g.look(ctx, &asking))
		next := backoff(g.Period, min(asking.failures, 2)) // The hook of a member that leaves waits for a minute.
		if writing.failures > 0 {                          // A change may be waiting.
			next = min(next, backoff(g.Period/20, writing.failures))
		}
		sleep.Unless(ctx, g.Changed, next)
	}
}

// look writes the members, and takes those out of service that have left the group.
func (g *Group) look(ctx context.Context, asking *fault) error {
	if g.dir == "" {
		if _, err := g.Dir(ctx); err != nil {
			return err
		}
		g.Log.InfoContext(ctx, "syncing the group", "group", g.Name, "directory", g.dir)
	}
	marks, err := g.Machines.Departures(ctx, g.id("")) // Before the source is asked, so that a member in service is back from them.
	if err != nil {
		return err
	}
	entries, err := g.Entries(ctx)
	if err != nil {
		return err
	}
	remaining := g.remaining(entries, marks)
	members, err := g.Source.Members(ctx, remaining)
	away := err != nil
	if away {
		asking.note(ctx, err)
		members, err = remaining, nil
	} else {
		g.members, err = members, g.takeBack(ctx, members, marks)
	}
	err = errors.Join(err, g.write(ctx, members)) // Those that come are there before others go.
	if len(entries) == 0 && snapshot.IsDenied(err) {
		g.reviseDir(ctx)
	}
	if !away {
		ended, unknown := g.endedLeavers(ctx, entries, members)
		asking.note(ctx, unknown)
		err = errors.Join(err, g.markEnded(ctx, ended))
	}
	for name := range entries {
		if _, stays := members[name]; stays {
			continue
		}
		id := g.id(name)
		g.leaving.start(ctx, name, func(ctx context.Context) (users string, err error) {
			if away {
				return g.Machines.Resume(ctx, id, marks[name])
			}
			return g.Machines.Drain(ctx, id, g.departure())
		})
	}
	return err
}

// takeBack ends the departures of members that are in service again, as after a standby.
func (g *Group) takeBack(ctx context.Context, members map[string]Member, marks map[string]drain.Mark) (err error) {
	by := g.departure().By
	for name := range members {
		g.leaving.stop(name)
		if marks[name].By == by {
			err = errors.Join(err, g.Machines.Return(ctx, g.id(name), by))
		}
	}
	return err
}

// Entries returns the members that the registry has, by their ids.
func (g *Group) Entries(ctx context.Context) (map[string]Member, error) {
	found := map[string]Member{}
	dir, err := g.Dir(ctx)
	if err != nil {
		return nil, err
	}
	resp, err := g.Machines.Client.Get(ctx, dir, client.GetOptions{})
	if client.IsNotFound(err) {
		return found, nil
	}
	if err != nil {
		return nil, err
	}
	for _, n := range resp.Node.Nodes {
		var m entry
		if json.Unmarshal([]byte(n.Value), &m) == nil && m.Tags.Group == g.Name && m.InstanceID == path.Base(n.Key) {
			found[m.InstanceID] = m.Member
		}
	}
	return found, nil
}

// remaining returns the members that are known, here or in the registry, without those whose departure has begun.
func (g *Group) remaining(entries map[string]Member, marks map[string]drain.Mark) map[string]Member {
	leaves := func(id string, _ Member) bool { _, leaves := marks[id]; return leaves }
	maps.DeleteFunc(g.members, leaves)
	members := maps.Clone(entries)
	maps.DeleteFunc(members, leaves)
	maps.Copy(members, g.members)
	return members
}

// write writes the entries, or gives them another term. It skips members whose keys hold other data or are denied.
func (g *Group) write(ctx context.Context, members map[string]Member) error {
	values := map[string]string{}
	for id, m := range members {
		e := entry{Member: m}
		e.InstanceID, e.Tags.Group = id, g.Name
		value, _ := json.Marshal(e) // Addresses, names and numbers always have a JSON form.
		values[path.Join(g.dir, id)] = string(value)
	}
	missing, err := g.Machines.Client.Renew(ctx, values, memberTTL)
	if err != nil {
		return err
	}
	blocked := map[string]bool{}
	var denied error
	for _, key := range missing {
		err := g.Machines.CheckRegistration(ctx, key, values[key])
		if err == nil {
			_, err = g.Machines.Client.Set(ctx, key, values[key], client.SetOptions{TTL: memberTTL})
		}
		switch {
		case errors.Is(err, machines.ErrNotHost):
			if blocked[key] = true; !g.blocked[key] {
				g.Log.WarnContext(ctx, "member not registered", "error", err)
			}
		case snapshot.IsDenied(err): // A joined host may have that name.
			denied = err
		case err != nil:
			return err
		}
	}
	g.blocked = blocked
	return denied
}

// Dir returns the directory of the entries. It stays the same, unless it has no entries and the access rules refuse them.
func (g *Group) Dir(ctx context.Context) (string, error) {
	if g.dir == "" {
		dir, err := enroll.ServiceDir(ctx, g.Machines.Source(), g.Service)
		if err != nil {
			return "", err
		}
		g.dir = dir
	}
	return g.dir, nil
}

// reviseDir asks for the directory again. In its first moments, a cluster does not show yet that it has a CA, and so uses /services.
func (g *Group) reviseDir(ctx context.Context) {
	dir, err := enroll.ServiceDir(ctx, g.Machines.Source(), g.Service)
	if err == nil && dir != g.dir {
		g.dir = dir
		g.Log.InfoContext(ctx, "syncing the group", "group", g.Name, "directory", g.dir)
	}
}

// id returns what leaves with a member: its machine, or its entry.
func (g *Group) id(name string) string {
	if g.EndsMachines {
		return name
	}
	return path.Join(g.dir, name)
}

// departure says how a member leaves. Its By tells it from the departure of a hook.
func (g *Group) departure() machines.Departure {
	if g.EndsMachines {
		return machines.Departure{By: "the list of autoscaling group " + g.Name, Timeout: g.DrainTimeout, Stay: machines.Stay}
	}
	return machines.Departure{By: "the list of group " + g.Name, Timeout: g.DrainTimeout, Stay: 2 * maxPause} // until all processes have seen it
}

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
