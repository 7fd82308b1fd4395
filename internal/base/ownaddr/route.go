package ownaddr

import (
	"cmp"
	"context"
	"net"
	"net/netip"
	"net/url"
	"strings"
)

// A Route has the addresses at both ends of a connection.
type Route struct{ From, To netip.Addr }

// RouteTo returns how this machine reaches a URL or a HOST:PORT. It may ask the DNS, and sends nothing to the server.
func RouteTo(ctx context.Context, endpoint string) (Route, error) {
	if !strings.Contains(endpoint, "://") {
		endpoint = "http://" + endpoint
	}
	u, err := url.Parse(endpoint)
	if err != nil {
		return Route{}, err
	}
	dialer := net.Dialer{Control: PreferStable}
	conn, err := dialer.DialContext(ctx, "udp", net.JoinHostPort(u.Hostname(), cmp.Or(u.Port(), "80")))
	if err != nil {
		return Route{}, err
	}
	defer conn.Close()
	from := netip.MustParseAddrPort(conn.LocalAddr().String())
	to := netip.MustParseAddrPort(conn.RemoteAddr().String())
	return Route{From: from.Addr().Unmap(), To: to.Addr().Unmap()}, nil
}
