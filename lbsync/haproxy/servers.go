package haproxy

import (
	"cmp"
	"context"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"rollcall/lbsync/guard"
	"rollcall/lbsync/pool"
	"rollcall/lbsync/reports"
	"rollcall/lbsync/serving"
)

// Why something of HAProxy cannot be seen, and what helps.
const (
	reasonNoSocket = "cannot query HAProxy: set runtime_socket in lbsync.yaml"
	reasonNoAnswer = "HAProxy is not responding on runtime_socket"
)

// serverWithoutAddr returns the name of a server without a fixed address, whose requests may go anywhere; empty if
// there is none.
func (worker *runningWorker) serverWithoutAddr() string {
	for _, servers := range worker.backends {
		for _, s := range servers {
			if s.withoutAddr {
				return s.String()
			}
		}
	}
	return ""
}

// A backendAddr is an address in a backend.
type backendAddr struct {
	backend string
	addr    netip.AddrPort
}

// listServers returns the servers of all workers, sorted by backend and address.
func listServers(want *parsedFile, worker *runningWorker, old []oldWorker, sticky map[string]bool) []serving.Server {
	list := make([]serving.Server, 0, worker.count())
	add := func(s *runningServer, leaving bool) {
		if !s.addr.IsValid() {
			return
		}
		one := serving.Server{
			Backend: s.backend, Addr: s.addr, State: s.state, Leaving: leaving, Sessions: s.sessions,
			Health: s.health, HealthReason: s.healthReason, Role: s.role(),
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
	m := oldWorkerMerger{list: list, written: sections}
	for _, w := range old {
		m.merge(w)
	}
	list = m.list
	order := func(a, b serving.Server) int {
		return cmp.Or(cmp.Compare(a.Backend, b.Backend), a.Addr.Compare(b.Addr))
	}
	if !slices.IsSortedFunc(list, order) {
		slices.SortFunc(list, order)
	}
	return list
}

func (s *runningServer) role() serving.Role {
	result := checkedServer{status: s.checkStatus}.result()
	return serving.Role{
		Backup: s.backup, NotPrimary: s.notPrimary, CheckFailed: s.hasCheck && result == guard.ResultFailed,
		Unchecked: s.checkEnabled && s.health == "up" && result == guard.ResultNone && !s.prechecked,
	}
}

// An oldWorkerMerger adds the servers of old workers to a list: those with open requests, and those that may still get
// new ones. HAProxy does not let anybody change the servers of an old worker.
type oldWorkerMerger struct {
	list    []serving.Server
	written map[string]*backend // the file's backends
	at      map[backendAddr]int // in list
}

func (m *oldWorkerMerger) merge(w oldWorker) {
	if m.at == nil {
		m.at = make(map[backendAddr]int, len(m.list))
		for i, s := range m.list {
			m.at[backendAddr{s.Backend, s.Addr}] = i
		}
	}
	for _, s := range w.servers {
		sends := !w.sealed && (s.state == pool.Up || s.state == pool.Drain && m.isSticky(w, s.backend))
		if !s.addr.IsValid() || !sends && s.sessions == 0 {
			continue
		}
		i, there := m.at[backendAddr{s.backend, s.addr}]
		if !there {
			i = len(m.list)
			m.at[backendAddr{s.backend, s.addr}] = i
			m.list = append(m.list, serving.Server{
				Backend: s.backend, Addr: s.addr, State: pool.Down, Leaving: m.written[s.backend] != nil || isOurs(s.server), Health: "unknown",
			})
		}
		one := &m.list[i]
		one.Sessions += s.sessions
		if sends && one.State != pool.Up {
			one.UnwantedTraffic = reports.FromOldWorker
		}
	}
}

func (m *oldWorkerMerger) isSticky(w oldWorker, name string) bool {
	return w.cookies[name] || m.written[name] != nil && m.written[name].sticky
}

// cmdBackends asks for the statistics of the backends alone. The column cookie follows texts of checks, which may
// contain commas, but backends have none.
const cmdBackends = "show stat -1 2 -1"

// sticky returns the backends that keep clients at servers that drain: HAProxy reports their cookies, and the file
// shows other ways. It asks HAProxy only if a server drains.
func (worker *runningWorker) sticky(ctx context.Context, a commandSender, want *parsedFile) (map[string]bool, error) {
	if !worker.drains() {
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
		if err := readCookies(ctx, a, cmdStat+" "+proxy+" 2 -1", found); err != nil {
			return found, err
		}
	}
	return found, nil
}

// readCookies adds the backends that have a cookie to found.
func readCookies(ctx context.Context, a commandSender, command string, found map[string]bool) error {
	reply, err := a.send(ctx, command)
	if err != nil {
		return err
	}
	return table{command, ',', []string{"pxname", "cookie"}}.read(reply, func(r *record) {
		if r.text("cookie") != "" {
			found[strings.Clone(r.text("pxname"))] = true
		}
	})
}

func (worker *runningWorker) drains() bool {
	for _, servers := range worker.backends {
		for _, s := range servers {
			if s.state == pool.Drain {
				return true
			}
		}
	}
	return false
}

// finishing returns the servers that are out of service and have sessions.
func (worker *runningWorker) finishing() (found []*runningServer) {
	for _, servers := range worker.backends {
		for _, s := range servers {
			if s.sessions > 0 && s.state != pool.Up {
				found = append(found, s)
			}
		}
	}
	return found
}
