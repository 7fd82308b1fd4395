package enroll

import (
	"net"
	"net/netip"
	"net/url"
	"slices"
	"strings"

	"rollcall/internal/model/inventory"
	"rollcall/internal/model/pki"
	"rollcall/registry"
)

// targetsDir has a lease with the address of each open metrics port, at ROLE/NAME:ID. Only the process with the port renews or ends
// it: several agents can share a certificate.
const targetsDir = Dir + "/targets"

// maxPortAddresses keeps a check-in below maxRequest.
const maxPortAddresses = 128

// A metricsPort is where a program serves metrics, by its own account.
type metricsPort struct {
	// Role tells an agent from lbsync, because either may run with a node's certificate.
	Role      pki.Role         `json:"role"`
	Addresses []netip.AddrPort `json:"addresses"`
}

// Announce has the nodes list an open port for Prometheus. The address may be nil. Call it before [Renewer.Start].
func (r *Renewer) Announce(role pki.Role, listener net.Addr) {
	r.role = role
	r.listener, _ = listener.(*net.TCPAddr)
}

// metricsPort returns the announced port with the machine's present addresses, or nil.
func (r *Renewer) metricsPort() *metricsPort {
	if r.listener == nil {
		return nil
	}
	port := &metricsPort{Role: r.role}
	own, _ := net.InterfaceAddrs() // Without the list, the port is not listed.
	for _, a := range own {
		prefix, err := netip.ParsePrefix(a.String())
		if err != nil || prefix.Addr().IsLinkLocalUnicast() || len(port.Addresses) == maxPortAddresses {
			continue
		}
		if r.listener.IP.IsUnspecified() || r.listener.IP.Equal(prefix.Addr().AsSlice()) {
			port.Addresses = append(port.Addresses, netip.AddrPortFrom(prefix.Addr(), r.listener.AddrPort().Port()))
		}
	}
	return port
}

// noteTarget lists the metrics port of a check-in, and removes it at the last one. The next check-in or the lease repairs a failure.
func (s *Service) noteTarget(id pki.Identity, req checkInRequest, from netip.Addr) {
	port := req.Metrics
	if port == nil || !mayRun(id.Role, port.Role) {
		return
	}
	key := targetsDir.Child(string(port.Role)).Child(id.Name + ":" + id.ID)
	if req.IsLast {
		_ = s.ledger.remove(key)
		return
	}
	if address := s.provenAddress(key, port, from); address.Port() != 0 {
		_ = s.ledger.put(key, address.String(), onlineTTL)
	}
}

// mayRun reports whether a certificate's role permits the program of another role.
func mayRun(certified, program pki.Role) bool {
	return (program == pki.Host || program == pki.Balancer) && (certified == program || certified == pki.Node)
}

// provenAddress returns the address of a port from which its machine has checked in, or the zero value. So nobody can send Prometheus
// to another machine, and the address of a NAT gateway or a proxy is not listed.
func (s *Service) provenAddress(key registry.Key, port *metricsPort, from netip.Addr) netip.AddrPort {
	value, _ := s.ledger.value(key)
	listed, err := netip.ParseAddrPort(value)
	if err == nil && slices.Contains(port.Addresses, listed) { // The check-ins of one machine may take several networks.
		return listed
	}
	sources := []netip.Addr{from}
	if from.IsLoopback() { // It is this node's machine, whose loopback address would lead Prometheus to itself.
		self := s.members()[0]
		sources = self.Addresses
		if len(self.URLs) > 0 {
			sources = slices.Insert(sources, 0, ipOf(self.URLs[0]))
		}
	}
	for _, source := range sources {
		for _, address := range port.Addresses {
			if address.Addr() == source {
				return address
			}
		}
	}
	return netip.AddrPort{}
}

// A Target is a machine that Prometheus can scrape.
type Target struct {
	Name    string
	Address string // HOST:PORT
}

// Targets returns the machines of a role that have a metrics port, without those that have shut down or are revoked.
func (s *Service) Targets(role pki.Role) []Target {
	if role == pki.Node {
		return s.nodeTargets()
	}
	var all []Target
	for _, entry := range s.ledger.list(targetsDir.Child(string(role))) {
		name, id, _ := strings.Cut(entry.Key.Name(), ":")
		if _, revoked := s.ledger.value(revokedDir.Child(id)); !revoked {
			all = append(all, Target{Name: name, Address: entry.Value})
		}
	}
	return all
}

// nodeTargets includes the nodes that have died, so that Prometheus reports them as down.
func (s *Service) nodeTargets() (all []Target) {
	for _, m := range s.opts.Members() {
		if len(m.URLs) == 0 || m.Missing && s.ledger.isNodeRevoked(m.Name) {
			continue
		}
		if u, err := url.Parse(m.URLs[0]); err == nil {
			all = append(all, Target{Name: m.Name, Address: u.Host})
		}
	}
	return all
}

// isNodeRevoked reports whether a node's name was revoked, and no other node has joined with it since.
func (l ledger) isNodeRevoked(name string) bool {
	_, revoked := l.value(revokedNameKey(pki.Node, name))
	isValid := func(m inventory.Machine) bool { return l.checkRevoked(m.Identity) == nil }
	return revoked && !slices.ContainsFunc(l.machines(machinePrefix(pki.Node, name)), isValid)
}
