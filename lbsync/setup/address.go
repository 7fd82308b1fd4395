package setup

import (
	"cmp"
	"context"
	"net"
	"net/netip"
	"regexp"
	"slices"
	"strings"

	"rollcall/internal/model/pool"
)

var (
	// socketForm matches the addresses of Unix sockets, and of those that HAProxy has from the program that starts it.
	socketForm = regexp.MustCompile(`^(?:/|unix[@:]|abnsz?@|fd@|sockpair@)`)
	// family may stand before an IP address in HAProxy's file.
	family = regexp.MustCompile(`^(?:ipv[46]|tcp[46]?)@`)
)

func (o oldServer) addrs(ctx context.Context) (addrs []netip.AddrPort, why string) {
	host, portText, err := net.SplitHostPort(family.ReplaceAllString(o.address, ""))
	port, portErr := pool.ParsePort(portText)
	_, notIP := netip.ParseAddr(host)
	switch {
	case socketForm.MatchString(o.address):
		return nil, whySocket
	case o.inDNS && notIP != nil:
		return nil, whyDNS
	case cmp.Or(err, portErr) != nil || host == "":
		return nil, whyText
	}
	ips := o.resolve(ctx, host)
	if len(ips) == 0 {
		return nil, whyName
	}
	for _, ip := range ips {
		addrs = append(addrs, netip.AddrPortFrom(ip.Unmap(), port))
	}
	if o.oneAddress {
		return addrs[:1], ""
	}
	slices.SortFunc(addrs, netip.AddrPort.Compare) // IPv4 comes first.
	return slices.Compact(addrs), ""
}

// resolve returns the addresses of the server's host. The first is the one that HAProxy uses, or would use after a start.
func (o oldServer) resolve(ctx context.Context, host string) []netip.Addr {
	if ip, err := netip.ParseAddr(host); err == nil {
		return []netip.Addr{ip}
	}
	if strings.EqualFold(o.running.hostName, host) && o.running.ip.IsValid() {
		return []netip.Addr{o.running.ip}
	}
	network := "ip" + strings.TrimFunc(family.FindString(o.address), func(r rune) bool { return r != '4' && r != '6' })
	for method := range strings.SplitSeq(cmp.Or(o.value("init-addr"), "libc"), ",") {
		if ip, err := netip.ParseAddr(method); err == nil {
			return []netip.Addr{ip}
		}
		if method != "libc" {
			continue
		}
		if ips, err := net.DefaultResolver.LookupNetIP(ctx, network, host); err == nil {
			return ips
		}
	}
	return nil
}
