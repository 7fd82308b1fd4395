package haproxy

import (
	"context"
	"fmt"
	"maps"
	"net/netip"
	"path/filepath"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"rollcall/internal/model/pool"
	"rollcall/internal/test/testenv"
	"rollcall/lbsync"
	"rollcall/lbsync/config"
	"rollcall/lbsync/internal/haproxyapi"
)

// A simulatedWorker is a HAProxy with a [simulation] for each backend. It also answers as its master.
type simulatedWorker struct {
	pid        int
	generation string
	names      []string // a backend's id is its index plus 1
	backends   map[string]*simulation
	changes    []string // the commands that read nothing
}

// start runs a file in a new process.
func (w *simulatedWorker) start(file []byte) {
	parsed := parseFile(file)
	w.pid, w.generation, w.names, w.backends = w.pid+1, parsed.generation, nil, map[string]*simulation{}
	for _, b := range parsed.backends {
		one := &simulation{servers: runningServers{}, options: map[string]string{}}
		for _, s := range b.servers {
			one.servers[s.name] = &runningServer{
				ref: ref{"a", s.name}, id: s.id, addr: s.addr, weight: s.weight, maint: s.disabled, backup: s.backup, hasCheck: true, checkEnabled: true,
			}
		}
		w.names, w.backends[b.name] = append(w.names, b.name), one
	}
}

func (w *simulatedWorker) Send(ctx context.Context, text string, _ ...string) (string, error) {
	words := append(strings.Fields(text), "", "")
	switch {
	case text == haproxyapi.CmdInfo:
		return fmt.Sprintf("Name: HAProxy\nPid: %d\n\n", w.pid), nil
	case text == haproxyapi.CmdGeneration:
		return haproxyapi.GenerationVariable + ": type=str value=<" + w.generation + ">\n\n", nil
	case text == haproxyapi.CmdProcesses:
		return fmt.Sprintf("#<PID> <type> <reloads>\n1 master 0\n# workers\n%d worker 0\n\n", w.pid), nil
	case text == cmdSessions, text[0] == '@':
		return "\n", nil
	case strings.HasPrefix(text, haproxyapi.CmdStat):
		return "# pxname,svname,scur,slim,status,bck,type,cookie\n" + w.rows(words[2], statRows) + "\n", nil
	case strings.HasPrefix(text, haproxyapi.CmdState):
		header := "1\n# be_id srv_op_state srv_check_health " + strings.Join(stateColumns, " ") + "\n"
		return header + w.rows(words[3], stateRows) + "\n", nil
	}
	w.changes = append(w.changes, text)
	if strings.Contains(text, copySuffix) {
		return "No copies.\n", nil // Their checks take real time.
	}
	name, _, _ := strings.Cut(words[2]+words[3], "/")
	name = strings.TrimPrefix(name, "server")
	return w.backends[name].Send(ctx, strings.Replace(text, " "+name+"/", " a/", 1))
}

// rows returns those of the backend with a name or an id, or of all.
func (w *simulatedWorker) rows(proxy string, of func(id int, name string, servers runningServers) string) string {
	var rows strings.Builder
	for i, name := range w.names {
		if slices.Contains([]string{"", "-1", name, strconv.Itoa(i + 1)}, proxy) {
			rows.WriteString(of(i+1, name, w.backends[name].servers))
		}
	}
	return rows.String()
}

var flagValue = map[bool]int{true: 1}

func statRows(_ int, name string, servers runningServers) string {
	var rows strings.Builder
	for _, s := range servers {
		fmt.Fprintf(&rows, "%s,%s,%d,,UP,%d,2,\n", name, s.server, s.sessions, flagValue[s.backup])
	}
	return rows.String() + name + ",BACKEND,0,,UP,0,1," + name[:len(name)%2] + "\n" // Some have a cookie.
}

