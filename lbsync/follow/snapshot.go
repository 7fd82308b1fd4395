package follow

import (
	"maps"
	"net/netip"
	"slices"
	"time"

	"rollcall/internal/model/pool"
	"rollcall/internal/model/reports"
	"rollcall/lbsync/configfile"
	"rollcall/lbsync/guard"
)

// A Snapshot is a pool with the facts that targets need about it.
type Snapshot struct {
	Pool pool.Pool
	// Known is true if the pool may be used: the registry has answered, or it does not answer and an earlier run has
	// saved a pool.
	Known bool
	// MayBeEmpty is true if the operator permits a pool without servers, or if its last ones have left for good, are drained, or
	// listen on the loopback of other machines.
	MayBeEmpty bool
	// LastChange is the number of the latest change in the pool, Index the registry's index of the listing or change
	// that the pool was made from. While the history is read for missing hosts, Index is from before they went.
	LastChange, Index uint64
	// Refs are the entries that the pool's addresses come from.
	Refs Refs
	// Confirms are the ids of the drain marks and questions that the registry had when the pool was made. Those of a second site
	// begin with [reports.RemoteKey].
	Confirms []string
	// Removed are the hosts of the own site that have lately left on purpose, and may still work. They are sorted.
	Removed []netip.AddrPort
	// Standing is for the checks of balancers.
	Standing guard.Standing
	// remote is that of the second site; nil if there is none. It shares the traffic if share is true.
	remote *Snapshot
	share  bool
	prefix string
}

// Snapshot returns the pool as it is now.
func (s *Service) Snapshot() Snapshot {
	if s.remote != nil {
		return s.ownSnapshot().withRemote(s.remote.ownSnapshot())
	}
	return s.ownSnapshot()
}

func (s *Service) ownSnapshot() Snapshot {
	s.mu.Lock()
	defer s.mu.Unlock()
	isEmptyOnPurpose := s.conf.OnEmpty == guard.OnEmptyEmpty || len(s.seenMarks) > 0 || s.excludesHostsLocked()
	return Snapshot{
		Pool:       s.pool, // Replaced as a whole.
		Known:      s.poolFromRegistry || s.usesSavedPool && s.contact.failures > 0,
		MayBeEmpty: isEmptyOnPurpose && s.poolFromRegistry || s.hadServers,
		LastChange: s.stamps.inPool,
		Index:      s.poolIndex,
		Refs:       s.refs,
		Confirms:   s.confirms,
		Removed:    s.decided.Removed,
		Standing:   s.decided.Standing,
		share:      s.share.on,
		prefix:     s.conf.Prefix,
	}
}

// entries returns the servers of the pool that come from entries, with their keys. That is previous if it has the same ones.
func (s Snapshot) entries(previous []pool.Member) []pool.Member {
	out, refs := previous[:0:0], RefReader{Refs: s.Refs}
	for _, server := range s.Pool.Servers {
		ref, known := refs.Find(server.Addr)
		switch m, n := (pool.Member{Key: ref.Key, Server: server}), len(out); {
		case !known:
		case n < len(previous) && previous[n] == m:
			out = previous[: n+1 : n+1] // Without room, so that append makes a copy.
		default:
			out, previous = append(slices.Grow(out, len(s.Pool.Servers)-n), m), nil
		}
	}
	return out
}

// ChangesBetween returns the times of the changes with numbers above after, up to upTo.
func (s *Service) ChangesBetween(after, upTo uint64) []time.Time {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.stamps.between(after, upTo)
}

// withRemote adds the snapshot of the second site.
func (s Snapshot) withRemote(remote Snapshot) Snapshot {
	refs := slices.Clone(remote.Refs)
	for i := range refs {
		refs[i].Key = reports.RemoteKey + refs[i].Key
	}
	registrations := map[netip.AddrPort]guard.Registration{}
	maps.Copy(registrations, remote.Standing.Registrations)
	maps.Copy(registrations, s.Standing.Registrations)
	s.Standing.Registrations, s.Standing.Candidates = registrations, slices.Concat(s.Standing.Candidates, remote.Standing.Candidates)
	s.Refs, s.Confirms, s.remote = s.Refs.With(refs), slices.Clone(s.Confirms), &remote
	for _, id := range remote.Confirms {
		s.Confirms = append(s.Confirms, reports.RemoteKey+id)
	}
	return s
}

// PoolIn returns the pool for a balancer in a zone. While remote hosts share the traffic, so do the own ones of all zones.
func (s Snapshot) PoolIn(zone string) pool.Pool {
	switch {
	case s.remote == nil:
		return s.Pool.InZone(zone)
	case s.share:
		return s.Pool.WithRemote(s.remote.Pool.Servers, true)
	}
	return s.Pool.InZone(zone).WithRemote(s.remote.Pool.Servers, false)
}

// Save adds the pool to those that are saved for restarts, and that of the second site. It keeps the hosts that saved has already if they are
// the same, and never changes them.
func (s Snapshot) Save(saved map[string]configfile.SavedPool) {
	s.saveAs(s.Pool.Name, saved)
	if s.remote != nil {
		s.remote.saveAs(s.Pool.Name+savedRemote, saved)
	}
}

func (s Snapshot) saveAs(name string, saved map[string]configfile.SavedPool) {
	next := configfile.SavedPool{Index: s.Index, Hosts: s.entries(saved[name].Hosts)}
	if !slices.ContainsFunc(s.Refs, Ref.IsInherited) {
		next.Prefix = s.prefix
	}
	saved[name] = next
}
