// Package ownaddr finds the address of this machine that others reach it at.
package ownaddr

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
)

// IP returns the address that this machine uses towards the rest of the world, IPv4 before IPv6. Without a default route it is the
// address of an interface: a private one if there is one, again IPv4 before IPv6. It prefers addresses that pass [CheckStable].
func IP() (net.IP, error) {
	if ip := ofDefaultRoute(); ip != nil {
		return ip, nil
	}
	return ofInterface()
}

func ofDefaultRoute() net.IP {
	for _, far := range []string{"192.0.2.1", "2001:db8::1"} { // reserved for documentation, so only a default route leads there
		if ip := sourceTo(far); ip != nil {
			return ip
		}
	}
	return nil
}

var errNoAddress = errors.New("no address to advertise found on this machine; specify one")

// Towards returns the address that this machine uses towards a host. If that is not one for others, or the host is empty, it returns the first
// of [All].
func Towards(host string) (net.IP, error) {
	if ip := sourceTo(host); ip != nil {
		return ip, nil
	}
	if all := All(); len(all) > 0 {
		return all[0].AsSlice(), nil
	}
	return nil, errNoAddress
}

// IsDebianAlias reports whether an address is the one that Debian's /etc/hosts gives the machine's own name. No other machine reaches it.
func IsDebianAlias(ip net.IP) bool { return ip.Equal(net.IPv4(127, 0, 1, 1)) }

// IsLocal reports whether an interface of this machine has an address.
func IsLocal(ip netip.Addr) bool {
	addrs, _ := net.InterfaceAddrs() // Without the list, no address is known to be local.
	return slices.ContainsFunc(addrs, func(a net.Addr) bool {
		p, ok := a.(*net.IPNet)
		return ok && p.IP.Equal(ip.AsSlice())
	})
}

// CheckStable returns an error for an IPv6 address of this machine that is temporary, deprecated, tentative or link-local. Others cannot rely on it.
func CheckStable(ip netip.Addr) error {
	if !ip.Unmap().Is6() {
		return nil
	}
	state := unstable()[ip]
	if ip.IsLinkLocalUnicast() { // The kernel falls back to it while the others are tentative.
		state = "link-local"
	}
	if state != "" {
		return fmt.Errorf("%s is a %s IPv6 address", ip, state)
	}
	return nil
}

// sourceTo returns the source address that the kernel chooses for packets to another address, nil if there is no route. It sends
// nothing.
func sourceTo(far string) net.IP {
	dialer := net.Dialer{Control: PreferStable}
	c, err := dialer.Dial("udp", net.JoinHostPort(far, "9"))
	if err != nil {
		return nil
	}
	defer c.Close()
	if ip := c.LocalAddr().(*net.UDPAddr).IP; ip.IsGlobalUnicast() {
		return ip
	}
	return nil
}

func ofInterface() (net.IP, error) {
	addrs, err := net.InterfaceAddrs()
	if err != nil {
		return nil, err
	}
	var best net.IP
	rank := 0
	for _, a := range addrs {
		if p, ok := a.(*net.IPNet); ok {
			if r := rankIP(p.IP); r > rank {
				best, rank = p.IP, r
			}
		}
	}
	if best == nil {
		return nil, errNoAddress
	}
	return best, nil
}

func rankIP(ip net.IP) int {
	addr, _ := netip.AddrFromSlice(ip)
	switch v4 := ip.To4() != nil; {
	case !ip.IsGlobalUnicast():
		return 0
	case ip.IsPrivate() && v4:
		return 5
	case v4:
		return 4
	case CheckStable(addr) != nil:
		return 1
	case ip.IsPrivate():
		return 3
	default:
		return 2
	}
}
