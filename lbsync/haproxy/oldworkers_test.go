package haproxy

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"rollcall/internal/model/route"
	"rollcall/lbsync/internal/haproxyapi"
	"rollcall/lbsync/internal/haproxyroutes"
)

// newestPID serves. No real process has such an id.
const newestPID = 1 << 23

// A crowdedMaster has old workers with two servers each: web/a with a client, and web/b.
type crowdedMaster struct {
	sync.Mutex
	old     int
	edits   []string // of their replies
	hung    int      // so many of them hang until the test ends
	refuses int      // so many of the next commands to them fail
	started time.Time
	end     <-chan struct{}
	stuck   int // commands to hung workers
	dumps   int
}

var crowdedReplies = cannedWorker{
	haproxyapi.CmdInfo: "Name: HAProxy\nCurrConns: 1\nStopping: 1\n\n", cmdSessions: chatStream, "show map m": "\n",
	haproxyapi.CmdStat: "# " + strings.Join(statColumns, ",") + "\nweb,a,1,0,UP,0,2\nweb,b,0,0,UP,0,2\n\n",
	haproxyapi.CmdState: "1\n# " + strings.Join(stateColumns,
		" ") + "\nweb 1 a 10.0.0.1 0 1 1 0 0 80 0 3\nweb 2 b 10.0.0.2 0 1 1 0 0 80 0 3\n\n",
	cmdBackends: "# pxname,cookie,stot,qcur,wredis,scur\nweb,SRV,9,0,0,1\n\n",
}

func (m *crowdedMaster) Send(_ context.Context, command string, _ ...string) (string, error) {
	reply, hangs := m.reply(command)
	switch {
	case m.takeRefusal(command):
		return "", haproxyapi.ErrNotRunning
	case hangs:
		<-m.end
		return "", haproxyapi.ErrNotRunning
	case strings.HasSuffix(command, haproxyapi.CmdStat):
		select {
		case <-time.After(50 * time.Millisecond): // as with 2,000 servers
		case <-m.end:
		}
	}
	return reply, nil
}

func (m *crowdedMaster) reply(command string) (reply string, hangs bool) {
	m.Lock()
	defer m.Unlock()
	var pid int
	if _, err := fmt.Sscanf(command, "@!%d", &pid); err != nil {
		rows := []string{"#<PID> <type> <uptime>\n1 master -\n# workers"}
		for i := range m.old + 1 {
			rows = append(rows, fmt.Sprintf("%d worker 0d00h00m%ds", newestPID+i, time.Since(m.started)/time.Second))
		}
		return strings.Join(rows, "\n") + "\n\n", false
	}
	if hangs = pid <= newestPID+m.hung; hangs {
		m.stuck++
	}
	if _, command, _ = strings.Cut(command, " "); command == haproxyapi.CmdStat {
		m.dumps++
	}
	return strings.NewReplacer(m.edits...).Replace(crowdedReplies[command]), hangs
}

func (m *crowdedMaster) takeRefusal(command string) bool {
	m.Lock()
	defer m.Unlock()
	if m.refuses == 0 || !strings.HasPrefix(command, "@!") {
		return false
	}
	m.refuses--
	return true
}

func (m *crowdedMaster) with(f func()) {
	m.Lock()
	defer m.Unlock()
	f()
}

// crowdedRounds returns a function that polls for 10 seconds. That returns the hosts that cannot be stopped in the end, and how long the
// rounds of the driver and of the route map have taken.
func crowdedRounds(t *testing.T, m *crowdedMaster) func() (held string, took time.Duration) {
	t.Helper()
	m.started, m.end = time.Now(), t.Context().Done()
	workers := &oldWorkers{master: m, watch: newOldWatch(m, func() time.Duration { return 25 * time.Second })}
	routes := &routeMap{path: "m", pid: newestPID, master: m, old: workers.watch, workers: map[int]*workerMap{}}
	routes.config = haproxyroutes.NewConfig(nil, "m")
	return func() (_ string, took time.Duration) {
		var held []string
		for range 20 {
			time.Sleep(500 * time.Millisecond)
			began := time.Now()
			old, incomplete := workers.list(t.Context(), newestPID)
			held = nil
			for _, s := range listServers(&parsedFile{}, &runningWorker{}, old, nil, nil) {
				held = append(held, s.Addr.Addr().String())
			}
			if incomplete != "" {
				held = []string{"all"}
			}
			if routes.syncOld(t.Context(), route.Table{})("a.test") {
				held = append(held, "routes")
			}
			took += time.Since(began)
		}
		return strings.Join(held, " "), took
	}
}