func stateRows(id int, name string, servers runningServers) string {
	var rows strings.Builder
	for _, s := range servers {
		fmt.Fprintf(&rows, "%d %d 3 %s %d %s %s %d %d 1 %d 0 %d %d\n", id, opRunning, name, s.id, s.server, s.addr.Addr(), flagValue[s.maint]*adminMaint,
			s.weight, checkThere|flagValue[s.checkEnabled]*checkEnabled, s.addr.Port(), statusL4OK)
	}
	return rows.String()
}

// A twin is a driver with a simulated HAProxy. One that is limited gets to know which services have changed.
type twin struct {
	limited bool
	driver  *Driver
	worker  *simulatedWorker
	file    []byte
	result  lbsync.SyncResult
}

type fataler interface{ Fatal(...any) }

func newTwin(t fataler, dir string, limited bool, pools []pool.Pool) *twin {
	conf := Settings{Config: filepath.Join(dir, "haproxy.cfg"), Bind: ":80", RuntimeSocket: filepath.Join(dir, "rt.sock")}
	for _, p := range pools {
		conf.Services = append(conf.Services, p.Name)
	}
	// NewTarget and the first Sync would spend most of the test's time on the process table.
	w := &twin{limited: limited, driver: &Driver{conf: conf, cache: newWorkerCache(time.Hour)}, worker: &simulatedWorker{pid: 1 << 23}}
	if err := w.driver.open(); err != nil {
		t.Fatal(err)
	}
	w.driver.runtime = runtimeOf(w.worker)
	w.driver.master = w.worker
	w.driver.old.master = w.worker
	w.render(t, pools)
	w.driver.bare = parseFile(w.file)
	w.worker.start(w.file)
	w.driver.cache.load(&runningWorker{pid: w.worker.pid, generation: w.worker.generation}, w.driver.bare, loading{own: conf.Config})
	w.driver.sighting.pid = w.worker.pid
	w.sync(t, pools)
	return w
}

func (w *twin) render(t fataler, pools []pool.Pool) {
	render := w.driver.renderer.renderAll
	if w.limited {
		render = w.driver.Render
	}
	var err error
	if w.file, err = render(pools); err != nil {
		t.Fatal(err)
	}
}

func (w *twin) sync(t fataler, pools []pool.Pool, changed ...string) {
	w.render(t, pools)
	if w.worker.changes = nil; w.limited {
		w.driver.limitSync(changed)
	}
	var err error
	if w.result, err = w.driver.Sync(context.Background(), w.file); err != nil {
		t.Fatal(err)
	}
}

func hostAt(n int) pool.Server {
	return pool.Server{Addr: netip.AddrPortFrom(netip.AddrFrom4([4]byte{127, 1, byte(n >> 8), byte(n)}), 1), Weight: 1, State: pool.Up}
}

// withChange returns a pool in which a host has come, gone or changed. There are few addresses, so that pools share them.
func withChange(t *rapid.T, p pool.Pool) pool.Pool {
	s := hostAt(rapid.IntRange(1, 8).Draw(t, "host"))
	p.Servers = slices.DeleteFunc(slices.Clone(p.Servers), func(other pool.Server) bool { return other.Addr == s.Addr })
	if rapid.IntRange(0, 2).Draw(t, "stays") > 0 {
		s.State = rapid.SampledFrom([]pool.State{pool.Up, pool.Up, pool.Drain, pool.Down}).Draw(t, "state")
		s.Weight, s.Backup = rapid.IntRange(1, 3).Draw(t, "weight"), rapid.IntRange(0, 4).Draw(t, "backup") == 4
		p.Servers = append(p.Servers, s)
		slices.SortFunc(p.Servers, pool.Server.Compare)
	}
	return p
}

