// Package serving says which hosts a balancer serves: by its own report of its servers, or by the file that it runs.
package serving

import (
	"cmp"
	"net/netip"
	"slices"

	"rollcall/internal/model/pool"
	"rollcall/internal/model/reports"
	"rollcall/lbsync/follow"
)

// A Server is one server of a running balancer, as the balancer reports it.
type Server struct {
	// Backend is the balancer's name for the group of servers.
	Backend string
	Addr    netip.AddrPort
	// State is the server's state, by configuration or by command.
	State pool.State
	// Leaving is true if lbsync has added the server and the file does not have it any more.
	Leaving bool
	// Sessions counts its open requests, also those of old workers.
	Sessions int
	// Health is "up", "down" or, without checks, "unknown".
	Health string
	// HealthReason is what the balancer says about a check that has failed; empty if it says nothing.
	HealthReason string
	Role
	// UnwantedTraffic says who still sends requests to the server although, by its State, it should get none.
	UnwantedTraffic reports.UnwantedTraffic
}

// A Role is what decides, besides its state and health, whether a server gets requests.
type Role struct {
	// Backup is true if it gets none while a server works that is no backup.
	Backup bool
	// NotPrimary is true if it answers a check that only the primary of a database passes, and fails it.
	NotPrimary bool
	// CheckFailed is true if its latest check has failed, and Unchecked if it gets requests without having passed any.
	CheckFailed, Unchecked bool
	// OnProbation is true if it has just entered service, and outlier detection has not judged its requests yet.
	OnProbation bool
	// Unproven is true if it has given too few good answers to count as healthy.
	Unproven bool
}

// A Host says how a balancer uses an address of a service.
type Host struct {
	Service string
	Addr    netip.AddrPort
	// State is its state in the service's own backend; empty if it is not there.
	State pool.State
	// Leaving is true if the host is not in the pool any more. It gets no new requests and stays until its sessions
	// end.
	Leaving bool
	// Sessions counts its open requests, in all backends and processes of the balancer.
	Sessions int
	// Health is "up", "down" or, without checks, "unknown".
	Health string
	// HealthReason is what the balancer says about a check that has failed.
	HealthReason string
	Role
	// UnwantedTraffic says why it still gets requests although, by its State, it should get none.
	UnwantedTraffic reports.UnwantedTraffic
}

// A View is what is known of the hosts that a balancer serves. Its methods replace the slices and never change them, so that a copy stays
// as it is.
type View struct {
	// Hosts are nil before the first look.
	Hosts []Host
	// IncompleteReason says why Hosts may be incomplete; empty if they are complete.
	IncompleteReason string
	// Stale is true if the balancer cannot be seen now. Then Hosts are from before.
	Stale bool
	// Refs are, for each service, the entries of the hosts that are served or leave.
	Refs []follow.Refs
	// Confirmed are, for each service, the ids of the marks and questions from before Hosts were observed.
	Confirmed [][]string
}

// Confirm records that Hosts were observed after the balancer was given the pools of the snapshots.
func (v *View) Confirm(snapshots []follow.Snapshot) {
	v.Confirmed = make([][]string, len(snapshots))
	for i, snap := range snapshots {
		v.Confirmed[i] = snap.Confirms
	}
}

// AwaitsCheck reports whether a host gets requests although it has not passed its latest check.
func (v *View) AwaitsCheck() bool { return slices.ContainsFunc(v.Hosts, Host.AwaitsCheck) }

// AwaitsCheck reports whether the host gets requests although it has not passed its latest check.
func (s Host) AwaitsCheck() bool { return (s.CheckFailed || s.Unchecked) && s.works() }

// ConfirmUnchanged is [View.Confirm] for those services whose pools are the same as in the file that the balancer runs.
func (v *View) ConfirmUnchanged(snapshots []follow.Snapshot, wanted, running []pool.Pool) {
	if len(v.Confirmed) != len(snapshots) || len(running) != len(wanted) {
		return
	}
	v.Confirmed = slices.Clone(v.Confirmed)
	for i, snap := range snapshots {
		if wanted[i].Equal(running[i]) {
			v.Confirmed[i] = snap.Confirms
		}
	}
}

