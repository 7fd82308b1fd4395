package follow

import (
	"time"

	"rollcall/internal/model/pool"
	"rollcall/lbsync/guard"
)

// ServiceStats describe one pool.
type ServiceStats struct {
	Name string
	// Pattern is the service of lbsync.yaml that stands for this one, whose name is that of a directory of the registry; empty if the
	// file names it itself.
	Pattern string
	// Servers counts the pool's servers by state; every state is there.
	Servers map[pool.State]int
	// Hosts counts the known hosts by the guard's verdict; every verdict is there.
	Hosts map[guard.Verdict]int
	// Preserving is true while hosts get requests against the registry or the balancer's own checks.
	Preserving bool
	// Rejected counts the entries that are rejected now, Rejections all that ever became so. Both hold every reason.
	Rejected   map[pool.Reason]int
	Rejections map[pool.Reason]uint64
	// Remote is the second site; nil if the service has none.
	Remote *RemoteStats
}

// Add adds the figures of another service with the same configuration. The maps are those of the receiver alone.
func (s *ServiceStats) Add(o ServiceStats) {
	addAll(s.Servers, o.Servers)
	addAll(s.Hosts, o.Hosts)
	addAll(s.Rejected, o.Rejected)
	addAll(s.Rejections, o.Rejections)
	s.Preserving = s.Preserving || o.Preserving
	if s.Remote != nil && o.Remote != nil {
		s.Remote = &RemoteStats{
			Reachable: s.Remote.Reachable && o.Remote.Reachable, Alive: s.Remote.Alive + o.Remote.Alive, Share: s.Remote.Share || o.Remote.Share,
		}
	}
}

func addAll[K comparable, N int | uint64](to, from map[K]N) {
	for key, n := range from {
		to[key] += n
	}
}

// RemoteStats describes the second site of a service.
type RemoteStats struct {
	// Reachable tells whether its registry has answered the latest request.
	Reachable bool
	// Alive is how many of its hosts are up. They share the traffic if Share is true, and are backups otherwise.
	Alive int
	Share bool
}

// IsRetired tells whether the service was found in the registry, and its entries were deleted there. Only the server is left that no pool
// loses.
func (s *Service) IsRetired() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.conf.Pattern != "" && s.view.entries.len() == 0 && s.view.wasDeleted && len(s.pool.Servers) <= 1
}

// Stats returns a snapshot.
func (s *Service) Stats() ServiceStats {
	out := ServiceStats{
		Name:     s.Name,
		Pattern:  s.conf.Pattern,
		Servers:  map[pool.State]int{pool.Up: 0, pool.Drain: 0, pool.Down: 0},
		Hosts:    map[guard.Verdict]int{},
		Rejected: map[pool.Reason]int{}, Rejections: map[pool.Reason]uint64{},
	}
	for _, v := range guard.Verdicts() {
		out.Hosts[v] = 0
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, server := range s.pool.Servers {
		out.Servers[server.State]++
	}
	for _, reason := range pool.Reasons() {
		out.Rejected[reason], out.Rejections[reason] = 0, s.rejectCounts[reason]
	}
	for _, r := range s.rejected {
		out.Rejected[r.Reason]++
	}
	for _, h := range s.decided.Hosts {
		out.Hosts[h.Verdict]++
	}
	out.Hosts[guard.VerdictRejected] = len(s.rejected)
	out.Preserving = s.decided.Preserving != ""
	if s.remote != nil {
		out.Remote = s.remote.remoteStats(s.share.on)
	}
	return out
}

// RegistryStats says how the registry answers.
type RegistryStats struct {
	// Reachable tells whether the latest request of every service was answered.
	Reachable bool
	// LastContact is the oldest of the services' latest answers; zero while one of them has none.
	LastContact time.Time
	// Failures counts requests that no node answered properly.
	Failures uint64
}

// RegistryStats returns how the registry has answered all services.
func (f *Follower) RegistryStats() RegistryStats {
	stats := RegistryStats{Reachable: true}
	for i, s := range f.All() {
		s.mu.Lock()
		contact := s.contact
		s.mu.Unlock()
		stats.Reachable = stats.Reachable && contact.reachable
		stats.Failures += contact.failures - contact.shared
		if i == 0 || contact.last.Before(stats.LastContact) {
			stats.LastContact = contact.last
		}
	}
	return stats
}
