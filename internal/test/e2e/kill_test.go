package e2e

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/url"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"rollcall/internal/server/node/nodetest"
	"rollcall/internal/test/promises"
	"rollcall/lbsync/lbtest/ports"
	"rollcall/registry/client"
)

var killRounds = flag.Int("kill.rounds", 6, "how often TestKills kills in each cluster, at least")

// acksPerKill is the least load, in acknowledged writes. A busy machine needs longer for it.
const acksPerKill = 20

// A node that is killed at any moment under load comes back with all that it has acknowledged. So does a node of three while the others
// continue, and so do all three. No host that sends heartbeats is missed meanwhile, and no watch misses a change.
func TestKills(t *testing.T) {
	runsHeavy(t)
	eachClusterSize(t, func(s *soak) {
		s.besideClients(2*len(s.nodes), func() {
			for i := 0; i < *killRounds || time.Since(s.began) < soakTTL+time.Second; i++ { // A lost renewal shows only after the TTL.
				if i%3 == 2 {
					s.round(s.nodes...)
				} else {
					s.round(s.nodes[s.rand.IntN(len(s.nodes))])
				}
			}
		})
	})
}

// mortals are some nodes with data directories that are written to and killed.
type mortals struct {
	t     *testing.T
	check *promises.Checker
	rand  *rand.Rand
	nodes []*mortal
	spell [2]time.Duration // how long they are written to before a kill, at least and at most
	kills int
}

// mortal is a node through all its lives.
type mortal struct {
	name    string
	args    []string
	process *nodetest.Process
	base    atomic.Pointer[string] // URL of the process
	scribes []*scribe
}

