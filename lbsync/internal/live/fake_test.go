package live

import (
	"context"
	"fmt"
	"log/slog"
	"net/netip"
	"testing"

	"rollcall/internal/model/pool"
	"rollcall/lbsync/config"
	"rollcall/lbsync/follow"
	"rollcall/lbsync/serving"
	"rollcall/lbsync/timing"
)

// A fake plays a load balancer, its driver and its disk.
type fake struct {
	*Balancer

	answer    *Observation // nil: it takes the goal's servers without a reload
	sessions  int          // of each server that drains
	disk      Disk
	only      []string // of the latest Sync
	restarted bool
	unhealthy bool
	notAlone  bool
	refusal   error // of the reload command
	failure   error // of its verification
	loads     int
}

// driver is a fake as a [Driver]: Balancer has methods of the same names.
type driver struct {
	*fake
	Driver // nil: the tests need no other method
}

func (d driver) Sync(_ context.Context, goal Goal, only []string) Observation {
	if d.only = only; d.answer != nil {
		return *d.answer
	}
	seen := Observation{State: Current, Dynamic: true, Servers: []serving.Server{}, Partial: only != nil}
	for _, p := range goal.Pools {
		for _, s := range p.Servers {
			seen.Servers = append(seen.Servers, serving.Server{Backend: p.Name, Addr: s.Addr, State: s.State, Sessions: d.sessions})
		}
	}
	return seen
}

func (d driver) Reload(context.Context) (func(context.Context) error, error) {
	d.loads++
	return func(context.Context) error { return d.failure }, d.refusal
}

func (d driver) Restarted(context.Context) bool { return d.restarted }
func (d driver) Alone(context.Context) bool     { return !d.notAlone }
func (d driver) HealthChanged() bool            { return d.unhealthy }
func (d driver) Unbound() []netip.AddrPort      { return nil }

// newFake returns a load balancer of the services a and b.
func newFake(t *testing.T) *fake {
	t.Helper()
	services := map[string]config.Service{"a": {Prefix: "/a"}, "b": {Prefix: "/b"}}
	follower, err := follow.New(&config.Config{Endpoints: []string{"http://127.0.0.1:1"}, Services: services}, follow.Options{})
	if err != nil {
		t.Fatal(err)
	}
	f := &fake{disk: Disk{Installed: File{Known: true}}}
	f.Balancer = New(Options{
		Driver: driver{fake: f}, Disk: func() Disk { return f.disk }, Delays: timing.Delays{}.WithDefaults(), Log: slog.New(slog.DiscardHandler),
	}, follower.Services)
	return f
}

func (f *fake) sync(t *testing.T, goal Goal) {
	t.Helper()
	f.Sync(t.Context(), goal)
}

func host(n int, state pool.State) pool.Server {
	return pool.Server{Addr: netip.AddrPortFrom(netip.AddrFrom4([4]byte{10, byte(n >> 16), byte(n >> 8), byte(n)}), 80), State: state}
}

func up(numbers ...int) (servers []pool.Server) {
	for _, n := range numbers {
		servers = append(servers, host(n, pool.Up))
	}
	return servers
}

// goalOf returns the goal with the servers of both services.
func goalOf(a, b []pool.Server) Goal {
	g := Goal{Pools: []pool.Pool{{Name: "a", Servers: a}, {Name: "b", Servers: b}}}
	g.Text = fmt.Append(nil, g.Pools)
	for _, p := range g.Pools {
		g.Snapshots = append(g.Snapshots, follow.Snapshot{Pool: p})
	}
	return g
}

func fileOf(g Goal) File { return File{Text: g.Text, Pools: g.Pools, Known: true} }

func (s State) String() string {
	return [...]string{"unreachable", "stopped", "unverified", "needs reload", "current"}[s]
}
