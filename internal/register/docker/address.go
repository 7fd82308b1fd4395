package docker

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"net"
	"net/netip"
	"slices"
	"strconv"

	"rollcall/internal/model/pool"
)

// A port is one that a container exposes. It is published if it has a PublicPort.
type port struct {
	IP, Type                string
	PrivatePort, PublicPort uint16
}

// ip returns the address of the machine on which the port is published. Podman 4.3 omits 0.0.0.0.
func (p port) ip() netip.Addr {
	if ip, err := netip.ParseAddr(p.IP); err == nil {
		return ip
	}
	return netip.IPv4Unspecified()
}

// rank orders the bindings of one port by how likely load balancers reach them. own is the machine's address on the route to the registry.
func (p port) rank(own netip.Addr) int {
	switch ip := p.ip(); {
	case ip.IsUnspecified() && ip.Is6() == own.Is6():
		return 0
	case ip == own:
		return 1
	case ip.IsLoopback():
		return 4
	case ip.IsUnspecified():
		return 3
	}
	return 2
}

// An endpoint is a container's place in a network.
type endpoint struct {
	NetworkID, IPAddress, GlobalIPv6Address string

	isIsolated bool // this machine cannot reach it
}

func (e endpoint) address() string { return cmp.Or(e.IPAddress, e.GlobalIPv6Address) }

// A network is what the engine says of one.
type network struct {
	Driver  string
	Options struct{ Parent string } // Podman names no parent.
}

// isolates reports whether this machine cannot reach an address in the network. Linux passes nothing between a macvlan or ipvlan interface and
// its parent. A route through a router or through another such interface works. Only its members reach an overlay network.
func (n network) isolates(ctx context.Context, ip netip.Addr) bool {
	if n.Driver != "macvlan" && n.Driver != "ipvlan" && n.Driver != "overlay" {
		return false
	}
	conn, err := new(net.Dialer).DialContext(ctx, "udp", netip.AddrPortFrom(ip, 9).String()) // This sends nothing.
	if err != nil {
		return true
	}
	defer conn.Close()
	link := linkOf(netip.MustParseAddrPort(conn.LocalAddr().String()).Addr(), ip)
	if n.Driver == "overlay" {
		return link == ""
	}
	return link != "" && link == cmp.Or(n.Options.Parent, link)
}

// linkOf returns the name of the interface that has a source address, if another address is in its subnet; or "".
func linkOf(source, ip netip.Addr) string {
	interfaces, _ := net.Interfaces() // Without them, nothing counts as a neighbour.
	for _, i := range interfaces {
		addrs, _ := i.Addrs()
		for _, a := range addrs {
			if subnet, err := netip.ParsePrefix(a.String()); err == nil && subnet.Addr() == source && subnet.Contains(ip) {
				return i.Name
			}
		}
	}
	return ""
}

// addresses are those of a container's service.
type addresses struct {
	outside string // for load balancers
	inside  string // for this machine's check; empty if it reaches none

	isPublished bool // outside is a port that the engine forwards
}

func join(host string, port uint16) string { return net.JoinHostPort(host, strconv.Itoa(int(port))) }

// sharesNetwork reports whether the container uses the machine's network.
func (c *container) sharesNetwork() bool {
	_, shares := c.NetworkSettings.Networks["host"]
	return shares || c.HostConfig.NetworkMode == "host"
}

// addresses prefers the container's own address for the check. A published port accepts connections before the service does.
func (c *container) addresses() (at addresses, err error) {
	number, err := c.port()
	if err != nil {
		return at, err
	}
	if c.sharesNetwork() {
		return addresses{join("{ip}", number), join("127.0.0.1", number), false}, nil
	}
	at = c.inNetworks(number)
	p, isPublished := c.binding(number)
	switch {
	case isPublished && c.label("network") == "" && p.ip().IsUnspecified():
		return addresses{join("{ip}", p.PublicPort), cmp.Or(at.inside, join("127.0.0.1", p.PublicPort)), true}, nil
	case isPublished && c.label("network") == "":
		return addresses{join(p.IP, p.PublicPort), cmp.Or(at.inside, join(p.IP, p.PublicPort)), true}, nil
	case at.outside == "":
		return at, errors.New("it has no published port, and no address in a network (rollcall.network)")
	}
	return at, nil
}

// inNetworks returns the container's own addresses: that in the network of the label, or in the first one, and one that this machine reaches.
func (c *container) inNetworks(port uint16) (at addresses) {
	networks := c.NetworkSettings.Networks
	for _, name := range slices.Sorted(maps.Keys(networks)) {
		e := networks[name]
		if e.address() == "" {
			continue
		}
		isChosen := at.outside == "" && name == cmp.Or(c.label("network"), name)
		if isChosen {
			at.outside = join(e.address(), port)
		}
		if !e.isIsolated && (isChosen || at.inside == "") {
			at.inside = join(e.address(), port)
		}
	}
	return at
}

// binding returns the best place at which a port is published.
func (c *container) binding(number uint16) (best port, isPublished bool) {
	all := slices.DeleteFunc(slices.Clone(c.Ports), func(p port) bool { return p.Type != "tcp" || p.PrivatePort != number || p.PublicPort == 0 })
	if len(all) == 0 {
		return best, false
	}
	return slices.MinFunc(all, func(a, b port) int {
		return cmp.Or(cmp.Compare(a.rank(c.own), b.rank(c.own)), cmp.Compare(a.IP, b.IP), cmp.Compare(a.PublicPort, b.PublicPort))
	}), true
}

// caveat returns what the operator should know of a container that can be registered, or nothing.
func (c *container) caveat() string {
	at, _ := c.addresses()
	if at.inside == "" && c.label("check") != "none" {
		return "the agent cannot check it, because this machine cannot reach its network; " +
			"give it a HEALTHCHECK and the label rollcall.check=none, or add it to a bridge network"
	}
	if address, err := netip.ParseAddrPort(at.outside); err == nil && address.Addr().IsLoopback() && !c.own.IsLoopback() {
		return "its port is published on loopback only, so a load balancer on another machine would connect to itself; " +
			"publish it on another address, or run the agent with --interface lo (after a join, interface: lo in register.d/_docker.yaml) if all load balancers are on this machine"
	}
	return ""
}

// port returns the service's port within the container: that of the label, or the only one that is published, or exposed.
func (c *container) port() (uint16, error) {
	if text := c.label("port"); text != "" {
		number, err := pool.ParsePort(text)
		if err != nil {
			return 0, errors.New("rollcall.port: must be a number from 1 to 65535")
		}
		return number, nil
	}
	for _, published := range []bool{true, false} {
		numbers := map[uint16]bool{}
		for _, p := range c.Ports {
			if p.Type == "tcp" && (p.PublicPort != 0 || !published) {
				numbers[p.PrivatePort] = true
			}
		}
		if len(numbers) == 1 {
			return slices.Collect(maps.Keys(numbers))[0], nil
		}
	}
	return 0, errors.New("it has no port or more than one: set the label rollcall.port")
}
