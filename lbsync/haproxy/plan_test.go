package haproxy

import (
	"context"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"testing"

	"pgregory.net/rapid"
)

// A simulation is HAProxy's part of the commands that a plan sends.
type simulation struct {
	servers runningServers
	options map[string]string
	// held are servers with open connections.
	held map[string]bool
	sent []string
}

func (s *simulation) Send(_ context.Context, text string, _ ...string) (string, error) {
	s.sent = append(s.sent, text)
	if text == cmdSessions {
		return s.sessions(), nil
	}
	words := strings.Fields(text)
	place := slices.IndexFunc(words, func(w string) bool { return strings.HasPrefix(w, "a/") })
	name := strings.TrimPrefix(words[place], "a/")
	rest := words[place+1:]
	got := s.servers[name]
	switch {
	case words[0] == "add":
		return s.add(name, rest), nil
	case got == nil:
		return "No such server.\n\n", nil
	case words[0] == "del":
		return s.del(got), nil
	case words[0] == "enable":
		got.checkEnabled = true
	case words[1] == "maxconn":
		got.maxConn, _ = strconv.Atoi(rest[0])
	case rest[0] == "weight":
		got.weight, _ = strconv.Atoi(rest[1])
	case rest[1] == "maint":
		got.maint, got.drain = true, false
	case rest[1] == "ready":
		got.maint, got.drain = false, false
	}
	return "\n", nil
}

func (s *simulation) add(name string, words []string) string {
	line, err := parseServer(append([]string{name}, words...))
	if err != nil {
		return "unknown keyword\n\n"
	}
	if s.servers[name] != nil {
		return "Already exists a server with the same name in backend.\n\n"
	}
	for _, other := range s.servers {
		if other.id == line.id {
			return "custom id already used\n\n"
		}
	}
	s.servers[name] = &runningServer{
		ref: ref{"a", name}, id: line.id, addr: line.addr, weight: line.weight, maxConn: line.maxConn,
		backup: line.backup, hasCheck: line.check, maint: true,
	}
	s.options[name] = strings.TrimPrefix(strings.TrimPrefix(line.options, lostDefaults), " ")
	return "New server registered.\n\n"
}

func (s *simulation) del(got *runningServer) string {
	switch {
	case !got.maint:
		return "Only servers in maintenance mode can be deleted.\n"
	case s.held[got.server]:
		return textHasConnections + "\n"
	}
	delete(s.servers, got.server)
	return "Server deleted.\n"
}

func (s *simulation) sessions() string {
	reply := "\n"
	for name, held := range s.held {
		if held {
			reply = "0x1: be=a srv=" + name + " ts=00\n" + reply
		}
	}
	return reply
}

// plan reads the simulation and compares it with a file.
func (s *simulation) plan(want *parsedFile, cache *workerCache) plan {
	worker := &runningWorker{backends: map[string]runningServers{"a": s.servers}}
	cache.update(worker)
	return newPlan(want, worker, cache, []string{"a"})
}

// anyLine draws a server of a file; a few addresses only, so that they meet those that run.
func anyLine(t *rapid.T, i int) *serverLine {
	port := 80
	s := &serverLine{
		name: fmt.Sprintf("s_10.0.0.%d_%d", i, port), addr: netip.MustParseAddrPort(fmt.Sprintf("10.0.0.%d:%d", i, port)),
		id:       rapid.IntRange(0, 12).Draw(t, "id"),
		weight:   rapid.SampledFrom([]int{0, 1, 100}).Draw(t, "weight"),
		maxConn:  rapid.SampledFrom([]int{0, 10}).Draw(t, "maxconn"),
		disabled: rapid.Bool().Draw(t, "disabled"), backup: rapid.Bool().Draw(t, "backup"), check: rapid.Bool().Draw(t, "check"),
	}
	if s.backup {
		s.options += "backup "
	}
	if s.check {
		s.options += "check "
	}
	s.options += rapid.SampledFrom([]string{"inter 1s", "inter 2s"}).Draw(t, "options")
	return s
}

// anyModel draws a file with one backend.
func anyModel(t *rapid.T) *parsedFile {
	b := &backend{name: "a"}
	ids := map[int]bool{}
	for i := range 8 {
		if !rapid.Bool().Draw(t, "present") {
			continue
		}
		line := anyLine(t, i+1)
		if ids[line.id] {
			line.id = 0
		}
		ids[line.id] = true
		b.servers = append(b.servers, line)
	}
	return &parsedFile{backends: []*backend{b}}
}

