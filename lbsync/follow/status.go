package follow

import (
	"slices"
	"strings"
	"time"

	"rollcall/internal/model/drain"
	"rollcall/internal/model/reports"
	"rollcall/lbsync/guard"
)

// ServiceStatus is what is known and decided of one service.
type ServiceStatus struct {
	Name   string `json:"name"`
	Prefix string `json:"prefix"`
	// Reachable tells whether the latest request was answered, LastContact when one was.
	Reachable   bool      `json:"reachable"`
	LastContact time.Time `json:"last_contact,omitzero"`
	// Index is the registry's index of what the pool was made from.
	Index uint64 `json:"index"`
	// Preserving tells that hosts get requests against the registry or the balancer's own checks, and why in words.
	Preserving string `json:"preserving,omitempty"`
	// Hosts are all that is known of the service, sorted by address and key: in the pool or not.
	Hosts []guard.HostStatus `json:"hosts"`
	// Remote is the second site; nil if the service has none.
	Remote *RemoteStatus `json:"remote,omitempty"`
}

// RemoteStatus is the second site of a service. Its hosts are all that are not in the service's own pool.
type RemoteStatus struct {
	ServiceStatus
	// Share is true while its hosts are ordinary servers, because too few own ones are alive. Otherwise they are backups.
	Share bool `json:"share"`
}

// Status returns what is known and decided now.
func (s *Service) Status() ServiceStatus {
	s.mu.Lock()
	defer s.mu.Unlock()
	out := ServiceStatus{
		Name: s.Name, Prefix: s.conf.Prefix,
		Reachable: s.contact.reachable, LastContact: s.contact.last, Index: s.index,
		Preserving: s.decided.Preserving, Hosts: slices.Clone(s.decided.Hosts),
	}
	drained := s.drains.current()
	for i, h := range out.Hosts {
		if m, is := drained.of(s.conf.Prefix, h.Key, h.InstanceID); is && (h.Verdict == guard.VerdictDraining || h.Verdict == guard.VerdictDown) {
			out.Hosts[i].Reason, out.Hosts[i].Until = m.String(), m.Until
			if !m.At.IsZero() {
				out.Hosts[i].Since = m.At
			}
		}
	}
	for _, r := range s.rejected {
		out.Hosts = append(out.Hosts, guard.HostStatus{
			Key: r.Key, Verdict: guard.VerdictRejected, Reason: string(r.Reason), Since: r.since,
		})
	}
	if s.remote != nil {
		out.Remote = &RemoteStatus{ServiceStatus: s.remote.Status(), Share: s.share.on}
		out.Remote.Hosts = slices.DeleteFunc(out.Remote.Hosts, func(h guard.HostStatus) bool { return s.pool.Has(h.Addr) })
	}
	return out
}

// ReportRejected adds the entries that cannot be used to a report, and those whose hosts are presumed dead.
func (s *Service) ReportRejected(to *reports.Report) {
	s.mu.Lock()
	defer s.mu.Unlock()
	to.Duplicates, to.Dead = s.duplicates, s.decided.Dead
	for _, r := range s.rejected {
		to.Reject(r.Key, r.Reason)
	}
}

// MarkOf returns the mark that drains the host of an entry, or its machine.
func (s *Service) MarkOf(ref Ref) (m drain.Mark, drained bool) {
	if key, isRemote := strings.CutPrefix(ref.Key, reports.RemoteKey); isRemote && s.remote != nil {
		return s.remote.MarkOf(Ref{Addr: ref.Addr, Key: key})
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.drains.current().of(s.conf.Prefix, ref.Key, hostAt(s.decided.Hosts, ref.Addr).InstanceID)
}