// works reports whether the host is in service and not known to fail the balancer's checks.
func (s Host) works() bool { return s.State == pool.Up && s.Health != "down" }

// Look takes the servers that the balancer reports. The pools are those that it should have, one for each service.
func (v *View) Look(all []Server, pools []pool.Pool) { v.Hosts = match(all, pools, v.Refs) }

// Assume takes the hosts of the file that the balancer runs. Old workers may have sessions at any server. They are only counted for servers
// that get no new requests, and for hosts that were served before.
func (v *View) Assume(pools []pool.Pool, oldWorkers int) {
	now := fromFile(pools, oldWorkers)
	if oldWorkers > 0 {
		now = append(now, leavingHosts(v.Hosts, now)...)
	}
	v.Hosts = now
}

// Stop takes the hosts of the file in place, which a balancer that does not run would serve after a start.
func (v *View) Stop(pools []pool.Pool) {
	v.Hosts = fromFile(pools, 0)
	for i := range v.Hosts {
		if one := &v.Hosts[i]; one.State == pool.Up {
			one.State, one.UnwantedTraffic = "", reports.FromFile
		}
	}
}

// fromFile returns the hosts that a balancer serves if it runs the file.
func fromFile(pools []pool.Pool, oldWorkers int) []Host {
	out := []Host{} // Not nil: it is known that there are none.
	for _, p := range pools {
		for _, s := range p.Servers {
			one := Host{Service: p.Name, Addr: s.Addr, State: s.State, Health: "unknown", Backup: s.Backup}
			if s.State != pool.Up {
				one.Sessions = oldWorkers
			}
			out = append(out, one)
		}
	}
	return out
}

// leavingHosts returns the hosts that were served before and are not served now. The number of their sessions is
// unknown; it counts as one while old workers exist.
func leavingHosts(before, now []Host) []Host {
	type place struct {
		service string
		addr    netip.AddrPort
	}
	there := make(map[place]bool, len(now))
	for _, s := range now {
		there[place{s.Service, s.Addr}] = true
	}
	var out []Host
	for _, s := range before {
		if !there[place{s.Service, s.Addr}] {
			s.Leaving, s.Sessions = true, 1
			out = append(out, s)
		}
	}
	return out
}

// Leaving counts the hosts that have left, and may have sessions.
func (v *View) Leaving() (n int) {
	for _, s := range v.Hosts {
		if s.Leaving {
			n++
		}
	}
	return n
}

// Working counts the hosts of each service that get requests and are not known to fail the balancer's checks.
func (v *View) Working(services []string) map[string]int {
	out := make(map[string]int, len(services))
	for _, name := range services {
		out[name] = 0
	}
	for _, s := range v.Hosts {
		if s.works() {
			out[s.Service]++
		}
	}
	return out
}

// IsAwaited reports whether somebody may wait until a host has finished.
func (v *View) IsAwaited() bool { return slices.ContainsFunc(v.Hosts, Host.IsFinishing) }

// UpdateRefs sets the entries of each service's addresses: those of the applied pool, and earlier ones of hosts that the balancer still has.
func (v *View) UpdateRefs(snapshots []follow.Snapshot) {
	served, before := byService(v.Hosts, len(snapshots), func(i int) string { return snapshots[i].Pool.Name }), v.Refs
	v.Refs = make([]follow.Refs, len(snapshots))
	for i, snap := range snapshots {
		v.Refs[i] = currentRefs(snap.Refs, before[i], served[i])
	}
}

func currentRefs(latest, before follow.Refs, served []Host) follow.Refs {
	now := follow.RefReader{Refs: latest}
	var earlier follow.Refs
	for _, s := range served {
		if _, newer := now.Find(s.Addr); newer {
			continue
		}
		if at, known := before.Search(s.Addr); known {
			earlier = append(earlier, before[at])
		}
	}
	slices.SortFunc(earlier, func(a, b follow.Ref) int { return a.Addr.Compare(b.Addr) })
	return latest.With(earlier)
}

