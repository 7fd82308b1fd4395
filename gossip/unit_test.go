package gossip

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"rollcall/internal/test/testenv"
)

var discard = slog.New(slog.DiscardHandler)

func TestThreeNodesOnLoopback(t *testing.T) {
	var nodes []*Node
	var states []*fake
	var seeds []string
	file := filepath.Join(t.TempDir(), "peers")
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error, 3)
	for i := range 3 {
		s := newFake(uint64(i + 1))
		n, err := New(Config{
			Name: fmt.Sprint("node", i), Cluster: "loop", Listen: "127.0.0.1:0", Seeds: seeds,
			PeersFile: fmt.Sprint(file, i), State: s, Log: discard,
		})
		if err != nil {
			t.Fatal(err)
		}
		seeds = append(seeds, n.Addr())
		nodes, states = append(nodes, n), append(states, s)
		go func() { ended <- n.Run(ctx) }()
	}
	for i, n := range nodes {
		select {
		case <-n.Synced():
		case <-time.After(20 * time.Second):
			t.Fatal(n.Ready())
		}
		states[i].publish(fmt.Sprint("of ", i))
	}
	for end := time.Now().Add(20 * time.Second); states[0].total()+states[1].total()+states[2].total() < 9; {
		if time.Now().After(end) {
			t.Fatal("no convergence")
		}
		time.Sleep(10 * time.Millisecond)
	}
	cancel()
	for range nodes {
		if err := <-ended; err != nil {
			t.Error(err)
		}
	}
	known, err := openPeersFile(file+"0", discard, time.Now())
	if err != nil || len(known.list()) != 2 {
		t.Errorf("kept %v, %v", known.list(), err)
	}
}

// Monitors open the port and close it again. That is no node with another cluster name, which the same port refuses.
func TestPortChecksAreNoStrangers(t *testing.T) {
	n, err := New(Config{Name: "a", Cluster: "loop", Listen: "127.0.0.1:0", State: newFake(1), Log: discard})
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error)
	go func() { ended <- n.Run(ctx) }()
	for _, sent := range []string{"", "reset", "GET / HTTP/1.1\r\n\r\n"} {
		conn, err := net.Dial("tcp", n.Addr())
		if err != nil {
			t.Fatal(err)
		}
		switch sent {
		case "reset": // As HAProxy ends a check.
			err = conn.(*net.TCPConn).SetLinger(0)
		default:
			_, err = conn.Write([]byte(sent))
		}
		if err := errors.Join(err, conn.Close()); err != nil {
			t.Fatal(err)
		}
	}
	for end := time.Now().Add(10 * time.Second); n.Stats().Rejected == 0 && time.Now().Before(end); { // The last one, which comes after the checks.
		time.Sleep(10 * time.Millisecond)
	}
	time.Sleep(100 * time.Millisecond)
	if got := n.Stats().Rejected; got != 1 {
		t.Errorf("%d strangers, want 1", got)
	}
	cancel()
	if err := <-ended; err != nil {
		t.Error(err)
	}
}

func TestSeedNameWithManyAddresses(t *testing.T) {
	testenv.Long(t)
	inBubble(t, func(c *cluster) {
		named := func(cfg *Config) {
			cfg.Resolve = func(_ context.Context, host string) ([]string, error) {
				if host != "registry.internal" {
					return nil, errors.New("no such host")
				}
				var ips []string
				for _, a := range addrs(0, 4) {
					ip, _, _ := net.SplitHostPort(a)
					ips = append(ips, ip)
				}
				return ips, nil
			}
		}
		seeds := []string{"registry.internal:7946", "nowhere.internal:7946"}
		var nodes []*member
		for i := range 4 {
			nodes = append(nodes, c.start(i, seeds, named))
		}
		c.whole(10*time.Second, nodes)
		time.Sleep(5 * time.Minute)
		if got := c.log.count("failed to resolve seed"); got != 4 {
			t.Errorf("%d lines about the name that does not resolve", got)
		}
	})
}

