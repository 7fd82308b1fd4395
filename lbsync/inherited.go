package lbsync

import (
	"net/netip"
	"slices"
	"strings"

	"rollcall/internal/model/hoststate"
	"rollcall/internal/model/reports"
	"rollcall/lbsync/follow"
)

// inheritedHosts returns the hosts of a service whose entries lbsync has never seen: those of the wanted pool, and those of the applied one
// that the load balancer may still use.
func inheritedHosts(r *reports.Report, wanted, applied follow.Refs) map[netip.AddrPort]string {
	if !slices.ContainsFunc(wanted, follow.Ref.IsInherited) && !slices.ContainsFunc(applied, follow.Ref.IsInherited) {
		return nil
	}
	balancer := hoststate.NewBalancer(*r)
	hosts := map[netip.AddrPort]string{}
	for _, ref := range wanted.With(applied) {
		_, isWanted := wanted.Search(ref.Addr)
		if ref.IsInherited() && (isWanted || isStillUsed(balancer.At(ref.Addr))) {
			hosts[ref.Addr] = ref.Key
		}
	}
	return hosts
}

// isStillUsed leaves out a host that has moved to another backend. The report on that one covers it.
func isStillUsed(v hoststate.Verdict) bool {
	return !v.SafeToStop() && v.Reason != hoststate.OtherBackend
}

// inheritedAt returns the hosts of the second site under their keys there, or the others.
func inheritedAt(all map[netip.AddrPort]string, remote bool) map[netip.AddrPort]string {
	if len(all) == 0 {
		return nil
	}
	hosts := map[netip.AddrPort]string{}
	for addr, name := range all {
		if key, isRemote := strings.CutPrefix(name, reports.RemoteKey); isRemote == remote {
			hosts[addr] = key
		}
	}
	return hosts
}