func TestLimitedAndFullSyncAgree(t *testing.T) {
	t.Parallel()
	testenv.Long(t)
	dir, partial := t.TempDir(), 0
	rapid.Check(t, func(t *rapid.T) {
		pools := []pool.Pool{{Name: "web"}, {Name: "web2"}, {Name: "api"}, {Name: "rollcall"}}
		full, limited := newTwin(t, dir, false, pools), newTwin(t, dir, true, pools)
		files := [][]byte{full.file}
		for range rapid.IntRange(1, 30).Draw(t, "steps") {
			var changed []string
			for _, i := range rapid.SliceOfN(rapid.IntRange(0, len(pools)-1), 1, 3).Draw(t, "pools") {
				pools[i], changed = withChange(t, pools[i]), append(changed, pools[i].Name)
			}
			switch rapid.IntRange(0, 19).Draw(t, "event") {
			case 17: // The caller forgets one.
				changed = changed[1:]
			case 18:
				file := rapid.SampledFrom(files).Draw(t, "restart with")
				full.worker.start(file)
				limited.worker.start(file)
			}
			full.sync(t, pools)
			limited.sync(t, pools, changed...)
			partial, files = partial+flagValue[limited.result.Partial], append(files, full.file)
			compareTwins(t, full, limited)
		}
	})
	if partial == 0 {
		t.Error("no Sync was limited")
	}
}

func compareTwins(t *rapid.T, full, limited *twin) {
	result, parsed, fresh := limited.result, *limited.driver.renderer.parse(limited.file), *parseFile(limited.file)
	result.Partial, parsed.rows, fresh.rows = false, nil, nil
	if strings.HasSuffix(full.result.ReloadReason, "after Runtime API commands") { // Changes that do need a reload are named last.
		t.Fatalf("a reload, although commands can make all changes: %s", full.result.ReloadReason)
	}
	if full.result.ReloadReason != "" && result.ReloadReason != "" { // After a restart, only one of them names refusals of outdated commands.
		result.ReloadReason = full.result.ReloadReason
	}
	for what, both := range map[string][2]any{
		"file":        {string(full.file), string(limited.file)},
		"parsed file": {fresh, parsed},
		"commands":    {full.worker.changes, limited.worker.changes},
		"result":      {full.result, result},
		"backends":    {full.driver.backends(), limited.driver.backends()},
		"watched":     {watchedServers(full.driver), watchedServers(limited.driver)},
		"idle":        {idleServers(full.driver), idleServers(limited.driver)},
	} {
		if !reflect.DeepEqual(both[0], both[1]) {
			t.Fatalf("%s:\nfull    %+v\nlimited %+v", what, both[0], both[1])
		}
	}
}

// Three changes can each wait for the one before: a host comes, the only other one stops being a backup, and in another service a host
// goes down and becomes a backup.
func TestChainedChangesNeedNoReload(t *testing.T) {
	t.Parallel()
	for _, limited := range []bool{false, true} {
		pools := []pool.Pool{{Name: "web", Servers: []pool.Server{hostAt(1)}}, {Name: "api", Servers: []pool.Server{hostAt(3)}}}
		pools[0].Servers[0].Backup = true
		w := newTwin(t, t.TempDir(), limited, pools)
		pools[0].Servers = []pool.Server{hostAt(1), hostAt(2)}
		pools[1].Servers = []pool.Server{hostAt(3)}
		pools[1].Servers[0].State, pools[1].Servers[0].Backup = pool.Down, true
		if w.sync(t, pools, "web", "api"); w.result.ReloadReason != "" {
			t.Errorf("limited %t: %s", limited, w.result.ReloadReason)
		}
	}
}

func watchedServers(d *Driver) map[string][]string {
	all := map[string][]string{}
	for name, w := range d.health.backends {
		all[name] = slices.Sorted(maps.Keys(w.wanted))
	}
	return all
}

func idleServers(d *Driver) map[ref]bool {
	all := map[ref]bool{}
	for at := range d.cache.idleSince {
		all[at] = true
	}
	return all
}

// twoPools returns pools without a common address.
func twoPools() []pool.Pool {
	return []pool.Pool{{Name: "web", Servers: []pool.Server{hostAt(1), hostAt(2)}}, {Name: "api", Servers: []pool.Server{hostAt(3), hostAt(4)}}}
}

