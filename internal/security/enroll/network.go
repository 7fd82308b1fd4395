package enroll

import (
	"context"
	"net"
	"net/netip"
	"net/url"
	"path/filepath"
	"slices"
	"strings"

	"rollcall/internal/base/ownaddr"
	"rollcall/internal/base/smallfile"
	"rollcall/internal/model/hoststate"
	"rollcall/internal/model/inventory"
	"rollcall/internal/model/pki"
	"rollcall/registry/client"
)

// A Network is the one by which a host or a load balancer has joined. The machine reaches all nodes there if it can, and a host registers
// its address there. The zero value uses what the nodes advertise.
type Network struct {
	address netip.Addr // any one in it
}

func networkFile(cert string) string { return filepath.Join(filepath.Dir(cert), "network") }

// NetworkOf returns the network that is saved beside a certificate.
func NetworkOf(cert string) Network {
	if cert == "" {
		return Network{}
	}
	text, _ := smallfile.Read(networkFile(cert)) // Without the file there is none.
	address, _ := netip.ParseAddr(strings.TrimSpace(string(text)))
	return Network{address}
}

// IsKnown reports whether it is not the zero value.
func (n Network) IsKnown() bool { return n.address.IsValid() }

// IsPublic reports whether it has addresses that the internet reaches.
func (n Network) IsPublic() bool { return ownaddr.IsPublic(n.address) }

// Differs reports whether both are known, and are of different kinds.
func (n Network) Differs(other Network) bool {
	return n.address.IsGlobalUnicast() && other.address.IsGlobalUnicast() && !ownaddr.SameKind(n.address, other.address)
}

// Save saves a known network beside a certificate.
func (n Network) Save(cert string) error {
	if !n.IsKnown() {
		return nil
	}
	return WriteFile(networkFile(cert), []byte(n.address.String()+"\n"))
}

// Sort returns URLs with those of the network's kind first, such as all private ones. It keeps their order, which spreads the load.
func (n Network) Sort(urls []string) []string {
	return slices.SortedStableFunc(slices.Values(urls), func(a, b string) int { return min(n.closeness(b), 1) - min(n.closeness(a), 1) })
}

// NearestFirst also prefers the network's own subnet.
func (n Network) NearestFirst(urls []string) []string {
	return slices.SortedStableFunc(slices.Values(urls), func(a, b string) int { return n.closeness(b) - n.closeness(a) })
}

func (n Network) closeness(endpoint string) int { return ownaddr.Closeness(n.address, ipOf(endpoint)) }

// prefer puts a node's URL in the network ahead of those that it advertises elsewhere. They stay, since a firewall may allow only them.
// A DNS name is the operator's way to give each machine the right address.
func (n Network) prefer(m *Member) {
	if len(m.URLs) == 0 || !ipOf(m.URLs[0]).IsValid() {
		return
	}
	u, _ := url.Parse(m.URLs[0]) // It has an address.
	all := slices.Clone(m.URLs)
	for _, ip := range m.Addresses {
		all = append(all, u.Scheme+"://"+net.JoinHostPort(ip.String(), u.Port()))
	}
	if best := n.NearestFirst(all)[0]; !slices.Contains(m.URLs, best) {
		m.URLs = slices.Insert(m.URLs, 0, best)
	}
}

// ipOf returns the IP address in a URL, and the zero address if it has a DNS name.
func ipOf(endpoint string) (ip netip.Addr) {
	if u, err := url.Parse(endpoint); err == nil {
		ip, _ = netip.ParseAddr(u.Hostname())
	}
	return ip
}

// maxAddresses is how many addresses of one machine are recorded.
const maxAddresses = 16

// OwnAddresses returns those of this machine for a certificate or a record, the best first.
func OwnAddresses() (all []string) {
	for _, ip := range ownaddr.All() {
		all = append(all, ip.String())
	}
	return all[:min(len(all), maxAddresses)]
}

// globalIPs returns those of some addresses and DNS names that are IP addresses for other machines.
func globalIPs(addresses []string) (all []netip.Addr) {
	for _, address := range addresses {
		if ip, err := netip.ParseAddr(address); err == nil && ip.IsGlobalUnicast() && ip.Zone() == "" && len(all) < maxAddresses {
			all = append(all, ip)
		}
	}
	return all
}

// noteSource records where a request of a host came from, and reports whether that is new. It replaces an address of the same kind that the host no
// longer has, which may be another machine's by now.
func noteSource(m *inventory.Machine, from netip.Addr) bool {
	if m.Role != pki.Host || !from.IsGlobalUnicast() || slices.Contains(m.Sources, from) {
		return false
	}
	isGone := func(old netip.Addr) bool { return ownaddr.SameKind(old, from) && !slices.Contains(m.Interfaces, old) }
	m.Sources = append(slices.DeleteFunc(m.Sources, isGone), from)
	return true
}

// noteInterfaces records the addresses of a host. One that a node has accepted in its entry is a source too: its check-ins may all go by
// another network.
func (s *Service) noteInterfaces(id pki.Identity, addresses []netip.Addr) {
	s.mu.Lock()
	defer s.mu.Unlock()
	m, _ := read[inventory.Machine](s.ledger, machineKey(id))
	if m.Role != pki.Host {
		return
	}
	hasChanged := !slices.Equal(m.Interfaces, addresses)
	m.Sources = slices.DeleteFunc(m.Sources, func(ip netip.Addr) bool { return slices.Contains(m.Interfaces, ip) && !slices.Contains(addresses, ip) })
	m.Interfaces = addresses
	for _, service := range m.Services {
		value, _ := s.ledger.value(EntryKey(service, m.Name))
		if server, err := hoststate.Parse(value); err == nil && slices.Contains(addresses, server.Addr.Addr()) {
			hasChanged = noteSource(&m, server.Addr.Addr()) || hasChanged
		}
	}
	if hasChanged {
		_ = write(s.ledger, machineKey(id), m) // The next check-in retries.
	}
}

// HasSource reports whether a host has joined or checked in from an address. A node that it reaches by another network sees another one.
func (s *Service) HasSource(id pki.Identity, ip netip.Addr) bool {
	m, _ := read[inventory.Machine](s.ledger, machineKey(id))
	return slices.Contains(m.Sources, ip)
}

// members returns the nodes with the addresses in their certificates.
func (s *Service) members() []Member {
	all := s.opts.Members()
	for i := range all {
		value, _ := s.ledger.value(addressesDir.Child(all[i].Name))
		all[i].Addresses = globalIPs(strings.Fields(value))
	}
	return all
}

// NodeURLs returns where to ask a node, for a caller that reaches another one at an endpoint.
func (a Admin) NodeURLs(ctx context.Context, node client.Member, endpoint string) []string {
	m := Member{URLs: slices.Clone(node.ClientURLs)}
	if resp, err := a.Client.Get(ctx, string(addressesDir)+"/"+node.Name, client.GetOptions{}); err == nil && resp.Node != nil { // Only joined nodes have them.
		m.Addresses = globalIPs(strings.Fields(resp.Node.Value))
	}
	Network{ipOf(endpoint)}.prefer(&m)
	return m.URLs
}
