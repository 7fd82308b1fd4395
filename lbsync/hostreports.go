package lbsync

import (
	"net/netip"
	"slices"

	"rollcall/internal/model/hoststate"
	"rollcall/internal/model/pool"
	"rollcall/internal/model/reports"
	"rollcall/lbsync/follow"
	"rollcall/lbsync/internal/routes"
)

// hostReports say which hosts a target's load balancer serves. Any goroutine may ask for them.
type hostReports struct {
	published     *published
	router        *routes.Router // nil without routes
	ignoredChecks func() map[string]string
}

// fill returns one report for each service; nil until the load balancer was seen. It overwrites an earlier result.
func (h *hostReports) fill(out []reports.Report, name string) []reports.Report {
	view, status, services := h.published.snapshotServices()
	if view.Stale {
		view.Hosts = nil
	}
	if view.Hosts == nil && view.IncompleteReason == "" {
		return nil
	}
	out = view.ReportInto(out, status.Services)
	for i, svc := range services {
		r := &out[i]
		r.Name = name
		r.Service = svc.Name
		r.Prefix = svc.Prefix()
		r.IgnoredChecks = h.ignoredChecks()[svc.Name]
		describe(r, status, view.IncompleteReason)
		svc.ReportRejected(r)
		r.Inherited = inheritedHosts(r, svc.Snapshot().Refs, view.Refs[i])
		if h.router != nil && slices.ContainsFunc(r.Hosts, reports.Host.FailsOpen) && h.router.IsOverrated(svc) {
			reportAsOlder(r.Hosts)
		}
		for _, e := range status.Refused {
			if e.Service == svc.Name {
				r.Reject(e.Key, pool.ReasonRefused)
			}
		}
	}
	return out
}

// describe sets the fields that all reports of a load balancer share.
func describe(r *reports.Report, status TargetStatus, incompleteReason string) {
	r.Kind = status.Kind
	r.Config = status.Config
	r.Generation = status.Applied
	r.InSync = status.InSync
	r.Rejection = status.Rejection
	r.Stopped = status.Stopped
	r.IncompleteReason = incompleteReason
	r.Complete = incompleteReason == ""
	r.Version = 1
	if !r.Complete {
		r.Version = 2
	}
}

// status returns that of the target, with the verdict of its reports on each server.
func (h *hostReports) status() TargetStatus {
	status := h.published.snapshotStatus()
	status.Routes = h.router.Status()
	balancers := map[string]*hoststate.Balancer{}
	for _, r := range h.fill(nil, "") {
		balancers[r.Service] = new(hoststate.NewBalancer(r))
	}
	for i := range status.Servers {
		s := &status.Servers[i]
		if b := balancers[s.Service]; b != nil {
			v := b.At(s.Addr)
			s.Traffic = string(v.State())
			s.TrafficReason = string(v.Reason)
			s.TrafficText = v.String()
		}
	}
	return status
}

// reportAsOlder says that the hosts that fail open are served with an older value, as is true for their routes. An agent would otherwise
// stop the last host of a side before the other side has its clients. The line of failing open follows the one with the value.
func reportAsOlder(lines []reports.Host) {
	for i := 1; i < len(lines); i++ {
		if lines[i].FailsOpen() {
			lines[i-1].Hash = reports.ValueHash("")
		}
	}
}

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
