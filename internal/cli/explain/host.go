package explain

import (
	"cmp"
	"net/netip"
	"slices"
	"strings"
	"time"

	"rollcall/internal/fleet/snapshot"
	"rollcall/internal/model/pool"
	"rollcall/lbsync"
	"rollcall/lbsync/follow"
	"rollcall/lbsync/guard"
)

// An Explanation is what is known of one host of one service.
type Explanation struct {
	Service string `json:"service"`
	// Key is absolute. It is empty for a host without an entry.
	Key string `json:"key,omitempty"`
	// Remote is true for a host of the service's second site.
	Remote bool           `json:"remote,omitempty"`
	Addr   netip.AddrPort `json:"addr,omitzero"`
	// Verdict is empty if a balancer has the host and the service does not know it.
	Verdict guard.Verdict `json:"verdict,omitempty"`
	Reason  string        `json:"reason"`
	Since   time.Time     `json:"since,omitzero"`
	Until   time.Time     `json:"until,omitzero"`
	// Notes help with the entry, or are about the service as a whole.
	Notes     []string   `json:"notes,omitempty"`
	Balancers []Balancer `json:"balancers"`
}

// A Balancer is what one balancer does with a host.
type Balancer struct {
	Kind   string `json:"kind"`
	Config string `json:"config"`
	// Server is nil if the balancer does not have the host, or if that is not known: then Silent is true.
	Server *lbsync.ServedStatus `json:"server,omitempty"`
	Silent bool                 `json:"silent,omitempty"`
	// Stopped is true if the balancer does not run.
	Stopped bool `json:"stopped,omitempty"`
	// Refused is what the balancer says of the host's entry if it refuses that. Server is then the entry's former value.
	Refused string `json:"refused,omitempty"`
	// Unseen says why the balancer may do more with the host than Server says.
	Unseen string `json:"unseen,omitempty"`
	InSync bool   `json:"in_sync"`
	State  string `json:"state"`
}

// Host returns what the status says about a host, by service and address. The host is a [snapshot.Name].
func Host(status lbsync.Status, host string) []Explanation {
	var found []Explanation
	for _, s := range status.Services {
		known := map[netip.AddrPort]bool{}
		for _, h := range s.Hosts {
			known[h.Addr] = true
			if isHost(s, h, host) {
				found = append(found, explainHost(status, s, h))
			}
		}
		if s.Remote != nil {
			for _, h := range s.Remote.Hosts {
				known[h.Addr] = true
				if isHost(s.Remote.ServiceStatus, h, host) {
					found = append(found, explainRemote(status, s.Remote, h))
				}
			}
		}
		for _, addr := range servedOnly(status, s.Name, known) {
			if snapshot.Name(host).MatchesAddress(addr) {
				found = append(found, explainHost(status, s, guard.HostStatus{
					Addr: addr, Reason: "not in the service's pool, but a load balancer still has it",
				}))
			}
		}
	}
	return found
}

// servedOnly lists the addresses that some balancer has in a service and that are not known there, sorted.
func servedOnly(status lbsync.Status, service string, known map[netip.AddrPort]bool) []netip.AddrPort {
	var out []netip.AddrPort
	for _, t := range status.Targets {
		for _, served := range t.Servers {
			if served.Service == service && !known[served.Addr] {
				out = append(out, served.Addr)
			}
		}
	}
	slices.SortFunc(out, netip.AddrPort.Compare)
	return slices.Compact(out)
}

// isHost reports whether a host has that name: its key below the prefix, or any [snapshot.Name].
func isHost(s follow.ServiceStatus, h guard.HostStatus, name string) bool {
	return h.Key != "" && name == h.Key || snapshot.Name(name).Matches(absoluteKey(s.Prefix, h.Key), h.InstanceID, h.Addr)
}

func absoluteKey(prefix, key string) string {
	if key == "" {
		return ""
	}
	return strings.TrimSuffix(prefix, "/") + "/" + key
}

func explainHost(status lbsync.Status, s follow.ServiceStatus, h guard.HostStatus) Explanation {
	e := Explanation{
		Service: s.Name, Key: absoluteKey(s.Prefix, h.Key), Addr: h.Addr,
		Verdict: h.Verdict, Reason: h.Reason, Since: h.Since, Until: h.Until,
	}
	if help := cmp.Or(pool.Reason(h.Reason).Help(), pool.PortHint(h.Addr)); help != "" {
		e.Notes = append(e.Notes, help)
	}
	if words := registryWords(status, s); words != "ok" {
		e.Notes = append(e.Notes, "registry: "+words)
	}
	if s.Preserving != "" {
		e.Notes = append(e.Notes, "hosts are held: "+s.Preserving)
	}
	for _, t := range status.Targets {
		if slices.Contains(t.Services, s.Name) {
			e.Balancers = append(e.Balancers, explainTarget(status, t, s.Name, h.Addr))
		}
	}
	return e
}

// explainRemote explains a host of a second site.
func explainRemote(status lbsync.Status, r *follow.RemoteStatus, h guard.HostStatus) Explanation {
	e := explainHost(status, r.ServiceStatus, h)
	e.Remote = true
	e.Notes = append([]string{"remote site: " + partWords(r)}, e.Notes...)
	return e
}

// partWords says what the hosts of a second site are for.
func partWords(r *follow.RemoteStatus) string {
	if r.Share {
		return "shares the traffic because too few local hosts are alive"
	}
	return "backup"
}

func explainTarget(status lbsync.Status, t lbsync.TargetStatus, service string, addr netip.AddrPort) Balancer {
	b := Balancer{
		Kind: t.Kind, Config: t.Config, Silent: t.ServersUnknown && !t.Stopped, Stopped: t.Stopped, Unseen: t.IncompleteReason,
		InSync: t.InSync, State: syncWords(status, t) + routeWords(t.Routes),
	}
	for _, r := range t.Refused {
		if r.Service == service && r.Addr == addr {
			b.Refused = r.Error
		}
	}
	for _, served := range t.Servers {
		if served.Service == service && served.Addr == addr {
			b.Server = &served
		}
	}
	return b
}
