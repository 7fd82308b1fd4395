package follow

import (
	"math/rand/v2"
	"net/netip"
	"slices"
	"testing"

	"rollcall/internal/model/pool"
)

// The entries do not depend on the previous ones, which stay as they are. Equal ones are not copied.
func TestEntriesReusePrevious(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 0))
	var previous []pool.Member
	for range 2000 {
		var s Snapshot
		var want []pool.Member
		for port := range uint16(random.IntN(5)) {
			server := pool.Server{Addr: netip.AddrPortFrom(netip.IPv6Loopback(), port), Weight: random.IntN(6) / 5}
			s.Pool.Servers = append(s.Pool.Servers, server)
			if key := []string{"", "a", "a", "a", "a", "b"}[random.IntN(6)]; key != "" {
				s.Refs, want = append(s.Refs, Ref{Addr: server.Addr, Key: key}), append(want, pool.Member{Key: key, Server: server})
			}
		}
		before := slices.Clone(previous)
		got := s.entries(previous)
		if !slices.Equal(got, want) || !slices.Equal(previous, before) {
			t.Fatalf("got %v, want %v; the previous ones were %v and are %v", got, want, before, previous)
		}
		if len(got) > 0 && slices.Equal(got, previous) && &got[0] != &previous[0] {
			t.Fatal("equal entries were copied")
		}
		previous = got
	}
}
