package follow

import (
	"context"
	"net"
	"net/netip"
	"testing"

	"rollcall/lbsync/config"
)

// oneName resolves its names and no others.
type oneName map[string][]netip.Addr

func (n oneName) LookupNetIP(_ context.Context, _, host string) ([]netip.Addr, error) {
	return n[host], nil
}

// No entry can name what a balancer, lbsync or the registry listens on, whichever of the machine's addresses it takes. All other ports
// of the machine are free for hosts.
func TestListeners(t *testing.T) {
	cfg := &config.Config{
		Endpoints: []string{"http://127.0.0.1:4001", "https://10.0.0.7", "http://registry.example:4009"}, Listen: "127.0.0.1:4002",
		Services: map[string]config.Service{"a": {Remote: &config.Remote{Endpoints: []string{"http://[2001:db8::7]:4001"}}}},
	}
	binds := []string{":79", "10.0.0.1:81", "10.0.0.1:1000-1009", "ipv4@*:82", ":::83", "[::]:84", "85", "10.0.0.9", "localhost:86", "ipv6@2001:db8::1:87"}
	l := newListeners(cfg, Options{Closed: []string{"10.0.0.1:7946", ""}, Balancers: []func() []string{func() []string {
		return append(binds, "unix:/x", "/run/x.sock", "abns@x", "quic4@:8080", "tcp@:88", "fd@3", "", "$P", "{{.Bind}}", ":x")
	}}})
	l.own = func() ([]net.Addr, error) {
		return []net.Addr{&net.IPNet{IP: net.IPv4(10, 0, 0, 1), Mask: net.CIDRMask(24, 32)}}, nil
	}
	l.resolver = oneName{"registry.example": {netip.MustParseAddr("10.0.0.21"), netip.MustParseAddr("10.0.0.20")}}
	for addr, want := range map[string]bool{
		"127.0.0.1:4001": true, "127.9.9.9:4001": true, "[::1]:4001": true, "10.0.0.1:4001": true, "10.0.0.2:4001": false,
		"10.0.0.20:4009": true, "10.0.0.21:4009": true, "10.0.0.22:4009": false, "127.0.0.1:4009": false, "10.0.0.7:443": true, "10.0.0.7:80": false, "[2001:db8::7]:4001": true, "127.0.0.1:4002": true, "10.0.0.1:7946": true,
		"127.0.0.1:79": true, "10.0.0.1:79": true, "10.0.0.2:79": false, "127.0.0.1:80": false, "10.0.0.1:81": true, "127.0.0.1:81": false,
		"10.0.0.1:1000": true, "10.0.0.1:1009": true, "10.0.0.1:1010": false,
		"127.0.0.1:82": true, "127.0.0.1:83": true, "127.0.0.1:84": true, "127.0.0.1:85": true, "10.0.0.9:80": true, "127.0.0.1:86": true,
		"[2001:db8::1]:87": true, "127.0.0.1:88": true, "127.0.0.1:8080": false, "[::1]:8080": false,
	} {
		if got := l.current(t.Context()).has(netip.MustParseAddrPort(addr), false); got != want {
			t.Errorf("%s: %v, want %v", addr, got, want)
		}
	}
	if before := l.current(t.Context()); l.current(t.Context()) != before {
		t.Error("the same listeners are others")
	}
}
