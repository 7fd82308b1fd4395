package hoststate

import (
	"slices"
	"strings"
	"time"

	"rollcall/internal/model/dirs"
	"rollcall/internal/model/drain"
	"rollcall/internal/model/pool"
	"rollcall/internal/model/reports"
)

// A Service is what the registry has about one. Its hosts are named by their keys below the prefix.
type Service struct {
	Prefix string
	// HasShortName is true if its [dirs.ServiceName] is known to mean nothing else.
	HasShortName bool
	Entries      map[string]Entry
	Missing      map[string]Missing
	// Marks are those of all services and machines. Drained names the hosts that have one of their own.
	Marks   Marks
	Drained []string
	// Balancers include the silent ones.
	Balancers []Balancer
}

// A Missing host has expired without notice.
type Missing struct {
	Value string
	// Since is the time of its last heartbeat.
	Since time.Time
	// IsReplaced is true if a new host has taken its place.
	IsReplaced bool
}

// Key returns the absolute key of a host.
func (s *Service) Key(name string) string { return strings.TrimSuffix(s.Prefix, "/") + "/" + name }

// Label returns what messages call the service. Commands take it too.
func (s *Service) Label() string {
	if s.HasShortName {
		return dirs.ServiceName(s.Prefix)
	}
	return s.Prefix
}

// HostLabel is [Service.Label] for a host.
func (s *Service) HostLabel(name string) string {
	if s.HasShortName {
		return dirs.HostName(s.Key(name))
	}
	return s.Key(name)
}

// Name returns the name of the host with an absolute key, and whether that is below the prefix.
func (s *Service) Name(key string) (name string, isBelow bool) {
	return strings.CutPrefix(key, s.Key(""))
}

// Reporting yields the load balancers with a usable report.
func (s *Service) Reporting(yield func(*Balancer) bool) {
	for i := range s.Balancers {
		if b := &s.Balancers[i]; b.Reports() && !yield(b) {
			return
		}
	}
}

// Count returns how many load balancers meet a condition.
func (s *Service) Count(meets func(*Balancer) bool) (n int) {
	for i := range s.Balancers {
		if meets(&s.Balancers[i]) {
			n++
		}
	}
	return n
}

// IsStopped reports whether some load balancers report, and none of them runs.
func (s *Service) IsStopped() bool {
	return s.Count((*Balancer).Reports) > 0 && s.Count((*Balancer).Runs) == 0
}

// Serving returns how many load balancers have a host in service, whatever its health.
func (s *Service) Serving(name string) int {
	return s.Count(func(b *Balancer) bool { return b.Has(name) })
}

// Names returns what the load balancers call the service in lbsync.yaml, sorted.
func (s *Service) Names() (all []string) {
	for b := range s.Reporting {
		all = append(all, b.Service)
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// drainOf returns the mark that holds for a host. Without an entry its machine is unknown.
func (s *Service) drainOf(name string, now time.Time) (mark drain.Mark, isDrained bool) {
	if len(s.Marks) == 0 {
		return mark, false
	}
	if entry, there := s.Entries[name]; there {
		return s.Marks.Of(s.Key(name), MachineOf(name, entry.Value), now)
	}
	return s.Marks.Find(s.Key(name), now)
}

// IsDrained reports whether a mark holds for a host.
func (s *Service) IsDrained(name string, now time.Time) bool {
	_, isDrained := s.drainOf(name, now)
	return isDrained
}

// IsReleased reports whether each load balancer of the service has confirmed that a host is safe to stop.
func (s *Service) IsReleased(name string, now time.Time) bool {
	mark, _ := s.drainOf(name, now)
	host := Host{Key: name, Mark: mark.ID}
	if entry, there := s.Entries[name]; there {
		host.Hash = reports.ValueHash(entry.Value)
		if server, err := pool.ParseValue(entry.Value, 0); err == nil && server.Host == "" {
			host.Addrs = append(host.Addrs, server.Addr)
		}
	}
	for b := range s.Reporting {
		host.Addrs = b.AppendAddresses(host.Addrs, name)
	}
	needsProof := mark.ID != "" && (host.Hash != "" || !IsOldMark(mark.At, now))
	return s.Count(func(b *Balancer) bool {
		_, met := b.Meets(host, Gone)
		return !met || b.Member != "" && needsProof && !b.Proves(host)
	}) == 0
}
