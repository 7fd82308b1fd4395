package follow

import (
	"net/netip"
	"slices"
	"strings"
	"time"

	"rollcall/lbsync/drain"
	"rollcall/lbsync/guard"
	"rollcall/lbsync/reports"
)

// MarkOf returns the mark that drains the host of an entry, or its machine.
func (s *Service) MarkOf(ref Ref) (m drain.Mark, drained bool) {
	if key, isRemote := strings.CutPrefix(ref.Key, reports.RemoteKey); isRemote && s.remote != nil {
		return s.remote.MarkOf(Ref{Addr: ref.Addr, Key: key})
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	instanceID, hosts := "", s.decided.Hosts
	if i, found := slices.BinarySearchFunc(hosts, ref.Addr, func(h guard.HostStatus, addr netip.AddrPort) int { return h.Addr.Compare(addr) }); found {
		instanceID = hosts[i].InstanceID
	}
	return s.drains.current(time.Now()).of(s.conf.Prefix, ref.Key, instanceID)
}
