package ownaddr

import (
	"bytes"
	"encoding/binary"
	"net/netip"
	"syscall"

	"golang.org/x/sys/unix"
)

// preferPublic is IPV6_PREFER_SRC_PUBLIC of RFC 5014.
const preferPublic = 0x0002

// PreferStable is a [net.Dialer.Control] that has the kernel prefer a stable IPv6 source address to a temporary one.
func PreferStable(_, _ string, c syscall.RawConn) error {
	return c.Control(func(fd uintptr) {
		_ = unix.SetsockoptInt(int(fd), unix.IPPROTO_IPV6, unix.IPV6_ADDR_PREFERENCES, preferPublic) // An IPv4 socket has no such option.
	})
}

// unstable returns the IPv6 addresses of this machine that will go away or do not work yet, each with the word for that. It is empty if
// the kernel cannot be asked, as in some sandboxes.
func unstable() map[netip.Addr]string {
	table, err := syscall.NetlinkRIB(syscall.RTM_GETADDR, syscall.AF_INET6)
	if err != nil {
		return nil
	}
	messages, _ := syscall.ParseNetlinkMessage(table)
	found := map[netip.Addr]string{}
	for _, m := range messages {
		if m.Header.Type != syscall.RTM_NEWADDR || len(m.Data) < syscall.SizeofIfAddrmsg || m.Data[0] != syscall.AF_INET6 {
			continue
		}
		if state := stateOf(m.Data[2]); state != "" { // struct ifaddrmsg has the family, the prefix length, and then the flags.
			found[localAddress(&m)] = state
		}
	}
	return found
}

func stateOf(flags byte) string {
	switch {
	case flags&unix.IFA_F_TEMPORARY != 0:
		return "temporary"
	case flags&unix.IFA_F_DEPRECATED != 0:
		return "deprecated"
	case flags&(unix.IFA_F_TENTATIVE|unix.IFA_F_DADFAILED) != 0:
		return "tentative"
	}
	return ""
}

// localAddress returns the address of a message. On a point-to-point link, IFA_ADDRESS is that of the peer.
func localAddress(m *syscall.NetlinkMessage) (ip netip.Addr) {
	attributes, _ := syscall.ParseNetlinkRouteAttr(m)
	for _, a := range attributes {
		if a.Attr.Type == syscall.IFA_LOCAL || a.Attr.Type == syscall.IFA_ADDRESS && !ip.IsValid() {
			ip, _ = netip.AddrFromSlice(a.Value)
		}
	}
	return ip
}

// bridges returns the indexes of the interfaces that are bridges or their ports. It is empty if the kernel cannot be asked.
func bridges() map[int]bool {
	table, _ := syscall.NetlinkRIB(syscall.RTM_GETLINK, syscall.AF_UNSPEC)
	messages, _ := syscall.ParseNetlinkMessage(table)
	found := map[int]bool{}
	for _, m := range messages {
		attributes, _ := syscall.ParseNetlinkRouteAttr(&m)
		for _, a := range attributes {
			if a.Attr.Type&^unix.NLA_F_NESTED == unix.IFLA_LINKINFO && bytes.Contains(a.Value, []byte("bridge\x00")) {
				found[int(binary.NativeEndian.Uint32(m.Data[4:]))] = true // struct ifinfomsg has the family, the type, and then the index.
			}
		}
	}
	return found
}
