package haproxy

import (
	"net/netip"
	"slices"
	"strings"

	"rollcall/lbsync/internal/haproxyconf"
)

// Each backend is decided by itself, because a reload that another one needs may fail for days. Its last servers stay only for what takes
// over their own visitors.

// keepLast revises the changes of a backend in which no server keeps its traffic.
func (p *planner) keepLast(b *backend, changes []change) []change {
	hasSuccessor := len(b.static) > 0 || slices.ContainsFunc(b.servers, (*serverLine).takesTraffic)
	if hasSuccessor {
		p.emptied = append(p.emptied, b.name)
	}
	return slices.DeleteFunc(changes, func(c change) bool {
		switch {
		case !c.withdraws():
			return false
		case p.lacksSuccessor, hasSuccessor && p.changesSettings(b.name): // The successors may pass only the new check.
			return true
		}
		return c.kind == kindRemove && p.unloaded[p.worker.backends[b.name][c.server].addr] // Its service was renamed.
	})
}

// unloadedHosts returns the addresses that should get traffic in backends that the worker lacks.
func unloadedHosts(want *parsedFile, worker *runningWorker) map[netip.AddrPort]bool {
	addrs := map[netip.AddrPort]bool{}
	for _, b := range want.backends {
		if _, isLoaded := worker.backends[b.name]; isLoaded {
			continue
		}
		for _, s := range b.servers {
			if s.takesTraffic() {
				addrs[s.addr] = true
			}
		}
	}
	return addrs
}

// changesSettings reports whether a reload may change more of a backend than its servers.
func (p *planner) changesSettings(backend string) bool {
	return !p.sameStructure && !slices.Equal(p.loadedSettings()[backend], p.wantedSettings()[backend])
}

// backendSettings returns the lines of each backend in a file's structure, with those that it inherits.
func backendSettings(structure []byte) map[string][]string {
	settings := map[string][]string{}
	for _, s := range haproxyconf.Parse(&haproxyconf.File{Text: string(structure)}).Sections {
		if !s.IsBackend() {
			continue
		}
		for _, line := range append(s.Effective(), s.Head) {
			if !isStandIn(line.Argument()) {
				settings[s.Name()] = append(settings[s.Name()], line.Joined())
			}
		}
	}
	return settings
}

// keepsOptions reports whether a running server is known to have the options of its line, apart from "backup".
func (p *planner) keepsOptions(want *serverLine, got *runningServer) bool {
	withoutBackup := func(options string) []string {
		return slices.DeleteFunc(strings.Fields(options), func(word string) bool { return word == "backup" })
	}
	options, isKnown := p.cache.options[got.ref]
	return isKnown && slices.Equal(withoutBackup(options), withoutBackup(want.options))
}

// A refusedChange says why HAProxy has not changed a backend by command.
type refusedChange struct{ backend, reason string }

// without returns the plan for the backends in which HAProxy has refused nothing.
func (p plan) without(refused []refusedChange) plan {
	backends := map[string]bool{}
	for _, r := range refused {
		backends[r.backend] = true
	}
	p.changes = slices.DeleteFunc(slices.Clone(p.changes), func(c change) bool { return backends[c.backend] })
	p.emptied = slices.DeleteFunc(slices.Clone(p.emptied), func(name string) bool { return backends[name] })
	return p
}

// split separates the changes that wait for a successor from all others.
func (p plan) split() (first, last plan) {
	first = p
	first.changes = slices.DeleteFunc(slices.Clone(p.changes), p.empties)
	last = p
	last.changes = slices.DeleteFunc(slices.Clone(p.changes), func(c change) bool { return !p.empties(c) })
	return first, last
}