// byService groups the hosts of n services. Most hosts come in the order of the services; only the others need a map.
func byService(all []Host, n int, name func(int) string) [][]Host {
	groups := make([][]Host, n)
	for i := range groups {
		service, end := name(i), 0
		for end < len(all) && all[end].Service == service {
			end++
		}
		groups[i], all = all[:end:end], all[end:]
	}
	others := map[string][]Host{}
	for _, h := range all {
		others[h.Service] = append(others[h.Service], h)
	}
	for i := range groups {
		groups[i] = append(groups[i], others[name(i)]...)
	}
	return groups
}

// Report returns a report for each service that says what hosts it has.
func (v *View) Report(services []string) []reports.Report { return v.ReportInto(nil, services) }

// ReportInto is [View.Report] that overwrites an earlier result, and its lists of hosts, to save allocations.
func (v *View) ReportInto(out []reports.Report, services []string) []reports.Report {
	if len(out) != len(services) {
		out = make([]reports.Report, len(services))
	}
	groups := byService(v.Hosts, len(services), func(i int) string { return services[i] })
	for i, hosts := range groups {
		out[i] = reports.Report{Hosts: reportHosts(out[i].Hosts, hosts, v.Refs[i])}
		reportHealth(&out[i], hosts)
		if i < len(v.Confirmed) {
			out[i].Confirmed = v.Confirmed[i]
		}
	}
	return out
}

// reportHealth says whether the balancer checks some host, and which of those that are in service do not simply get requests.
func reportHealth(r *reports.Report, all []Host) {
	anyWorks := slices.ContainsFunc(all, Host.works)
	primaryWorks := slices.ContainsFunc(all, func(s Host) bool { return s.works() && !s.Backup })
	for _, s := range all {
		r.Checked = r.Checked || s.Health == "up" || s.Health == "down"
		switch {
		case s.State != pool.Up:
		case !s.works():
			r.Failing = append(r.Failing, s.Addr)
			if s.NotPrimary && anyWorks {
				r.Replicas = append(r.Replicas, s.Addr)
			}
		case s.CheckFailed:
			r.CheckFailed = append(r.CheckFailed, s.Addr)
		case s.Unchecked:
			r.Unchecked = append(r.Unchecked, s.Addr)
		case s.Backup && primaryWorks:
			r.Standby = append(r.Standby, s.Addr)
		case s.OnProbation:
			r.Probation = append(r.Probation, s.Addr)
			if s.Unproven {
				r.Unproven = append(r.Unproven, s.Addr)
			}
		}
	}
}

func reportHosts(buffer []reports.Host, all []Host, refs follow.Refs) []reports.Host {
	out, entries := buffer[:0], follow.RefReader{Refs: refs}
	if out == nil { // [] in JSON, not null
		out = make([]reports.Host, 0, len(refs))
	}
	for _, one := range all {
		ref, _ := entries.Find(one.Addr) // Without one, the report has no key.
		h := reports.Host{Key: ref.Key, Addr: one.Addr, State: string(one.State), Sessions: one.Sessions, Hash: ref.Hash}
		if one.Leaving || one.State == "" && one.UnwantedTraffic == "" {
			h.State = reports.Leaving
		}
		if h.State == string(pool.Up) {
			h.Sessions = 0 // The number changes all the time, and nobody waits for it.
			if ref.Open {
				one.UnwantedTraffic = reports.FromFailOpen
			}
		}
		h.Key, h.Hash = cmp.Or(h.Key, reports.Unknown), cmp.Or(h.Hash, reports.Unknown)
		if h.State != "" {
			out = append(out, h)
		}
		if one.UnwantedTraffic != "" {
			h.State, h.Hash = string(one.UnwantedTraffic), reports.Unknown
			out = append(out, h)
		}
	}
	return out
}
