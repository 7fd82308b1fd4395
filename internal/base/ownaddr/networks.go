package ownaddr

import (
	"cmp"
	"net"
	"net/netip"
	"regexp"
	"slices"
)

// sharedSpace is that of RFC 6598, which overlay networks such as Tailscale use.
var sharedSpace = netip.MustParsePrefix("100.64.0.0/10")

// IsPrivate reports whether an address is one that the internet does not reach.
func IsPrivate(ip netip.Addr) bool { return ip.IsPrivate() || sharedSpace.Contains(ip) }

// IsPublic reports whether an address is one of the internet.
func IsPublic(ip netip.Addr) bool { return ip.IsGlobalUnicast() && !IsPrivate(ip) }

// SameKind reports whether two addresses have the same IP version, and are both private or both public.
func SameKind(a, b netip.Addr) bool {
	return a.IsGlobalUnicast() && b.IsGlobalUnicast() && a.Is4() == b.Is4() && IsPrivate(a) == IsPrivate(b)
}

// Closeness is higher the more likely two addresses are in one network: 2 in a subnet of the usual size, 1 for the same kind, and otherwise 0.
func Closeness(a, b netip.Addr) int {
	switch {
	case !SameKind(a, b):
		return 0
	case netip.PrefixFrom(a, min(a.BitLen()-8, 64)).Contains(b):
		return 2
	}
	return 1
}

// guestInterface matches the interfaces that container engines, Kubernetes and hypervisors create for their guests.
var guestInterface = regexp.MustCompile(`^(docker|podman|cni|veth|virbr|lx[cd]|incus|flannel|cali|cilium|vxlan\.calico|tunl|kube-|vboxnet|vmnet)`)

// All returns the stable addresses at which other machines may reach this one, the best for a cluster first. A bridge counts only if it has the
// default route: the others lead to this machine's containers.
func All() []netip.Addr {
	interfaces, _ := net.Interfaces() // Without the list, no address is known.
	outward, _ := netip.AddrFromSlice(ofDefaultRoute())
	outward, isBridge, ranks := outward.Unmap(), bridges(), map[netip.Addr]rank{}
	var all []netip.Addr
	for _, i := range interfaces {
		addresses := addressesOf(i)
		isOutward := slices.Contains(addresses, outward)
		if i.Flags&net.FlagUp == 0 || !isOutward && (isBridge[i.Index] || guestInterface.MatchString(i.Name)) {
			continue
		}
		for _, ip := range addresses {
			all, ranks[ip] = append(all, ip), rankOf(ip, outward, i.Flags, isOutward)
		}
	}
	slices.SortStableFunc(all, func(a, b netip.Addr) int { return cmp.Or(cmp.Compare(ranks[a], ranks[b]), a.BitLen()-b.BitLen()) })
	return all
}

// A rank orders the addresses of a machine. The lowest is the best.
type rank int

const (
	privateOutward rank = iota // has the default route
	privateNetwork
	privateAlias // is beside the public address; some providers use such an address only for a floating IP
	publicOutward
	otherAddress
)

func rankOf(ip, outward netip.Addr, flags net.Flags, onOutwardInterface bool) rank {
	switch {
	case ip == outward && IsPrivate(ip):
		return privateOutward
	case ip == outward:
		return publicOutward
	case !IsPrivate(ip), ip.Is6() && outward.Is4(), flags&(net.FlagPointToPoint|net.FlagLoopback) != 0: // A tunnel may be an operator's VPN.
		return otherAddress
	case onOutwardInterface:
		return privateAlias
	}
	return privateNetwork
}

func addressesOf(i net.Interface) (all []netip.Addr) {
	addrs, _ := i.Addrs() // An interface that is gone has none.
	for _, a := range addrs {
		if prefix, err := netip.ParsePrefix(a.String()); err == nil && prefix.Addr().IsGlobalUnicast() && CheckStable(prefix.Addr()) == nil {
			all = append(all, prefix.Addr())
		}
	}
	return all
}