// A plan leads from any state to any file. Only deletions may be left over. Everything else that the plan cannot do is a reason for a
// reload.
func TestPlanReachesTheModel(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		sim := &simulation{servers: runningServers{}, options: map[string]string{}, held: map[string]bool{}}
		cache := newWorkerCache(0)
		for range 3 {
			want := anyModel(t)
			for _, name := range slices.Sorted(maps.Keys(sim.servers)) {
				sim.held[name] = rapid.Bool().Draw(t, "held")
				sim.servers[name].drain = rapid.Bool().Draw(t, "drain by hand")
			}
			p := sim.plan(want, cache)
			var refused []refusedChange
			for pass := 0; pass < maxPasses && p.needsPass(pass, refused); pass++ {
				_, more, err := p.apply(t.Context(), sim, cache)
				if err != nil {
					t.Fatal(err)
				}
				refused = append(refused, more...)
				p = sim.plan(want, cache)
			}
			if len(refused) == 0 && len(p.reload) == 0 {
				checkReached(t, want, sim, p)
				clear(sim.held)
				if _, _, err := sim.plan(want, cache).apply(t.Context(), sim, cache); err != nil || len(sim.servers) != len(want.backends[0].servers) {
					t.Fatalf("%v, removed servers are still there\nsent %q", err, sim.sent)
				}
			}
		}
	})
}

func checkReached(t *rapid.T, want *parsedFile, sim *simulation, again plan) {
	if left := again.required(); len(left) > 0 {
		t.Fatalf("left over: %+v\nsent %q", left, sim.sent)
	}
	wanted := map[string]bool{}
	for _, line := range want.backends[0].servers {
		wanted[line.name] = true
		got := sim.servers[line.name]
		if got == nil || got.weight != line.weight || got.maxConn != line.maxConn || got.maint != line.disabled || got.drain && !line.disabled ||
			got.backup != line.backup || got.hasCheck != line.check || line.check && !got.checkEnabled || sim.options[line.name] != line.options {
			t.Fatalf("wanted %+v, got %+v\nsent %q", line, got, sim.sent)
		}
	}
	for name, got := range sim.servers {
		if !wanted[name] && !got.maint {
			t.Fatalf("%s still gets requests: %+v", name, got)
		}
	}
}