func newMortals(t *testing.T, size int) *mortals {
	t.Helper()
	seed := runSeed(t)
	f := &mortals{t: t, check: newChecker(t), rand: rand.New(rand.NewPCG(seed, 0)), spell: [2]time.Duration{20 * time.Millisecond, 400 * time.Millisecond}}
	var addrs []string
	for range size {
		addr, err := ports.FreeAddr(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		addrs = append(addrs, addr)
	}
	for i, addr := range addrs {
		name := fmt.Sprint("n", i)
		m := &mortal{name: name, args: []string{nodetest.AnyPort, "--name", name, "--data-dir", filepath.Join(t.TempDir(), name)}}
		if size > 1 {
			m.args = append(m.args, "--gossip-listen", addr, "--join", strings.Join(addrs, ","))
		}
		for j := range 8 {
			m.scribes = append(m.scribes, &scribe{
				name: fmt.Sprintf("%s-%d", name, j), node: name, check: f.check, rand: rand.New(rand.NewPCG(f.rand.Uint64(), 0)),
				http: &http.Client{Timeout: 10 * time.Second, Transport: &http.Transport{MaxIdleConns: 1}},
			})
		}
		f.nodes = append(f.nodes, m)
	}
	f.start(f.nodes...)
	nodetest.SetOK(t, f.nodes[0].process.Base+"/v2/keys/kill", "dir=true") // On a busy machine, the first kill may come before the first write.
	return f
}

// newChecker returns a checker whose first ten complaints fail the test. A change may take a second to get from one node to the others.
func newChecker(t *testing.T) *promises.Checker {
	t.Helper()
	var complaints atomic.Int32
	return promises.New(time.Second, func(complaint string) {
		if complaints.Add(1) <= 10 {
			t.Errorf("%s %s", time.Now().Format("15:04:05.000"), complaint)
		}
	})
}

// start starts nodes and waits until they serve.
func (f *mortals) start(nodes ...*mortal) {
	f.t.Helper()
	for _, m := range nodes {
		m.process = nodetest.StartProgram(f.t, raceProgram(f.t), nil, m.args...)
		m.base.Store(&m.process.Base)
	}
	for _, m := range nodes {
		m.process.WaitReady(f.t)
	}
}

// round has all nodes written to, kills some of them meanwhile, starts them again and looks
// at what is there.
func (f *mortals) round(victims ...*mortal) {
	f.t.Helper()
	ctx, stop := context.WithCancel(f.t.Context())
	defer stop()
	var writing sync.WaitGroup
	for _, m := range f.nodes {
		for _, s := range m.scribes {
			writing.Go(func() { s.write(ctx, m.process.Base) })
		}
	}
	time.Sleep(f.spell[0] + time.Duration(f.rand.Int64N(int64(f.spell[1]-f.spell[0])))) // any moment
	pollSlowly(f.t, time.Minute, "enough writes for a kill", func() bool { return f.acks() >= acksPerKill*(f.kills+len(victims)) })
	for _, m := range victims {
		_ = m.process.Signal(syscall.SIGKILL) // its state is looked at below
	}
	killed := time.Now()
	for _, m := range victims {
		m.process.Wait()
		f.check.Ended(m.name, killed, true)
		f.kills++
	}
	f.start(victims...)
	stop()
	writing.Wait()
	f.verify()
}

// verify compares what the nodes hold with what they have acknowledged.
func (f *mortals) verify() {
	f.t.Helper()
	nodetest.Eventually(f.t, "", func() string {
		first := f.listing(f.nodes[0])
		for _, m := range f.nodes[1:] {
			if different := promises.Compare(first, f.listing(m)); different != "" {
				return different
			}
		}
		return ""
	})
	for _, m := range f.nodes {
		own := f.listing(m)
		if wrong := f.check.Difference(own); wrong != "" {
			f.t.Errorf("after %d kills: %s", f.kills, wrong)
		}
		f.check.Take(own)
		for _, s := range m.scribes {
			if s.err != nil {
				f.t.Errorf("%s: %v", s.name, s.err)
			}
		}
	}
}

// listing returns all that a node holds of what is written here.
func (f *mortals) listing(m *mortal) promises.Listing {
	f.t.Helper()
	began := time.Now()
	resp, err := nodetest.NewClient(f.t, m.process.Base).Get(f.t.Context(), "/kill", client.GetOptions{Recursive: true})
	if err != nil {
		f.t.Fatal(err)
	}
	l := promises.NewListing(m.name, resp, began, time.Now())
	f.check.Listing(l)
	return l
}

func (f *mortals) acks() (n int) {
	for _, m := range f.nodes {
		for _, s := range m.scribes {
			n += int(s.acks.Load())
		}
	}
	return n
}

// scribe writes keys of its own, one after the other.
type scribe struct {
	name  string
	node  string
	check *promises.Checker
	rand  *rand.Rand
	hosts []string      // that are registered
	pause time.Duration // between two writes
	n     int           // counts its values
	acks  atomic.Int64  // writes that were acknowledged
	err   error         // an answer that should not be
	http  *http.Client
}

// write goes on until the context ends or the node does not answer.
func (s *scribe) write(ctx context.Context, base string) {
	defer s.http.CloseIdleConnections()
	for ctx.Err() == nil && s.step(base+"/v2/keys") {
		if s.pause > 0 {
			time.Sleep(s.pause)
		}
	}
}

// maxLeased is how many hosts a scribe registers, beside its five keys.
const maxLeased = 30

// step makes one write. It reports false if that has not been answered.
func (s *scribe) step(keys string) bool {
	key := fmt.Sprintf("/kill/%s/%d", s.name, s.rand.IntN(5))
	s.n++
	switch n := s.rand.IntN(10); {
	case n == 0:
		return s.do(http.MethodDelete, keys, key, "", "")
	case n < 4 && len(s.hosts) < maxLeased:
		host := fmt.Sprintf("/kill/%s/host%d", s.name, s.n)
		s.hosts = append(s.hosts, host)
		return s.do(http.MethodPut, keys, host, fmt.Sprint("v", s.n), "86400")
	case n < 6 && len(s.hosts) > 0:
		i := s.rand.IntN(len(s.hosts))
		host := s.hosts[i]
		s.hosts = slices.Delete(s.hosts, i, i+1)
		return s.do(http.MethodDelete, keys, host, "", "")
	default:
		return s.do(http.MethodPut, keys, key, fmt.Sprint("v", s.n), "")
	}
}

// do sends a write and notes what is known after it.
func (s *scribe) do(method, keys, key, value, ttl string) bool {
	s.check.Writing(s.node, key, value, ttl != "")
	req, err := http.NewRequest(method, keys+key, strings.NewReader(url.Values{"value": {value}, "ttl": {ttl}}.Encode()))
	if err != nil {
		s.err = err
		return false
	}
	req.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	resp, err := s.http.Do(req)
	if err != nil {
		return false
	}
	defer resp.Body.Close()
	var reply struct {
		client.Response
		ErrorCode int
	}
	if err := json.NewDecoder(resp.Body).Decode(&reply); err != nil {
		return false
	}
	switch {
	case reply.ErrorCode == 0:
		s.check.Written(key, reply.Node.ModifiedIndex)
		s.acks.Add(1)
	case reply.ErrorCode == 100 && method == http.MethodDelete:
		s.check.NotFound(key)
	default:
		s.err = fmt.Errorf("%s %s: %+v", method, key, reply)
	}
	return true
}