func TestBusyAnswers(t *testing.T) {
	inBubble(t, func(c *cluster) {
		first := c.start(0, nil)
		const records = 12 // Each answer has several parts.
		for range records {
			first.state.publish(string(make([]byte, 60000)))
		}
		for first.server.takeSlot() { // as answers that take long
		}
		var nodes []*member
		for i := 1; i <= 12; i++ {
			nodes = append(nodes, c.start(i, addrs(0, 1)))
		}
		c.until(10*time.Second, "nodes are told to ask elsewhere", func() bool { return first.Stats().BusyGiven > 0 })
		if ready(nodes) {
			t.Error("all are ready without an answer")
		}
		for range maxServed {
			first.server.giveSlot()
		}
		c.until(time.Minute, "all have all", func() bool { return have(nodes, records) && ready(nodes) })
	})
}

func TestPeerIsFoundByThePeersFile(t *testing.T) {
	file := filepath.Join(t.TempDir(), "peers")
	inBubble(t, func(c *cluster) {
		kept := func(cfg *Config) { cfg.PeersFile = file }
		a, b := c.start(0, nil), c.start(1, addrs(0, 1), kept)
		c.whole(5*time.Second, []*member{a, b})
		time.Sleep(DefaultRejoinInterval)
		b.stop()
		<-b.ended
		b = c.start(1, nil, kept)
		c.whole(15*time.Second, []*member{a, b})
	})
}

// A member that died is listed until it is forgotten on purpose, also after a restart of the node that is asked. One that left
// is not.
func TestMissingMembersAreKept(t *testing.T) {
	file := filepath.Join(t.TempDir(), "peers")
	inBubble(t, func(c *cluster) {
		kept := func(cfg *Config) { cfg.PeersFile = file }
		urls := func(url string) func(*Config) { return func(cfg *Config) { cfg.ClientURLs = []string{url} } }
		a := c.start(0, nil, kept)
		b, l := c.start(1, addrs(0, 1), urls("http://b")), c.start(2, addrs(0, 1))
		c.whole(5*time.Second, []*member{a, b, l})
		statuses := func() string {
			var all []string
			for _, m := range a.Members() {
				all = append(all, fmt.Sprint(m.Name, " ", m.Status, m.ClientURLs))
			}
			return strings.Join(all, ", ")
		}
		l.stop()
		<-l.ended
		died := time.Now()
		c.crash(b)
		c.until(time.Minute, "the death is known", func() bool { return a.Stats().Members[Dead] == 1 })
		time.Sleep(time.Hour)
		want := "node000 alive [], node001 dead [http://b]"
		if got := statuses(); got != want {
			t.Errorf("after an hour: %s, want %s", got, want)
		}
		a.stop()
		<-a.ended
		a = c.start(0, nil, kept)
		c.until(time.Minute, "the node knows itself", func() bool { return a.Stats().Members[Alive] == 1 })
		if got := statuses(); got != want {
			t.Errorf("after a restart: %s, want %s", got, want)
		}
		if since := a.Members()[1].Since.Sub(died); since < 0 || since > time.Minute {
			t.Errorf("missing since %v after its death", since)
		}
		if a.Forget("node000") || a.Forget("node002") || !a.Forget("node001") {
			t.Error("the wrong ones can be forgotten")
		}
		a.stop()
		<-a.ended
		a = c.start(0, nil, kept)
		c.until(time.Minute, "the node knows itself", func() bool { return a.Stats().Members[Alive] == 1 })
		if got := statuses(); got != "node000 alive []" {
			t.Errorf("after it was forgotten: %s", got)
		}
	})
}

