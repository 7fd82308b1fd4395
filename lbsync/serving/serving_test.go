package serving

import (
	"math/rand/v2"
	"net/netip"
	"slices"
	"strconv"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"rollcall/internal/model/pool"
	"rollcall/internal/model/reports"
	"rollcall/lbsync/follow"
)

// match finds a host by its address in all backends. If its states differ, the worst one counts.
func TestMatch(t *testing.T) {
	addr, other := netip.MustParseAddrPort("10.0.1.1:80"), netip.MustParseAddrPort("10.0.1.9:80")
	up := Server{Backend: "frontends", Addr: addr, State: pool.Up, Health: "up"}
	with := func(s Server, edit func(*Server)) Server { edit(&s); return s }
	static := with(up, func(s *Server) { s.Backend, s.Sessions = "static", 2 })
	for name, tt := range map[string]struct {
		servers []Server
		pool    bool // whether the pool has the address now
		want    []Host
	}{
		"in its backend": {[]Server{up}, true, []Host{{State: pool.Up, Health: "up"}}},
		"in a backend of another name": {
			[]Server{with(up, func(s *Server) { s.Backend = "web" })}, true, []Host{{State: pool.Up, Health: "up"}},
		},
		"in another backend as well": {[]Server{up, static}, true, []Host{{State: pool.Up, Sessions: 2, Health: "up"}}},
		"drained here, up there": {
			[]Server{with(up, func(s *Server) { s.State = pool.Drain }), static},
			true,
			[]Host{{State: pool.Drain, Sessions: 2, Health: "up", UnwantedTraffic: reports.FromOtherBackend}},
		},
		"removed here, up there": {
			[]Server{with(up, func(s *Server) { s.Addr = other }), static}, false, []Host{{Sessions: 2, Health: "up", UnwantedTraffic: reports.FromOtherBackend}},
		},
		"removed, and not loaded yet": {[]Server{up}, false, []Host{{State: pool.Up, Health: "up"}}},
		"removed, with a session": {
			[]Server{with(up, func(s *Server) { s.State, s.Leaving, s.Sessions = pool.Down, true, 1 })},
			false,
			[]Host{{State: pool.Down, Leaving: true, Sessions: 1, Health: "up"}},
		},
		"removed, and switched off elsewhere": {
			[]Server{with(static, func(s *Server) { s.State, s.Sessions = pool.Down, 0 })}, false, nil,
		},
		"servers of others": {[]Server{with(static, func(s *Server) { s.Addr = other })}, false, nil},
	} {
		t.Run(name, func(t *testing.T) {
			p := pool.Pool{Name: "frontends"}
			if tt.pool {
				p.Servers = []pool.Server{{Addr: addr, State: pool.Up}}
			}
			for i := range tt.want {
				tt.want[i].Service, tt.want[i].Addr = "frontends", addr
			}
			got := match(tt.servers, []pool.Pool{p}, []follow.Refs{{{Addr: addr, Key: "fe1"}}})
			if diff := cmp.Diff(tt.want, got, cmpopts.EquateEmpty(), cmpopts.EquateComparable(netip.AddrPort{})); diff != "" {
				t.Error(diff)
			}
		})
	}
}

func smallAddr(n int) netip.AddrPort {
	return netip.AddrPortFrom(netip.AddrFrom4([4]byte{10, 0, 0, byte(n / 2)}), uint16(80+n%2))
}

// The index finds what a search through all servers finds, in the same order.
func TestAddressIndex(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 0))
	for size := range 100 {
		all := make([]Server, size)
		for i := range all {
			all[i] = Server{Addr: smallAddr(random.IntN(size)), Sessions: i}
		}
		index := indexByAddress(all)
		var found []*Server
		for n := range size + 3 {
			want := slices.DeleteFunc(slices.Clone(all), func(s Server) bool { return s.Addr != smallAddr(n) })
			if found = index.find(found, smallAddr(n)); !slices.EqualFunc(found, want, func(a *Server, b Server) bool { return *a == b }) {
				t.Fatalf("found %d servers for %s in %v", len(found), smallAddr(n), all)
			}
		}
	}
}

// Each service gets its hosts in their order, however they are mixed with others.
func TestByService(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 0))
	names := []string{"a", "b", "c", "removed"}
	for range 500 {
		all := make([]Host, random.IntN(8))
		for i := range all {
			all[i] = Host{Service: names[random.IntN(4)], Sessions: i}
		}
		before := slices.Clone(all)
		for i, got := range byService(all, 3, func(i int) string { return names[i] }) {
			want := slices.DeleteFunc(slices.Clone(before), func(h Host) bool { return h.Service != names[i] })
			if !slices.Equal(got, want) || !slices.Equal(all, before) {
				t.Fatalf("%s of %v: got %v", names[i], before, got)
			}
		}
	}
}

// Nothing of an earlier result shows in the one that overwrites it.
func TestReportInto(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 0))
	var reused []reports.Report
	for range 500 {
		services := []string{"a", "b", "c"}[:2+random.IntN(2)]
		view := View{Refs: make([]follow.Refs, len(services)), Confirmed: [][]string{{"id"}}[:random.IntN(2)]}
		for n := range random.IntN(8) {
			view.Hosts = append(view.Hosts, Host{
				Service: services[random.IntN(len(services))], Addr: smallAddr(n), State: []pool.State{pool.Up, pool.Drain, ""}[random.IntN(3)],
				Health: []string{"up", "down", "unknown"}[random.IntN(3)], Backup: random.IntN(2) == 0, Unchecked: random.IntN(4) == 0,
			})
		}
		reused = view.ReportInto(reused, services)
		if want := view.Report(services); !slices.EqualFunc(reused, want, func(a, b reports.Report) bool { return a.Text() == b.Text() }) {
			t.Fatalf("got %+v, want %+v", reused, want)
		}
	}
}

// With many services, what a look costs must grow with the servers alone.
func BenchmarkManyServices(b *testing.B) {
	const services, each = 1000, 10
	view := View{Refs: make([]follow.Refs, services)}
	var all []Server
	var names []string
	var pools []pool.Pool
	var snapshots []follow.Snapshot
	for i := range services {
		name := "s" + strconv.Itoa(i)
		snap := follow.Snapshot{Pool: pool.Pool{Name: name}}
		for j := range each {
			addr := netip.AddrPortFrom(netip.AddrFrom4([4]byte{10, byte(i >> 8), byte(i), byte(j)}), 80)
			snap.Pool.Servers = append(snap.Pool.Servers, pool.Server{Addr: addr, State: pool.Up})
			snap.Refs = append(snap.Refs, follow.Ref{Addr: addr, Key: "fe"})
			all = append(all, Server{Backend: name, Addr: addr, State: pool.Up})
		}
		names, pools, snapshots = append(names, name), append(pools, snap.Pool), append(snapshots, snap)
	}
	var reused []reports.Report
	for b.Loop() {
		view.Look(all, pools)
		view.UpdateRefs(snapshots)
		if reused = view.ReportInto(reused, names); len(reused) != services || len(view.Hosts) != len(all) {
			b.Fatal(len(reused))
		}
	}
}