func TestPlanOrder(t *testing.T) {
	worker := &runningWorker{backends: map[string]runningServers{"a": {}}}
	for i, s := range []runningServer{
		{weight: 1}, {weight: 1, maint: true}, {weight: 1}, {weight: 1, maint: true},
	} {
		s.ref = ref{"a", fmt.Sprintf("s_10.0.0.%d_80", i+1)}
		s.addr, s.id = netip.MustParseAddrPort(fmt.Sprintf("10.0.0.%d:80", i+1)), i+1
		worker.backends["a"][s.server] = &s
	}
	want := parseFile([]byte(`backend a
    server s_10.0.0.2_80 10.0.0.2:80
    server s_10.0.0.3_80 10.0.0.3:80 weight 2
    server s_10.0.0.5_80 10.0.0.5:80 id 1 check
`))
	id := freeID(netip.MustParseAddrPort("10.0.0.5:80"), nil) // 1 is taken by the server that goes.
	cache := newWorkerCache(0)
	cache.update(worker)
	got := newPlan(want, worker, cache, nil).commands()
	if expect := []string{
		fmt.Sprintf("add server a/s_10.0.0.5_80 10.0.0.5:80 id %d weight 1 %s check", id, lostDefaults),
		"enable health a/s_10.0.0.5_80",
		"set server a/s_10.0.0.5_80 state ready",
		"set server a/s_10.0.0.5_80 health up",
		"set server a/s_10.0.0.2_80 state ready",
		"set server a/s_10.0.0.3_80 weight 2",
		"set server a/s_10.0.0.1_80 state maint",
		"del server a/s_10.0.0.4_80",
	}; !slices.Equal(got, expect) {
		t.Errorf("got\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(expect, "\n"))
	}
}

// HAProxy takes new authorities only from its file, so that no server is deleted for them.
func TestPlanReloadsForNewAuthorities(t *testing.T) {
	worker, cache := &runningWorker{backends: map[string]runningServers{"a": {}}}, newWorkerCache(0)
	file := []string{"backend a"}
	for i := range 2 {
		addr := netip.MustParseAddrPort(fmt.Sprintf("10.0.0.%d:80", i+1))
		at := ref{"a", fmt.Sprintf("s_10.0.0.%d_80", i+1)}
		worker.backends["a"][at.server] = &runningServer{ref: at, addr: addr, weight: 1, health: "up"}
		cache.options[at] = "ssl ca-file /old.pem"
		file = append(file, "server "+at.server+" "+addr.String()+" ssl ca-file /new.pem")
	}
	if p := newPlan(parseFile([]byte(strings.Join(file, "\n"))), worker, cache, nil); len(p.changes) > 0 || len(p.reload) == 0 {
		t.Errorf("%+v", p)
	}
}

// A backup that serves alone is not deleted to become an ordinary server, or the other way round: that is left to a reload.
func TestPlanKeepsTheOnlyBackup(t *testing.T) {
	servers := runningServers{}
	for _, n := range []string{"1", "2"} {
		s := &runningServer{ref: ref{"a", "s_10.0.0." + n + "_80"}, addr: netip.MustParseAddrPort("10.0.0." + n + ":80"), weight: 1, health: "up", backup: true}
		servers[s.server] = s
	}
	worker := &runningWorker{backends: map[string]runningServers{"a": servers}}
	want := parseFile([]byte("backend a\n    server s_10.0.0.1_80 10.0.0.1:80\n    server s_10.0.0.2_80 10.0.0.2:80 backup\n"))
	if p := newPlan(want, worker, newWorkerCache(0), nil); len(p.changes) != 1 || len(p.reload) != 0 {
		t.Errorf("with another backup: %+v", p)
	}
	servers["s_10.0.0.2_80"].health = "down"
	if p := newPlan(want, worker, newWorkerCache(0), nil); len(p.changes) != 0 || len(p.reload) != 1 {
		t.Errorf("the only one that serves: %+v", p)
	}
}

// However servers change between active, backup, draining and disabled, as with zones, one takes traffic after each command.
func TestPlanNeverEmptiesABackend(t *testing.T) {
	roles := []string{"", "backup", "disabled", "backup disabled", "weight 0", "backup weight 0"}
	var files []string
	for _, other := range roles {
		for _, serving := range roles[:2] {
			const form = "backend a\n server s_10.0.0.1_80 10.0.0.1:80 %s\n server s_10.0.0.2_80 10.0.0.2:80 %s\n"
			files = append(files, fmt.Sprintf(form, serving, other), fmt.Sprintf(form, other, serving))
		}
	}
	for _, from := range files {
		for _, to := range files {
			sim, cache := &simulation{servers: runningServers{}, options: map[string]string{}}, newWorkerCache(0)
			if _, _, err := sim.plan(parseFile([]byte(from)), cache).apply(t.Context(), sim, cache); err != nil {
				t.Fatal(err)
			}
			for _, command := range sim.plan(parseFile([]byte(to)), cache).commands() {
				_, _ = sim.Send(t.Context(), command)
				if !slices.ContainsFunc(slices.Collect(maps.Values(sim.servers)), (*runningServer).takesTraffic) {
					t.Fatalf("no server after %q, from\n%sto\n%s", command, from, to)
				}
			}
		}
	}
}

// No command takes away a server of the operator's, even under a name of lbsync's kind, or one that has requests.
func TestPlanSpares(t *testing.T) {
	running := func(i, sessions int) *runningServer {
		addr := netip.MustParseAddrPort(fmt.Sprintf("10.0.0.%d:80", i))
		return &runningServer{ref: ref{"a", fmt.Sprintf("s_10.0.0.%d_80", i)}, id: i, addr: addr, weight: 1, sessions: sessions}
	}
	busy, static := running(1, 1), running(2, 0)
	s := &simulation{servers: runningServers{busy.server: busy, static.server: static}}
	p := s.plan(&parsedFile{backends: []*backend{{
		name: "a", static: map[string]bool{static.server: true},
		servers: []*serverLine{{name: busy.server, addr: busy.addr, id: 1, weight: 1, backup: true, options: "backup"}},
	}}}, &workerCache{})
	if len(p.commands()) > 0 || len(p.reload) != 1 {
		t.Errorf("commands %q, reloads %q", p.commands(), p.reload)
	}
}
