package haproxy

import (
	"cmp"
	"context"
	"maps"
	"net/netip"
	"path"
	"slices"
	"strings"

	"rollcall/internal/model/pool"
	"rollcall/internal/model/reports"
	"rollcall/lbsync/guard"
	"rollcall/lbsync/internal/haproxyapi"
	"rollcall/lbsync/serving"
)

// Why something of HAProxy cannot be seen, and what helps.
const (
	reasonNoSocket = "cannot query HAProxy: set runtime_socket in lbsync.yaml"
	reasonNoAnswer = "HAProxy is not responding on runtime_socket"
)

// where returns the worker's servers that match, in no particular order.
func (worker *runningWorker) where(match func(*runningServer) bool) (found []*runningServer) {
	for _, servers := range worker.backends {
		for _, s := range servers {
			if match(s) {
				found = append(found, s)
			}
		}
	}
	return found
}

func (s *runningServer) drains() bool { return s.state == pool.Drain }

// isFinishing reports whether the server is out of service and has sessions.
func (s *runningServer) isFinishing() bool { return s.sessions > 0 && s.state != pool.Up }

// A backendAddr is an address in a backend.
type backendAddr struct {
	backend string
	addr    netip.AddrPort
}

// listServers returns the servers of all workers, sorted by backend and address.
func listServers(want *parsedFile, worker *runningWorker, old []oldWorker, departed departures, sticky map[string]bool) []serving.Server {
	list := make([]serving.Server, 0, worker.count())
	add := func(s *runningServer, leaving bool) {
		siblings := worker.backends[s.backend]
		isMerged := s.isIdleTwin() && siblings[strings.TrimSuffix(s.server, path.Ext(s.server))] != nil
		if !s.addr.IsValid() || isMerged {
			return
		}
		one := serving.Server{
			Backend: s.backend, Addr: s.addr, State: s.state, Leaving: leaving, Sessions: s.sessions,
			Health: s.health, HealthReason: s.healthReason, Role: s.role(),
		}
		for _, suffix := range []string{standInSuffix, reserveSuffix} {
			if twin := siblings[s.server+suffix]; twin.isIdleTwin() {
				one.Sessions += twin.sessions
			}
		}
		if s.state == pool.Drain && sticky[s.backend] {
			one.UnwantedTraffic = reports.FromStickyClients
		}
		list = append(list, one)
	}
	sections := make(map[string]*backend, len(want.backends))
	for _, b := range want.backends {
		sections[b.name] = b
	}
	for _, name := range slices.Sorted(maps.Keys(worker.backends)) { // So the list is mostly sorted.
		b, servers, found := sections[name], worker.backends[name], 0
		if b == nil {
			for _, s := range servers {
				add(s, isOurs(s.server))
			}
			continue
		}
		for _, line := range b.servers {
			if s := servers[line.name]; s != nil {
				add(s, false)
				found++
			}
		}
		for name, s := range servers.without(b.servers, found) {
			add(s, !b.static[name] && !b.hasTemplate)
		}
	}
	if len(old) > 0 {
		list = withOldWorkers(list, old, departed, sections)
	}
	order := func(a, b serving.Server) int {
		return cmp.Or(cmp.Compare(a.Backend, b.Backend), a.Addr.Compare(b.Addr))
	}
	if !slices.IsSortedFunc(list, order) {
		slices.SortFunc(list, order)
	}
	return list
}

// isIdleTwin reports whether the server is a stand-in or a reserve that gets no new requests. It is listed as a part of its host's server.
func (s *runningServer) isIdleTwin() bool {
	return s != nil && (s.maint || s.isHeld) && (isStandIn(s.server) || isReserve(s.server))
}

func (s *runningServer) role() serving.Role {
	result := checkedServer{status: s.checkStatus}.result()
	return serving.Role{
		Backup: s.backup, NotPrimary: s.notPrimary, CheckFailed: s.hasCheck && result == guard.ResultFailed,
		Unchecked:   s.checkEnabled && s.health == "up" && result == guard.ResultNone && !s.prechecked,
		OnProbation: s.probation.isOn, Unproven: s.probation.isUnproven,
	}
}

// withOldWorkers adds the servers of old workers to a list: those with open requests, and those that may still get
// new ones. HAProxy does not let anybody change the servers of an old worker. Written are the file's backends.
func withOldWorkers(list []serving.Server, old []oldWorker, departed departures, written map[string]*backend) []serving.Server {
	at := make(map[backendAddr]int, len(list))
	for i, s := range list {
		at[backendAddr{s.Backend, s.Addr}] = i
	}
	for _, w := range old {
		for _, s := range w.servers {
			b := written[s.backend]
			isSticky := w.cookies[s.backend] || b != nil && b.sticky
			sends := w.mayHaveSent(departed[backendAddr{s.backend, s.addr}].seenAt) && (s.state == pool.Up || s.drains() && isSticky)
			if !s.addr.IsValid() || !sends && s.sessions == 0 {
				continue
			}
			i, there := at[backendAddr{s.backend, s.addr}]
			if !there {
				i = len(list)
				at[backendAddr{s.backend, s.addr}] = i
				list = append(list, serving.Server{
					Backend: s.backend, Addr: s.addr, State: pool.Down, Leaving: b != nil || isOurs(s.server), Health: "unknown",
				})
			}
			list[i].Sessions += s.sessions
			if sends && list[i].State != pool.Up {
				list[i].UnwantedTraffic = reports.FromOldWorker
			}
		}
	}
	return list
}

// cmdBackends asks for the statistics of the backends alone. The column cookie follows texts of checks, which may
// contain commas, but backends have none.
const cmdBackends = "show stat -1 2 -1"

// sticky returns the backends that keep clients at servers that drain: HAProxy reports their cookies, and the file
// shows other ways. It asks HAProxy only if a server drains.
func (worker *runningWorker) sticky(ctx context.Context, a haproxyapi.Sender, want *parsedFile) (map[string]bool, error) {
	if len(worker.where((*runningServer).drains)) == 0 {
		return nil, nil
	}
	found := map[string]bool{}
	for _, b := range want.backends {
		if b.sticky {
			found[b.name] = true
		}
	}
	if !worker.isPartial() {
		return found, readCookies(ctx, a, cmdBackends, found)
	}
	for _, proxy := range worker.proxies {
		if err := readCookies(ctx, a, haproxyapi.CmdStat+" "+proxy+" 2 -1", found); err != nil {
			return found, err
		}
	}
	return found, nil
}

// readCookies adds the backends that have a cookie to found.
func readCookies(ctx context.Context, a haproxyapi.Sender, command string, found map[string]bool) error {
	reply, err := a.Send(ctx, command)
	if err != nil {
		return err
	}
	return table{command, ',', []string{"pxname", "cookie"}}.read(reply, func(r *record) {
		if r.text("cookie") != "" {
			found[strings.Clone(r.text("pxname"))] = true
		}
	})
}
