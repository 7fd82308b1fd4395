package serving

import (
	"cmp"
	"net/netip"
	"slices"

	"rollcall/internal/model/pool"
	"rollcall/internal/model/reports"
)

// A balancer that takes changes by commands is ahead of its file for a moment. Whoever has it load the file then, or starts it
// again, brings hosts back that were removed. So a host is gone only when the file in place says so as well.

// ReasonOldFile is why a balancer may get hosts back that it does not have.
const ReasonOldFile = "the installed file is out of date: until lbsync replaces it, a reload may bring hosts back"

// AddFile adds the hosts of an older file that get less by the present pools. Known is false if nobody knows the file's pools. The view must
// be a new one that nobody has a copy of.
func (v *View) AddFile(old []pool.Pool, known bool, now []pool.Pool) {
	if !known {
		v.IncompleteReason = cmp.Or(v.IncompleteReason, ReasonOldFile)
	}
	for i, p := range old {
		v.addRemovedHosts(p, now[i].Servers)
	}
}

// addRemovedHosts does that for one pool. Both are sorted by address.
func (v *View) addRemovedHosts(old pool.Pool, now []pool.Server) {
	for _, s := range old.Servers {
		for len(now) > 0 && now[0].Addr.Compare(s.Addr) < 0 {
			now = now[1:]
		}
		wanted := len(now) > 0 && now[0].Addr == s.Addr && (now[0].State == s.State || now[0].State == pool.Up)
		if !wanted && s.State != pool.Down {
			v.addHostOfFile(old.Name, s.Addr)
		}
	}
}

func (v *View) addHostOfFile(service string, addr netip.AddrPort) {
	i := slices.IndexFunc(v.Hosts, func(s Host) bool { return s.Service == service && s.Addr == addr })
	if i < 0 {
		i = len(v.Hosts)
		v.Hosts = append(v.Hosts, Host{Service: service, Addr: addr, Health: "unknown"})
	}
	if one := &v.Hosts[i]; one.State != pool.Up {
		one.UnwantedTraffic = cmp.Or(one.UnwantedTraffic, reports.FromFile)
	}
}

// isInFile tells whether only a file that is or was in place brings the host requests.
func (s Host) isInFile() bool { return s.UnwantedTraffic == reports.FromFile }

// HasFormerFile tells whether a file that is or was in place brings some host requests.
func (v *View) HasFormerFile() bool { return slices.ContainsFunc(v.Hosts, Host.isInFile) }

// ForgetFormerFile drops what only a file said of the hosts. No process of the balancer can load it any more. It returns whether one of them
// had requests at the latest look, so that another one is due.
func (v *View) ForgetFormerFile() (hadSessions bool) {
	v.Hosts = slices.DeleteFunc(slices.Clone(v.Hosts), func(s Host) bool { return s.isInFile() && s.State == "" && s.Sessions == 0 })
	for i, s := range v.Hosts {
		if s.isInFile() {
			v.Hosts[i].UnwantedTraffic = ""
			hadSessions = hadSessions || s.Sessions > 0
		}
	}
	return hadSessions
}
