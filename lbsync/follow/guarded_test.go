package follow

import (
	"net/netip"
	"testing"

	"rollcall/internal/model/pool"
	"rollcall/lbsync/config"
)

// newListed returns a function that lists entries, decides, and returns the reasons of what is rejected, by key.
func newListed(t *testing.T, s *Service) func(entries ...pool.Entry) map[string]pool.Reason {
	t.Helper()
	s.drains.edit(nil, nil)
	s.settings.hasAnswered.Store(true)
	return func(entries ...pool.Entry) map[string]pool.Reason {
		t.Helper()
		s.mirror.source = listOnly{listing: Listing{Index: s.index + 1, Entries: entries}}
		if err := s.mirror.once(t.Context()); err != nil {
			t.Fatal(err)
		}
		s.decide(t.Context(), nil)
		reasons := map[string]pool.Reason{}
		for _, r := range s.rejected {
			reasons[r.Key] = r.Reason
		}
		return reasons
	}
}

func entry(key, value string) pool.Entry { return pool.Entry{Key: key, Value: value} }

// An entry cannot have a balancer send requests to itself, to lbsync or to the registry, at neither site. A bind that the operator adds
// later counts, too.
func TestEntryNamesABalancer(t *testing.T) {
	binds := []string{":80"}
	cfg := &config.Config{Endpoints: []string{"http://127.0.0.1:4001"}, Services: map[string]config.Service{
		"a": {Prefix: "/a", Port: 80, Remote: &config.Remote{Endpoints: []string{"http://127.0.0.1:1"}}},
	}}
	o, err := Options{Balancers: []func() []string{func() []string { return binds }}}.withDefaults(cfg)
	if err != nil {
		t.Fatal(err)
	}
	own, err := newServiceWithRemote("a", cfg, o)
	if err != nil {
		t.Fatal(err)
	}
	for _, s := range []*Service{own, own.remote} {
		got := newListed(t, s)(entry("a", "127.0.0.1"), entry("b", "127.0.0.1:4001"), entry("c", "[::1]:80"), entry("d", "127.0.0.1:8080"), entry("e", "10.0.0.1"))
		if len(got) != 3 || got["a"] != pool.ReasonOwn || got["b"] != pool.ReasonOwn || got["c"] != pool.ReasonOwn || len(s.pool.Servers) != 2 {
			t.Errorf("rejected %v, the pool is %v", got, s.pool.Servers)
		}
	}
	binds = append(binds, "127.0.0.1:8080")
	o.listeners.at = o.listeners.at.Add(-listenersAge)
	own.decide(t.Context(), nil)
	if len(own.rejected) != 4 {
		t.Errorf("after a new bind: %v", own.rejected)
	}
}

// A service that balances the registry's nodes has them as servers, and still not its balancer.
func TestServiceOfRegistryNodes(t *testing.T) {
	cfg := &config.Config{
		Endpoints: []string{"http://10.0.0.1:4001", "http://registry.example:4001"}, Listen: "127.0.0.1:4002",
		Services: map[string]config.Service{"a": {Prefix: "/a", RegistryNodes: true}},
	}
	o, err := Options{
		Balancers: []func() []string{func() []string { return []string{":80"} }}, Resolver: oneName{"registry.example": {netip.MustParseAddr("10.0.0.2")}},
	}.withDefaults(cfg)
	if err != nil {
		t.Fatal(err)
	}
	s := newService("a", cfg.Services["a"], o)
	got := newListed(t, s)(entry("a", "10.0.0.1:4001"), entry("b", "10.0.0.2:4001"), entry("c", "127.0.0.1:80"), entry("d", "127.0.0.1:4002"))
	if len(got) != 2 || got["c"] != pool.ReasonOwn || got["d"] != pool.ReasonOwn || len(s.pool.Servers) != 2 {
		t.Errorf("rejected %v, the pool is %v", got, s.pool.Servers)
	}
}

// A full pool keeps its servers, and names the entries that it has no room for.
func TestFullPoolKeepsItsServers(t *testing.T) {
	cfg := &config.Config{Endpoints: []string{"http://127.0.0.1:1"}, Services: map[string]config.Service{"a": {Prefix: "/a", Port: 80, MaxServers: 2}}}
	o, err := Options{}.withDefaults(cfg)
	if err != nil {
		t.Fatal(err)
	}
	s := newService("a", cfg.Services["a"], o)
	list := newListed(t, s)
	if got := list(entry("x", "10.0.0.8")); len(got) != 0 {
		t.Error(got)
	}
	got := list(entry("a", "10.0.0.1"), entry("b", "10.0.0.2"), entry("c", "10.0.0.3"), entry("x", "10.0.0.8"))
	if len(got) != 2 || got["b"] != pool.ReasonFull || got["c"] != pool.ReasonFull || len(s.pool.Servers) != 2 {
		t.Errorf("rejected %v, the pool is %v", got, s.pool.Servers)
	}
}