func TestLimitedSyncDeletesOnlyWhatItHasRead(t *testing.T) {
	t.Parallel()
	pools := twoPools()
	w, removed := newTwin(t, t.TempDir(), true, pools), ref{"api", hostAt(4).Name()}
	pools[1].Servers = pools[1].Servers[:1]
	w.sync(t, pools, "api")
	w.driver.cache.deleteAfter = 0
	w.worker.backends["api"].servers[removed.server].sessions = 1 // A request has retried it.
	for _, service := range []string{"web", "api"} {
		if w.sync(t, pools, service); !w.result.Partial || w.worker.changes != nil {
			t.Fatalf("limited to %s: partial is %v, commands are %q", service, w.result.Partial, w.worker.changes)
		}
	}
	w.worker.backends["api"].servers[removed.server].sessions = 0
	if w.sync(t, pools, "api"); !slices.Equal(w.worker.changes, []string{deletion(removed).text}) {
		t.Errorf("commands are %q", w.worker.changes)
	}
}

func TestLimitedSyncReadsBackendsThatShareAnAddress(t *testing.T) {
	t.Parallel()
	pools := twoPools()
	pools[1].Servers[0] = hostAt(2)
	w := newTwin(t, t.TempDir(), true, pools)
	w.worker.backends["api"].servers[hostAt(2).Name()].sessions = 7
	pools[0].Servers = pools[0].Servers[:1]
	if w.sync(t, pools, "web"); !w.result.Partial || w.result.Servers[0].Sessions != 7 {
		t.Errorf("%+v", w.result)
	}
}

func TestWhenASyncIsNotLimited(t *testing.T) {
	t.Parallel()
	for name, before := range map[string]func(*testing.T, *twin){
		"custom template":         func(_ *testing.T, w *twin) { w.driver.conf.Template = "own.tmpl" },
		"other process":           func(_ *testing.T, w *twin) { w.worker.pid++ },
		"other generation":        func(_ *testing.T, w *twin) { w.worker.generation = noGeneration },
		"old workers are unknown": func(_ *testing.T, w *twin) { w.driver.old.master = &simulatedWorker{pid: 2} },
		"limited Syncs do not renew the observation": func(t *testing.T, w *twin) {
			t.Helper()
			w.driver.lastSeen.at = time.Now().Add(-maxObservationAge / 2)
			w.sync(t, twoPools(), "web")
			w.driver.lastSeen.at = w.driver.lastSeen.at.Add(-maxObservationAge / 2)
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := newTwin(t, t.TempDir(), true, twoPools())
			before(t, w)
			w.worker.backends["api"].servers[hostAt(3).Name()].weight = 9
			if w.sync(t, twoPools(), "web"); w.result.Partial || w.result.Commands != 1 {
				t.Errorf("%+v", w.result)
			}
		})
	}
}

// A backend's own lines can make the servers of all backends static.
func TestSplicedFileEqualsTheFullRendering(t *testing.T) {
	t.Parallel()
	extra := func(lines string) config.Balancing {
		return config.Balancing{Extra: map[string]string{extraKey: lines}}
	}
	for _, balancing := range []config.Balancing{{Verbatim: true, From: "base"}, {Cookie: "id"}, extra(".if 1\n.endif"), extra("server x 127.0.0.9:1")} {
		conf := Settings{Config: "/etc/pools.cfg", Services: []string{"web", "api"}}
		d := newDriver(t, conf, Options{Services: map[string]config.Service{"api": {Balancing: balancing}}}).(*Driver)
		pools := twoPools()
		for i := range 6 {
			pools[i%2].Servers = twoPools()[i%2].Servers[:i%3]
			got, err := d.Render(pools)
			want, wantErr := d.renderer.renderAll(pools)
			if err != nil || wantErr != nil || string(got) != string(want) {
				t.Fatalf("%v, %v:\n%s\nwant\n%s", err, wantErr, got, want)
			}
		}
	}
}