func TestMembersThatAreGone(t *testing.T) {
	now := time.Unix(1_700_000_000, 0)
	table := newTable("me")
	event := func(name string, host byte, gone, leaving bool) {
		table.update(nodeEvent{name: name, ip: net.IPv4(10, 0, 0, host), port: 1, gone: gone, meta: meta{author: 1, leaving: leaving}}, now)
	}
	names := func() (all []string) {
		table.prune(now)
		for _, m := range table.list() {
			all = append(all, m.Name)
		}
		return all
	}
	want := func(when string, want ...string) {
		t.Helper()
		if got := names(); !slices.Equal(got, want) {
			t.Errorf("%s: %v, want %v", when, got, want)
		}
	}
	event("me", 1, false, false)
	event("moves", 2, true, false)
	event("moves", 3, false, false)
	event("old-name", 4, false, false)
	event("new-name", 4, false, false)
	event("old-name", 4, true, false)
	event("left", 5, true, true)
	event("dead", 6, true, false)
	want("at first", "dead", "left", "me", "moves", "new-name")
	if m := table.list()[3]; m.Addr != "10.0.0.3:1" || m.Status != Alive {
		t.Errorf("the new address does not replace the old one: %+v", m)
	}
	now = now.Add(showLeft + time.Second)
	want("after some minutes", "dead", "me", "moves", "new-name")
	now = now.Add(showDead)
	want("after a week", "me", "moves", "new-name")
	for i := range 200 { // nodes with a new name each time, none of which says goodbye
		event(fmt.Sprint("pod", i), byte(10+i), true, false)
		now = now.Add(time.Minute)
	}
	if got := names(); len(got) != 3+maxGone || !slices.Contains(got, "pod199") {
		t.Errorf("%d members: %v", len(got), got)
	}
}

// The file of an older program has addresses alone, and an older program reads them in ours.
func TestPeersFileOfOtherVersions(t *testing.T) {
	file := filepath.Join(t.TempDir(), "peers")
	if err := os.WriteFile(file, []byte("10.0.0.1:1\nnonsense\n10.0.0.2:1\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	now := time.Unix(1_700_000_000, 0)
	k, err := openPeersFile(file, discard, now)
	if err != nil || !slices.Equal(k.list(), []string{"10.0.0.1:1", "10.0.0.2:1"}) || len(k.members) != 0 {
		t.Fatalf("%v, %v, %v", k.list(), k.members, err)
	}
	k.save([]Member{{Name: "me", Self: true}, {Name: "b", Addr: "10.0.0.2:1", ClientURLs: []string{"http://b"}}, {Name: "l", Status: Left}})
	content, err := os.ReadFile(file)
	want := "10.0.0.1:1\n10.0.0.2:1\n" + `{"name":"b","addr":"10.0.0.2:1","clientURLs":["http://b"]}` + "\n"
	if err != nil || string(content) != want {
		t.Errorf("the file has %s, %v", content, err)
	}
}

func TestLimiter(t *testing.T) {
	l, now := newLogLimiter(2), time.Unix(1000, 0)
	passed := 0
	for range 10 {
		if _, ok := l.pass("a", now); ok {
			passed++
		}
	}
	if suppressed, ok := l.pass("a", now.Add(time.Minute)); passed != 2 || !ok || suppressed != 8 {
		t.Errorf("%d passed, then %d were held back", passed, suppressed)
	}
	for i := range 10 * maxKinds {
		l.pass(strconv.Itoa(i), now.Add(time.Minute))
	}
	if len(l.kinds) > maxKinds+1 {
		t.Errorf("%d kinds are kept", len(l.kinds))
	}
}

func TestMemberlistLines(t *testing.T) {
	i, log := newIncoming("me"), &records{}
	l := newLogWriter(slog.New(log), i)
	for _, line := range []string{
		"[DEBUG] memberlist: Stream connection from=10.0.0.1:1234",
		"[ERR] memberlist: Push/Pull with a failed: timeout",
		"[ERR] memberlist: Decrypt packet failed: x from=10.0.0.1:1234",
		"[ERR] memberlist: failed to receive: no installed keys could decrypt the message from=10.0.0.1:999",
		"[WARN] memberlist: handler queue full, dropping message (8) from=10.0.0.1:1",
		"[INFO] memberlist: Suspect node a has failed, no acks received",
		"[WARN] memberlist: Was able to connect to node b over TCP but UDP probes failed, network may be misconfigured",
	} {
		l.logger().Println(line)
	}
	if got := log.count("WARN"); got != 4 {
		t.Errorf("%d warnings: %q", got, log.lines)
	}
	if l.rejected.Load() != 2 || l.dropped.Load() != 1 || i.take().suspects["node a"] != Suspect {
		t.Errorf("%d rejected, %d dropped", l.rejected.Load(), l.dropped.Load())
	}
	if l.unanswered.Load() != 1 || l.fallbacks.Load() != 1 {
		t.Errorf("%d probes unanswered, %d answered by TCP alone", l.unanswered.Load(), l.fallbacks.Load())
	}
}

func TestInboxIsBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, begin := newInbox(), time.Now()
		put := 0
		for b.put(frame{kind: framePush, author: 1, body: make([]byte, chunkSize)}, nil) {
			put++
		}
		if took := time.Since(begin); took != inboxWait || put > inboxBytes/chunkSize {
			t.Errorf("%d put, the next gave up after %v", put, took)
		}
		go func() {
			time.Sleep(time.Second)
			b.next()
		}()
		if !b.put(frame{kind: framePush, author: 1, body: make([]byte, chunkSize)}, nil) {
			t.Error("no room after one was taken")
		}
	})
}

