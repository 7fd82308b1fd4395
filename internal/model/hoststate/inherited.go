package hoststate

import (
	"net/netip"
	"path"
	"slices"
	"strings"

	"rollcall/internal/model/reports"
)

// After a typo in a prefix, lbsync holds the hosts that it had. It sees neither their entries nor their drains, and reports in a directory
// that no wait for them reads. So its member record names them. A host that is registered in two services is not among those.

// Balancer returns the name that people know it by.
func (e Enrolled) Balancer() string { return reports.BlankReport(e.Member).Balancer() }

// HoldsElsewhere returns a prefix under which the load balancer holds the host of an absolute key, although the key is not below it. It is
// empty for none. The host's name decides only if no address is known.
func (e Enrolled) HoldsElsewhere(key string, addrs []netip.AddrPort) (found string) {
	for prefix, hosts := range e.Inherited {
		if includes(hosts, key, addrs) && !strings.HasPrefix(key, prefix+"/") {
			found = max(found, prefix)
		}
	}
	return found
}

func includes(hosts map[netip.AddrPort]string, key string, addrs []netip.AddrPort) bool {
	if len(addrs) > 0 {
		return slices.ContainsFunc(addrs, func(addr netip.AddrPort) bool {
			_, isHeld := hosts[addr]
			return isHeld
		})
	}
	for _, name := range hosts {
		if path.Base(name) == path.Base(key) {
			return true
		}
	}
	return false
}

// HoldsElsewhere reports whether [Enrolled.HoldsElsewhere] finds a prefix at some load balancer.
func (r *Roster) HoldsElsewhere(key string, addrs []netip.AddrPort) bool {
	return slices.ContainsFunc(*r, func(e Enrolled) bool { return e.HoldsElsewhere(key, addrs) != "" })
}

// Addrs returns the host's IP address and port, if both are known. The host may be nil.
func (h *Summary) Addrs() []netip.AddrPort {
	if h == nil {
		return nil
	}
	if addr, err := netip.ParseAddrPort(h.Addr); err == nil {
		return []netip.AddrPort{addr}
	}
	return nil
}