func TestManyOldWorkers(t *testing.T) {
	const one, both = "10.0.0.1", "10.0.0.1 10.0.0.2"
	idle := []string{"Conns: 1", "Conns: 2"}
	drained := slices.Concat(idle, []string{"10.0.0.2 0 1", "10.0.0.2 0 0"})
	for name, tt := range map[string]struct {
		edits []string
		want  string
	}{
		"streams":                  {nil, one},
		"idle clients":             {idle, both},
		"a drained host":           {slices.Concat(drained, []string{"SRV", ""}), one},
		"a drained host, a cookie": {drained, both},
	} {
		synctest.Test(t, func(t *testing.T) {
			m := &crowdedMaster{old: 25, edits: tt.edits}
			rounds := crowdedRounds(t, m)
			if held, took := rounds(); held != tt.want || took > oldTimeout+oldRoutesTimeout {
				t.Errorf("%s: %q held, rounds took %v", name, held, took)
			}
			m.with(func() { m.hung = m.old })
			if held, took := rounds(); held != tt.want || took > 0 {
				t.Errorf("%s, all hang: %q held, rounds took %v", name, held, took)
			}
			m.with(func() {
				if m.stuck > maxOldCommands || m.dumps > 2*m.old {
					t.Errorf("%s: %d of the master's connections are blocked; %d dumps", name, m.stuck, m.dumps)
				}
			})
		})
	}
}

// Without an answer that is still valid, a hung worker may use any host. It delays only one round, and blocks one connection.
func TestOldWorkerThatHangs(t *testing.T) {
	for name, tt := range map[string]struct {
		master   *crowdedMaster
		restarts bool
		want     string
	}{
		"from the start":            {&crowdedMaster{old: 3, hung: 1}, false, "all routes"},
		"while it takes clients":    {&crowdedMaster{old: 1, edits: []string{"Stopping: 1", "Stopping: 0"}}, false, "all"},
		"with another's process id": {&crowdedMaster{old: 1}, true, "all routes"},
	} {
		synctest.Test(t, func(t *testing.T) {
			m := tt.master
			rounds := crowdedRounds(t, m)
			rounds()
			synctest.Wait()
			m.with(func() {
				if m.hung = 1; tt.restarts {
					m.started = time.Now()
				}
			})
			held, took := rounds()
			m.with(func() {
				if held != tt.want || took > oldHangTime || m.stuck != 1 {
					t.Errorf("%s: %q held, rounds took %v, %d connections are blocked", name, held, took, m.stuck)
				}
			})
		})
	}
}

// The master refuses commands while it reloads. A request may have begun at a host since the previous read.
func TestFailedReadOfOldWorkerProvesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := &crowdedMaster{old: 1, started: time.Now(), end: t.Context().Done()}
		workers := &oldWorkers{master: m, watch: newOldWatch(m, func() time.Duration { return 0 })}
		mayHaveSent := func(rounds int, leftAt time.Time) bool {
			var old []oldWorker
			for range rounds {
				time.Sleep(time.Second)
				old, _ = workers.list(t.Context(), newestPID)
			}
			return old[0].mayHaveSent(leftAt)
		}
		if mayHaveSent(5, time.Now()) {
			t.Error("a worker with only streams holds the host")
		}
		synctest.Wait()
		m.with(func() { m.refuses = 100 })
		leftAt := time.Now().Add(time.Millisecond)
		if !mayHaveSent(3, leftAt) {
			t.Error("a failed read frees the host")
		}
		if mayHaveSent(5, leftAt) {
			t.Error("a worker that never answers holds the host for good")
		}
	})
}

// A host is free when the last tunnel to it ends, although the worker stays.
func TestTunnelOfOldWorkerEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		other := strings.Replace(chatStream, "53082", "53083", 1)
		m := &crowdedMaster{old: 2}
		m.edits = []string{"Conns: 1", "Conns: 2", "b,0", "b,1", "9,0,0,1", "9,0,0,2", chatStream, chatStream + other}
		rounds := crowdedRounds(t, m)
		before, _ := rounds()
		m.with(func() { m.edits = nil })
		if after, _ := rounds(); before != "10.0.0.1 10.0.0.2" || after != "10.0.0.1" {
			t.Errorf("held %q, then %q", before, after)
		}
	})
}

// Among many streams, one has always just ended. That holds no other host beyond the keep-alive time.
func TestIdleClientsCountForTheKeepAliveTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		rounds := crowdedRounds(t, &crowdedMaster{old: 1, edits: []string{"Conns: 1", "Conns: 2"}})
		for i, want := range []string{"10.0.0.1 10.0.0.2", "10.0.0.1 10.0.0.2", "10.0.0.1"} {
			if held, _ := rounds(); held != want {
				t.Errorf("after %d0 s: %q held, want %q", i+1, held, want)
			}
		}
	})
}
