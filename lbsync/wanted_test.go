package lbsync

import (
	"fmt"
	"net/netip"
	"slices"
	"testing"

	"rollcall/internal/model/pool"
)

func serversAt(net string, n int) (servers []pool.Server) {
	for i := range n {
		servers = append(servers, pool.Server{Addr: netip.MustParseAddrPort(fmt.Sprintf("%s.%d.%d:80", net, i/256, i%256))})
	}
	return servers
}

// A flood of hosts in one service goes to the running balancer little by little. A host that comes later, in any service, does not wait
// for it.
func TestFloodWaitsForItsTurn(t *testing.T) {
	w, hasToReload := wanted{pools: []pool.Pool{{Name: "a"}, {Name: "b"}}}, false
	flood := serversAt("10.1", 5*maxNewServers)
	round := func(a, b []pool.Server) {
		w.pools = w.inTurns([]pool.Pool{{Name: "a", Servers: a}, {Name: "b", Servers: b}}, hasToReload)
	}
	round(flood, nil)
	if n := len(w.pools[0].Servers); n != maxNewServers || w.delayed == nil {
		t.Fatalf("%d new servers at once, %d wait", n, len(w.delayed))
	}
	late, other := serversAt("10.2", 1), serversAt("10.3", 1)
	with := slices.Concat(flood, late)
	round(with, other)
	if !w.pools[0].Has(late[0].Addr) || !w.pools[1].Has(other[0].Addr) || len(w.pools[0].Servers) != 2*maxNewServers {
		t.Errorf("%d servers without the late host, or %v", len(w.pools[0].Servers), w.pools[1].Servers)
	}
	for range 4 {
		round(with, other)
	}
	if len(w.pools[0].Servers) != len(with) || w.delayed != nil {
		t.Errorf("%d of %d servers in the end", len(w.pools[0].Servers), len(with))
	}
	hasToReload = true
	w.pools[0].Servers = nil
	if round(with, other); len(w.pools[0].Servers) != len(with) {
		t.Error("a balancer that reloads does not get all at once")
	}
}
