package setup

import (
	"fmt"
	"net/netip"
	"path"
	"regexp"
	"strings"

	"rollcall/internal/model/pool"
)

// The last part of a key names a machine: "registry drain web1" takes out every entry that ends in web1. So a host keeps the name of
// the operator's server, and no two machines share a name.

// A host is a server of the operator's as an entry of the registry.
type host struct {
	pool.Server
	service *service
	// label is what the operator's file calls it, and name is the last part of its key.
	label, name string
	// isRegistered is true if the directory of its service has its address already.
	isRegistered bool
	// canJoin is true if "registry join" can take over its entry. That registers one port for each service, and no loopback address.
	canJoin bool
}

func (h *host) ip() netip.Addr { return h.Addr.Addr() }

func (h *host) key() string { return h.service.Prefix + "/" + h.name }

func (h *host) isActive() bool { return h.State == pool.Up && !h.Backup }

// value is that of its entry. A disabled server is drained instead, because the state down means a failed check.
func (h *host) value() string {
	server := h.Server
	server.State = pool.Up
	return server.Value()
}

func (p *proposal) hosts() (all []*host) {
	for _, s := range p.Services {
		all = append(all, s.hosts...)
	}
	return all
}

// A hostNamer chooses the keys of hosts.
type hostNamer struct {
	// owners are the machines that have each name, in the operator's file or in the registry.
	owners map[string]map[netip.Addr]bool
	// machines has the first name of each.
	machines map[netip.Addr]string
	keys     names
}

// nameHosts gives each host its name, beside the entries that the registry has.
func (p *proposal) nameHosts(present []entry) {
	n := hostNamer{owners: map[string]map[netip.Addr]bool{}, machines: map[netip.Addr]string{}, keys: names{}}
	for _, e := range present {
		n.take(e.key, e.server.Addr.Addr())
	}
	hosts, crowded := p.hosts(), p.crowdedMachines()
	for _, h := range hosts {
		n.claim(machineName(h.label), h.ip())
	}
	for _, h := range hosts {
		h.canJoin = p.joined && !h.ip().IsLoopback() && !crowded[h.ip()]
		why := "it is already registered"
		if !h.isRegistered {
			h.name, why = n.choose(h)
			h.name = path.Base(n.keys.free(h.key()))
			n.take(h.key(), h.ip())
		}
		if h.name != h.label && h.label != "" {
			h.service.note("%s at %s is named %s in the registry, because %s", h.label, h.Addr, h.name, why)
		}
	}
}

// crowdedMachines returns those that have several servers in one backend.
func (p *proposal) crowdedMachines() map[netip.Addr]bool {
	crowded := map[netip.Addr]bool{}
	for _, s := range p.Services {
		seen := map[netip.Addr]bool{}
		for _, h := range s.hosts {
			crowded[h.ip()] = crowded[h.ip()] || seen[h.ip()]
			seen[h.ip()] = true
		}
	}
	return crowded
}

// choose returns the name of a host, and the reason in case that differs from its label.
func (n hostNamer) choose(h *host) (name, why string) {
	if name = n.machines[h.ip()]; name != "" && h.canJoin && n.isFree(name, h) {
		return name, "a machine joins all its services under one name, and a drain by that name applies to all of them"
	}
	if name = machineName(h.label); n.isFree(name, h) {
		return name, "a name has up to 64 letters, digits, dots, hyphens and underscores, and begins with a letter or digit"
	}
	if name = machineName(path.Base(h.service.Prefix) + "-" + h.label); h.label == "" || !n.isFree(name, h) {
		name = machineName(fmt.Sprintf("%s-%d", h.ip(), h.Addr.Port()))
	}
	return name, "its name is also that of another server"
}

// isFree reports whether a name belongs to no other machine, and to no other host of the same service.
func (n hostNamer) isFree(name string, h *host) bool {
	owners := n.owners[name]
	return name != "" && !n.keys[h.service.Prefix+"/"+name] && (len(owners) == 0 || len(owners) == 1 && owners[h.ip()])
}

func (n hostNamer) claim(name string, machine netip.Addr) {
	if n.owners[name] == nil {
		n.owners[name] = map[netip.Addr]bool{}
	}
	n.owners[name][machine] = true
}

func (n hostNamer) take(key string, machine netip.Addr) {
	name := path.Base(key)
	n.keys[key] = true
	n.claim(name, machine)
	if n.machines[machine] == "" && name == machineName(name) { // Other programs may have written any key.
		n.machines[machine] = name
	}
}

// maxMachineName is the length of the longest name that "registry join" accepts.
const maxMachineName = 64

var notInName = regexp.MustCompile(`[^\w.-]`)

// machineName returns the closest name that a machine can have. A leading underscore would hide the key.
func machineName(label string) string {
	name := strings.TrimLeft(notInName.ReplaceAllString(label, "-"), "._-")
	return name[:min(len(name), maxMachineName)]
}