func TestServeRate(t *testing.T) {
	s := newServer(nil)
	now := time.Unix(1000, 0)
	waits := []time.Duration{
		s.reserve(now, chunkSize), s.reserve(now, serveRate/2), s.reserve(now, serveRate), s.reserve(now.Add(2*time.Second), 1),
	}
	if want := []time.Duration{0, time.Second / 2, 3 * time.Second / 2, 0}; !slices.Equal(waits, want) {
		t.Errorf("waits %v", waits)
	}
}

func TestReadiness(t *testing.T) {
	began := time.Unix(1000, 0)
	for name, c := range map[string]struct {
		after time.Duration
		state syncState
		ready bool
	}{
		"a ready peer answered":   {0, syncState{synced: true, peers: 1, missing: 1}, true},
		"no peer yet":             {9 * time.Second, syncState{}, false},
		"no peer":                 {10 * time.Second, syncState{}, true},
		"one has not answered":    {time.Hour, syncState{peers: 2, missing: 1}, false},
		"all have, a moment ago":  {time.Second, syncState{peers: 2}, false},
		"all have, some time ago": {2 * time.Second, syncState{peers: 2}, true},
		"needs a peer, has none":  {time.Hour, syncState{needsPeer: true}, false},
		"needs one that is ready": {time.Hour, syncState{needsPeer: true, peers: 2}, false},
		"needs one, has it":       {0, syncState{needsPeer: true, synced: true, peers: 2}, true},
	} {
		r := newReadiness()
		r.start(began)
		r.setPeers(began, c.state.peers, c.state.peers)
		c.state.alone, c.state.joinWait = 10*time.Second, 2*time.Second
		if _, err := r.evaluate(began.Add(c.after), c.state); (err == nil) != c.ready {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// A disk that hangs gets one write of the peers at a time, and the latest when it answers.
func TestPeersOnAHangingDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		known, err := openPeersFile("", discard, time.Now())
		if err != nil {
			t.Fatal(err)
		}
		answers := make(chan error)
		var written []string
		known.file = "peers"
		known.replace = func(_ string, content []byte) error {
			written = append(written, string(content))
			return <-answers
		}
		began := time.Now()
		for i := range 3 {
			known.note([]string{fmt.Sprint("10.0.0.", i, ":1")}, time.Now())
			known.save(nil)
		}
		synctest.Wait()
		if took := time.Since(began); took != 3*saveTimeout || len(written) != 1 {
			t.Errorf("%v, %d writes", took, len(written))
		}
		go func() { answers <- nil; answers <- nil }()
		known.save(nil)
		synctest.Wait()
		if want := "10.0.0.0:1\n10.0.0.1:1\n10.0.0.2:1\n"; len(written) != 2 || written[1] != want {
			t.Errorf("written: %q", written)
		}
	})
}
