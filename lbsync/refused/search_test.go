package refused

import (
	"errors"
	"log/slog"
	"net/netip"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"

	"rollcall/internal/model/pool"
	"rollcall/lbsync/config"
	"rollcall/lbsync/configfile"
)

const (
	goodWeight = 1
	badWeight  = 13
)

// newServers returns servers with these weights at addresses of their own.
func newServers(weights ...int) []pool.Server {
	var out []pool.Server
	for i, w := range weights {
		ip := netip.AddrFrom4([4]byte{10, 0, byte(i >> 8), byte(i)})
		out = append(out, pool.Server{Addr: netip.AddrPortFrom(ip, 80), State: pool.Up, Weight: w})
	}
	return out
}

// searchFor searches for servers with badWeight, as if a balancer refused those.
func searchFor(t *testing.T, good, want []pool.Pool) search {
	t.Helper()
	refusal := exec.CommandContext(t.Context(), "false").Run()
	if !config.Refused(refusal) {
		t.Fatal("the exit code 1 is no refusal")
	}
	s := search{want: want, accepts: func(pools []pool.Pool) error {
		for _, p := range pools {
			if slices.ContainsFunc(p.Servers, func(s pool.Server) bool { return s.Weight == badWeight }) {
				return refusal
			}
		}
		return nil
	}}
	s.run(good)
	return s
}

func TestSearchFindsOneAmongThousands(t *testing.T) {
	const size = 10_000
	for _, at := range []int{0, 1, size / 3, size - 1} {
		weights := slices.Repeat([]int{goodWeight}, size)
		weights[at] = badWeight
		want := []pool.Pool{{Name: "a", Servers: newServers(1, 1, 1)}, {Name: "b", Servers: newServers(weights...)}}
		s := searchFor(t, nil, want)
		r, found := s.refused[place{1, want[1].Servers[at].Addr}]
		if s.err != nil || len(s.refused) != 1 || !found || r.former != nil || r.alone != (at == 0) {
			t.Errorf("server %d: found %v after %d checks: %v", at, s.refused, s.checks, s.err)
		}
		if len(s.pools[0].Servers) != 3 || len(s.pools[1].Servers) != size-1 {
			t.Errorf("server %d: others are left out", at)
		}
	}
}

// Later rounds find what the first one has no checks for.
func TestSearchIsBounded(t *testing.T) {
	want := []pool.Pool{{Name: "a", Servers: newServers(slices.Repeat([]int{badWeight, goodWeight}, 50)...)}}
	found := 0
	for range 20 {
		s := searchFor(t, nil, want)
		if found += len(s.refused); s.err == nil {
			break
		}
		if !errors.Is(s.err, errManyRefused) || len(s.refused) == 0 {
			t.Fatalf("found %d: %v", len(s.refused), s.err)
		}
		want[0].Servers = slices.DeleteFunc(want[0].Servers, func(server pool.Server) bool {
			_, is := s.refused[place{0, server.Addr}]
			return is
		})
	}
	if found != 50 {
		t.Errorf("found %d of 50", found)
	}
}

func TestSearchKeepsFormerValues(t *testing.T) {
	good := []pool.Pool{{Name: "a", Servers: newServers(goodWeight, goodWeight, goodWeight)}}
	s := searchFor(t, good, []pool.Pool{{Name: "a", Servers: newServers(badWeight, 2)}})
	if want := newServers(goodWeight, 2); !slices.Equal(s.pools[0].Servers, want) {
		t.Errorf("got %+v", s.pools[0].Servers)
	}
	if r := s.refused[place{0, good[0].Servers[0].Addr}]; r.former == nil || *r.former != good[0].Servers[0] {
		t.Errorf("refused is %+v", s.refused)
	}
}

// A check that cannot run tells nothing of the entries.
func TestSearchWithoutAnswers(t *testing.T) {
	broken := errors.New("killed")
	s := search{want: []pool.Pool{{Servers: newServers(1, 1)}}, accepts: func([]pool.Pool) error { return broken }}
	if s.run(nil); !errors.Is(s.err, broken) || len(s.refused) > 0 || s.checks != 1 {
		t.Errorf("got %+v", s)
	}
}

// A file without any host of a service does not replace one that has some of them.
func TestServiceIsNotEmptied(t *testing.T) {
	wanted := []pool.Pool{{Name: "a", Servers: newServers(badWeight)}}
	empty := []pool.Pool{{Name: "a"}}
	for text, want := range map[string]bool{"server 10.0.0.0:80\n": true, "server 10.0.0.9:80\n": false, "": false} {
		file := configfile.Open(configfile.Options{Path: filepath.Join(t.TempDir(), "balancer.cfg"), Log: slog.New(slog.DiscardHandler)})
		c, err := file.Stage([]byte(text))
		if err = errors.Join(err, file.Put(&c)); err != nil {
			t.Fatal(err)
		}
		file.Accept()
		if got := New(Options{File: file}).wouldEmpty(empty, wanted); got != want {
			t.Errorf("after %q: %v", text, got)
		}
	}
}

// A check that fails for a foreign reason blames nobody, whatever its rhythm is.
func TestSearchWithUnsteadyCheck(t *testing.T) {
	refusal := exec.CommandContext(t.Context(), "false").Run()
	for _, rhythm := range []string{"-+", "+-", "--+", "-++", "+--+", "---+"} {
		for size := range 9 {
			run := 0
			s := search{want: []pool.Pool{{Servers: newServers(slices.Repeat([]int{goodWeight}, size)...)}}, accepts: func([]pool.Pool) error {
				run++
				if rhythm[run%len(rhythm)] == '-' {
					return refusal
				}
				return nil
			}}
			if s.run(nil); len(s.refused) > 0 {
				t.Errorf("%s: %d of %d good servers are refused", rhythm, len(s.refused), size)
			}
		}
	}
}
