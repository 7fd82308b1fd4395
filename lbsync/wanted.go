package lbsync

import (
	"net/netip"
	"slices"
	"time"

	"rollcall/internal/model/pool"
	"rollcall/lbsync/configfile"
	"rollcall/lbsync/follow"
	"rollcall/lbsync/guard"
	"rollcall/lbsync/internal/live"
	"rollcall/lbsync/refused"
)

// wanted is what a balancer should serve: the pools of its services.
type wanted struct {
	services []*follow.Service
	zone     string
	refused  *refused.List
	since    time.Time // when the target was made

	// savedIsBehind is true if the saved pools lack servers that the balancer or its file has. Then only the registry can change them.
	savedIsBehind bool

	started      bool // whether to go on without services that the registry has not answered for
	firstKnownAt time.Time
	snapshots    []follow.Snapshot
	pools        []pool.Pool
	delayed      map[place]bool // new servers that wait for their turn
	applied      []uint64       // of each service, the changes that the balancer has

	saved map[string]configfile.SavedPool // kept, so that unchanged pools are not copied again
}

// A place is an address in the pool of a service.
type place struct {
	service int
	addr    netip.AddrPort
}

// collect copies the pools and counts those that are known.
func (w *wanted) collect() (snapshots []follow.Snapshot, known int) {
	for _, s := range w.services {
		snap := s.Snapshot()
		snapshots = append(snapshots, snap)
		if snap.Known && (w.started || !w.savedIsBehind || snap.Index > 0) { // A saved pool has no index.
			known++
		}
	}
	return snapshots, known
}

// patienceWithoutState is how many times longer a target waits for services that would lose their servers.
const patienceWithoutState = 12

// mayStart tells whether enough pools are known to go on: all of them, or some for a while.
func (w *wanted) mayStart(known int, patience time.Duration) bool {
	if w.savedIsBehind {
		patience *= patienceWithoutState
	}
	if known > 0 && w.firstKnownAt.IsZero() {
		w.firstKnownAt = time.Now()
	}
	w.started = w.started || known == len(w.services) || known > 0 && time.Since(w.firstKnownAt) >= patience
	return known > 0 && w.started
}

// waitsForOthers tells whether some pools are known, and the others may still come.
func (w *wanted) waitsForOthers() bool { return !w.firstKnownAt.IsZero() && !w.started }

// poolsOf returns the pools for this balancer: servers of other zones become backups if its own zone has servers. Entries that the balancer
// refuses are left out.
func (w *wanted) poolsOf(snapshots []follow.Snapshot) []pool.Pool {
	pools := make([]pool.Pool, len(snapshots))
	for i, snap := range snapshots {
		pools[i] = snap.PoolIn(w.zone)
	}
	return w.refused.Without(snapshots, pools)
}

// inform tells the services what the balancer's configuration has for them, and which hosts fail its checks.
func (w *wanted) inform(conf Target) {
	var backends map[string]guard.Backend
	var failing map[string]guard.Failing
	if conf.Backends != nil {
		backends = conf.Backends()
	}
	if conf.Failing != nil {
		failing = conf.Failing()
	}
	for _, s := range w.services {
		s.SetBalancer(conf.Config, backends[s.Name], failing[s.Name])
	}
}

// succeed takes over which changes the balancer has.
func (w *wanted) succeed(previous *wanted) {
	applied := make(map[string]uint64, len(previous.services))
	for i, s := range previous.services {
		applied[s.Name] = previous.applied[i]
	}
	for i, s := range w.services {
		var known bool
		if w.applied[i], known = applied[s.Name]; !known {
			w.applied[i] = s.Snapshot().LastChange
		}
	}
}

// setServices changes the services, and forgets all that was arranged for the previous ones.
func (w *wanted) setServices(services []*follow.Service) {
	previous := *w
	*w = wanted{
		services: services, zone: w.zone, refused: w.refused, since: w.since, started: w.started, firstKnownAt: w.firstKnownAt,
		savedIsBehind: w.savedIsBehind, applied: make([]uint64, len(services)),
	}
	w.succeed(&previous)
	w.refused.SetServices(services)
}

// missesFailover reports whether the pools leave a service without a host, although it has one by now.
func (w *wanted) missesFailover() bool {
	for i, taken := range w.snapshots {
		if !live.HasRegisteredHost(taken) && live.HasRegisteredHost(w.services[i].Snapshot()) {
			return true
		}
	}
	return false
}

func anyServer(pools []pool.Pool) bool {
	return slices.ContainsFunc(pools, func(p pool.Pool) bool { return len(p.Servers) > 0 })
}

func mayBeEmpty(snapshots []follow.Snapshot) bool {
	return slices.ContainsFunc(snapshots, func(s follow.Snapshot) bool { return s.MayBeEmpty })
}

// maxNewServers is how many new servers of a service a running balancer gets in one round. HAProxy takes up to a second for so many
// when it has thousands. Until a round ends, no other change is made.
const maxNewServers = 200

// inTurns leaves new servers for the next rounds where a service has many. Those that have come since the round before are first, so
// that a host gets its traffic soon, however many others wait. A balancer that has to reload gets all at once.
func (w *wanted) inTurns(pools []pool.Pool, hasToReload bool) []pool.Pool {
	before := w.delayed
	w.delayed = nil
	if hasToReload || len(w.pools) != len(pools) {
		return pools
	}
	delayed := map[place]bool{}
	for i, p := range pools {
		come := pool.NotIn(p.Servers, w.pools[i].Servers)
		if len(come) <= maxNewServers {
			continue
		}
		waited := func(s pool.Server) bool { return before[place{i, s.Addr}] }
		first := slices.DeleteFunc(slices.Clone(come), waited)
		come = slices.DeleteFunc(come, func(s pool.Server) bool { return !waited(s) })
		for _, s := range append(first, come...)[maxNewServers:] {
			delayed[place{i, s.Addr}] = true
		}
		pools[i].Servers = slices.DeleteFunc(slices.Clone(p.Servers), func(s pool.Server) bool { return delayed[place{i, s.Addr}] })
	}
	if len(delayed) > 0 {
		w.delayed = delayed
	}
	return pools
}

// markApplied records that the balancer has the pools, and returns how long the changes took that it had not before.
func (w *wanted) markApplied(now time.Time) (delays []time.Duration) {
	for i, snap := range w.snapshots {
		for _, at := range w.services[i].ChangesBetween(w.applied[i], snap.LastChange) {
			delays = append(delays, now.Sub(at))
		}
		w.applied[i] = snap.LastChange
	}
	return delays
}

// save returns the pools for restarts.
func (w *wanted) save() map[string]configfile.SavedPool {
	previous := w.saved
	w.saved = make(map[string]configfile.SavedPool, len(previous)) // Without services that are gone.
	for _, snap := range w.snapshots {
		w.saved[snap.Pool.Name] = previous[snap.Pool.Name]
		snap.Save(w.saved)
	}
	return w.saved
}

// useSaved gives the services the pools of an earlier run.
func (w *wanted) useSaved(saved map[string]configfile.SavedPool) {
	for _, s := range w.services {
		s.UseSaved(saved)
	}
}
