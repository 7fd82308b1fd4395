package gossip

import (
	"context"
	"net"
	"testing"
)

// On Debian, a machine's own name resolves to 127.0.1.1.
func TestOwnNameIsNotAdvertisedAsLoopback(t *testing.T) {
	n := &Node{cfg: Config{Advertise: "vm1:7946", Resolve: func(context.Context, string) ([]string, error) { return []string{"127.0.1.1"}, nil }}}
	if host, _, err := n.advertised(net.IPv4(10, 0, 0, 1)); host != "10.0.0.1" {
		t.Errorf("advertises %q, %v", host, err)
	}
}
