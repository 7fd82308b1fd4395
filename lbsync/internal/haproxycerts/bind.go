package haproxycerts

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"rollcall/lbsync/internal/certs"
	"rollcall/lbsync/internal/haproxyconf"
)

const (
	httpPort  = 80
	httpsPort = 443
)

// A bind is one address of a bind line.
type bind struct {
	haproxyconf.Line
	// host is what precedes the port, such as "ipv6@". ip is invalid unless that is a TCP address.
	host string
	ip   netip.Addr
	// port and lastPort differ for a range, and are 0 for a Unix socket.
	port, lastPort uint16
}

func bindsOf(s *haproxyconf.Section) (all []bind) {
	for _, l := range s.Lines {
		if l.Words[0] != "bind" || len(l.Words) < 2 {
			continue
		}
		for address := range strings.SplitSeq(l.Argument(), ",") {
			all = append(all, parseBind(l, address))
		}
	}
	return all
}

func parseBind(l haproxyconf.Line, address string) bind {
	host, ports, found := strings.CutLast(strings.Trim(address, `"`), ":")
	if !found {
		return bind{Line: l}
	}
	first, last, _ := strings.Cut(ports, "-")
	port, _ := strconv.ParseUint(first, 10, 16) // It is 0 for an unknown variable.
	lastPort, _ := strconv.ParseUint(last, 10, 16)
	return bind{Line: l, host: host, ip: parseHost(host), port: uint16(port), lastPort: uint16(max(port, lastPort))}
}

func parseHost(host string) netip.Addr {
	unspecified := netip.IPv4Unspecified()
	if strings.Contains(host, "6@") {
		unspecified = netip.IPv6Unspecified()
	}
	for _, family := range []string{"ipv4@", "ipv6@", "tcp@", "tcp4@", "tcp6@"} {
		host = strings.TrimPrefix(host, family)
	}
	if host == "" || host == "*" {
		return unspecified
	}
	ip, _ := netip.ParseAddr(strings.Trim(host, "[]")) // A name has none.
	return ip
}

func (b bind) has(option string) bool { return slices.Contains(b.Words[2:], option) }

func (b bind) hasHTTPSPort() bool { return b.port <= httpsPort && httpsPort <= b.lastPort }

// paths returns the arguments of each use of an option.
func (b bind) paths(option string) (all []string) {
	for i, word := range b.Words[1:] {
		if b.Words[i] == option {
			all = append(all, filepath.Clean(word))
		}
	}
	return all
}

// listener returns where this machine reaches the address.
func (b bind) listener() certs.Listener {
	ip := b.ip
	switch {
	case ip == netip.IPv6Unspecified() && b.has("v6only"):
		ip = netip.IPv6Loopback()
	case ip.IsUnspecified():
		ip = netip.AddrFrom4([4]byte{127, 0, 0, 1})
	}
	return certs.Listener{Addr: netip.AddrPortFrom(ip, b.port), NeedsProxyHeader: b.has("accept-proxy")}
}

// tlsLine returns the line for port 443 of the same IP. It keeps the options, except those that name the listener or force a protocol.
func (b bind) tlsLine(dir certs.Dir) string {
	words := slices.Concat([]string{"bind", b.host + ":443"}, b.Words[2:])
	for _, option := range []string{"name", "id", "guid-prefix", "proto"} {
		if i := slices.Index(words, option); i >= 0 {
			words = slices.Delete(words, i, min(i+2, len(words)))
		}
	}
	return strings.Join(words, " ") + " " + tlsOptions(dir)
}

// plainBinds returns one for each IP of a frontend. Port 80 is preferred, because its options are those for visitors.
func plainBinds(s *haproxyconf.Section) (found []bind) {
	for _, b := range bindsOf(s) {
		if !b.ip.IsValid() || b.has("ssl") || b.Conditional {
			continue
		}
		i := slices.IndexFunc(found, func(other bind) bool {
			return other.ip == b.ip && slices.Equal(other.paths("interface"), b.paths("interface"))
		})
		if i < 0 {
			found = append(found, b)
		} else if b.port == httpPort {
			found[i] = b
		}
	}
	return found
}

// tryHTTPSPort listens on port 443 of each IP for a moment. HAProxy's check does not, and HAProxy would share the port with another one.
func tryHTTPSPort(ctx context.Context, binds []bind) error {
	for _, b := range binds {
		network := "tcp"
		if b.ip.Is4() {
			network = "tcp4"
		} else if b.has("v6only") {
			network = "tcp6"
		}
		l, err := new(net.ListenConfig).Listen(ctx, network, netip.AddrPortFrom(b.ip, httpsPort).String())
		if errors.Is(err, syscall.EADDRNOTAVAIL) && b.has("transparent") {
			continue
		}
		if err != nil {
			return fmt.Errorf("port 443 is not available: %w", err)
		}
		_ = l.Close() // It has no connections.
	}
	return nil
}
