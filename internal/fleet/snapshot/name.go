package snapshot

import (
	"fmt"
	"net/netip"
	"path"
	"strings"

	"rollcall/internal/base/text"
	"rollcall/internal/model/dirs"
	"rollcall/internal/model/pool"
)

// A Name is what a user typed for a host.
//
// A name with a slash is a key: /web/fe1 or web/fe1. Any other name is an address (10.0.1.1, 10.0.1.1:8080), an instance ID, or the last
// part of a key (fe1). The key of a joined host, /services/web/fe1, can also be written web/fe1.
//
// HAProxy's log writes an address as s_10.0.1.1_8080, and the host of one service as web/s_10.0.1.1_8080. Both are names too.
type Name string

// Key returns the name as an absolute key, and whether it is one.
func (n Name) Key() (key string, isKey bool) {
	return path.Clean("/" + string(n)), strings.Contains(string(n), "/")
}

// joinedKey returns where a joined host with the name SERVICE/NAME registers, and whether the name has this form.
func (n Name) joinedKey() (key string, ok bool) {
	service, name, _ := strings.Cut(string(n), "/")
	return path.Join(dirs.Services, service, name), service != "" && name != "" && !strings.Contains(name, "/")
}

// server returns the parts of web/s_10.0.1.1_8080, and whether the name has this form.
func (n Name) server() (service string, address Name, ok bool) {
	service, name, _ := strings.Cut(string(n), "/")
	_, isServer := pool.ParseName(name)
	return service, Name(name), isServer && service != ""
}

// matchesServer reports whether HAProxy logs a host under this name, as in web/s_10.0.1.1_8080.
func (n Name) matchesServer(key string, at netip.AddrPort) bool {
	service, address, ok := n.server()
	return ok && service == path.Base(path.Dir(key)) && address.MatchesAddress(at)
}

// Address parses 10.0.1.1, 10.0.1.1:8080, s_10.0.1.1_8080, fd00::1, [fd00::1] and [fd00::1]:8080. The port 0 stands for any.
func (n Name) Address() (netip.AddrPort, bool) {
	if at, isServer := pool.ParseName(string(n)); isServer {
		return at, true
	}
	at, err := netip.ParseAddrPort(string(n))
	if err != nil {
		var ip netip.Addr
		ip, err = netip.ParseAddr(strings.Trim(string(n), "[]"))
		at = netip.AddrPortFrom(ip, 0)
	}
	return at, err == nil
}

// IsAddress reports whether the name is an IP address, with or without a port.
func (n Name) IsAddress() bool {
	_, is := n.Address()
	return is
}

// MatchesAddress reports whether the name is this address, or its IP.
func (n Name) MatchesAddress(at netip.AddrPort) bool {
	own, is := n.Address()
	return is && own.Addr().Unmap() == at.Addr().Unmap() && (own.Port() == 0 || own.Port() == at.Port())
}

// Matches reports whether the name refers to a host. The key is absolute. Whatever is unknown about the host is zero.
func (n Name) Matches(key, instanceID string, at netip.AddrPort) bool {
	if own, isKey := n.Key(); isKey {
		joined, ok := n.joinedKey()
		return own == key || ok && joined == key || n.matchesServer(key, at)
	}
	return n != "" && (string(n) == instanceID || key != "" && string(n) == path.Base(key) || n.MatchesAddress(at))
}

// Ambiguous returns the error for a name that matches several keys where one host is needed.
func (n Name) Ambiguous(keys []string) error {
	return fmt.Errorf("host name %q is ambiguous; use one of these keys: %s", string(n), text.Printable(text.List(keys, 10)))
}
