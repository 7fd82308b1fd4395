package lbsync

import (
	"net/netip"
	"testing"

	"rollcall/internal/model/pool"
	"rollcall/lbsync/config"
)

// A reader on another machine would take a host on this machine's loopback for whatever listens on its own.
func TestFeedsKeepLoopbackHostsOnTheMachine(t *testing.T) {
	local := netip.MustParseAddrPort("127.0.0.1:8080")
	servers := []pool.Server{{Addr: local, Loopback: local.Addr()}, {Addr: netip.MustParseAddrPort("127.0.0.1:8081")}}
	for listen, want := range map[string]int{"127.0.0.1:4002": 2, "[::1]:4002": 2, "localhost:4002": 2, ":4002": 1, "10.0.0.1:4002": 1} {
		s, err := New(&config.Config{Endpoints: []string{"http://127.0.0.1:1"}, Listen: listen}, Options{})
		if err != nil {
			t.Fatal(err)
		}
		if got := s.feeds.reachable([]pool.Pool{{Servers: servers}})[0].Servers; len(got) != want {
			t.Errorf("%s: %v, want %d servers", listen, got, want)
		}
	}
}
