package haproxy

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"rollcall/internal/model/pool"
	"rollcall/internal/test/testenv"
	"rollcall/lbsync"
	"rollcall/lbsync/config"
	"rollcall/lbsync/internal/haproxyapi"
	"rollcall/lbsync/lbtest"
	"rollcall/lbsync/serving"
)

// A liveRig is a real HAProxy that runs a rendered file, and its driver.
type liveRig struct {
	dir, config, port string
	daemon            lbtest.Daemon
	conf              Settings
	options           Options
	own               string // the operator's file, which HAProxy loads first; empty for none
	driver            *Driver
	turns             turns
	afterReload       func() // see reloadAsOperator; may be nil
}

// newLiveRig renders a file for the values and starts HAProxy with it. Edit changes the built-in template; nil for none.
func newLiveRig(t *testing.T, edit func(string) string, values ...string) *liveRig {
	t.Helper()
	r := prepareLiveRig(t)
	if edit != nil {
		r.conf.Template = filepath.Join(r.dir, "tmpl")
		text := edit(builtIn)
		if text == builtIn {
			t.Fatal("the template has nothing to edit")
		}
		writeFile(t, r.conf.Template, text)
	}
	r.start(t, values...)
	return r
}

// newPoolsRig starts HAProxy with a file of the operator's and one of lbsync's beside it. Defaults are lines of the former's
// defaults section, and balancing are the service's options.
func newPoolsRig(t *testing.T, defaults string, balancing config.Balancing, values ...string) *liveRig {
	t.Helper()
	r := prepareLiveRig(t)
	r.own, r.conf.Bind = filepath.Join(r.dir, "own.cfg"), ""
	r.conf.Check = config.Command{lbtest.Program(t, "haproxy"), "-c", "-f", r.own, "-f", "{file}"}
	r.options.Services = map[string]config.Service{"frontends": {Balancing: balancing}}
	writeFile(t, r.own, lbtest.HAProxy{
		Socket: r.conf.RuntimeSocket, Defaults: []string{"option idle-close-on-response", defaults}, Bind: "127.0.0.1:" + r.port, Backend: "frontends",
	}.Text())
	r.start(t, values...)
	return r
}

func prepareLiveRig(t *testing.T) *liveRig {
	t.Helper()
	r := &liveRig{dir: lbtest.ShortDir(t), port: lbtest.FreePort(t)}
	r.config = filepath.Join(r.dir, "haproxy.cfg")
	r.conf = Settings{
		Config: r.config, Bind: "127.0.0.1:" + r.port, Services: []string{"frontends"},
		RuntimeSocket: filepath.Join(r.dir, "rt.sock"), MasterSocket: filepath.Join(r.dir, "m.sock"),
		Check: config.Command{lbtest.Program(t, "haproxy"), "-c", "-f", "{file}"},
	}
	return r
}

func (r *liveRig) start(t *testing.T, values ...string) {
	t.Helper()
	r.driver = r.newDriver(t)
	writeFile(t, r.config, withoutSystemCAs(string(r.render(t, values...))))
	r.launch(t)
}

// withoutSystemCAs saves two thirds of the time that HAProxy needs to read a file.
func withoutSystemCAs(text string) string {
	return strings.Replace(text, "\nglobal\n", "\nglobal\n    "+lbtest.NoSystemCAs+"\n", 1)
}

// withLines replaces the options of the built-in template's backends.
func withLines(template, lines string) string {
	return strings.Replace(template, "{{- range .Lines}}\n    {{.}}\n{{- end}}", "\n    "+lines, 1)
}

// newDriver makes a driver that knows nothing yet.
func (r *liveRig) newDriver(t *testing.T) *Driver {
	t.Helper()
	target, err := NewTarget(r.conf, r.options)
	if err != nil {
		t.Fatal(err)
	}
	d := target.Driver.(*Driver)
	d.extraCheckTime = 6 * time.Second
	return d
}

// slowDown makes the checks of a host take longer than the driver waits for a first one.
func (r *liveRig) slowDown(h *checkedHost) {
	r.driver.extraCheckTime = 0
	h.delay.Store(int64(2 * firstCheckTimeout))
}

func (r *liveRig) launch(t *testing.T) {
	t.Helper()
	command := []string{lbtest.Program(t, "haproxy"), "-W", "-S", filepath.Join(r.dir, "m.sock")}
	if r.own != "" {
		command = append(command, "-f", r.own)
	}
	r.daemon = lbtest.Start(t, append(command, "-f", r.config)...)
	lbtest.Eventually(t, waitLimit, "HAProxy answers", func() bool {
		_, _, err := r.driver.runtime.Ask(t.Context())
		// The master executes itself again after its start, and does not answer until then.
		_, masterErr := haproxyapi.ReadProcesses(t.Context(), haproxyapi.NewSocket(filepath.Join(r.dir, "m.sock")))
		return err == nil && masterErr == nil
	})
}

// kill ends HAProxy and waits until nobody listens.
func (r *liveRig) kill(t *testing.T) {
	t.Helper()
	if err := syscall.Kill(-r.daemon.PID, syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	lbtest.Eventually(t, waitLimit, "HAProxy has ended", func() bool {
		_, err := asOperator(r.driver.runtime).Send(t.Context(), haproxyapi.CmdInfo)
		return errors.Is(err, haproxyapi.ErrNotRunning)
	})
}

func (r *liveRig) render(t *testing.T, values ...string) []byte {
	t.Helper()
	file, err := r.driver.Render([]pool.Pool{poolOf(t, "frontends", values...)})
	if err != nil {
		t.Fatal(err)
	}
	return file
}

// bring has the driver bring HAProxy to the values, and puts the file in place.
func (r *liveRig) bring(t *testing.T, values ...string) lbsync.SyncResult {
	t.Helper()
	file := r.render(t, values...)
	live, err := r.driver.Sync(t.Context(), file)
	if err != nil {
		t.Fatal(err)
	}
	writeFile(t, r.config, string(file))
	return live
}

// mustBring is bring where no reload may be needed.
func (r *liveRig) mustBring(t *testing.T, values ...string) lbsync.SyncResult {
	t.Helper()
	live := r.bring(t, values...)
	if live.ReloadReason != "" || !live.Dynamic || !live.Running {
		t.Fatalf("%+v", live)
	}
	return live
}

// awaitOldWorkers waits until they have answered. A Sync waits only briefly for that, and otherwise calls its result incomplete.
func (r *liveRig) awaitOldWorkers(t *testing.T, values ...string) {
	t.Helper()
	lbtest.Eventually(t, waitLimit, "the old workers answer", func() bool { return r.mustBring(t, values...).IncompleteReason == "" })
}

// reload loads the file in place and verifies that.
func (r *liveRig) reload(t *testing.T) error {
	t.Helper()
	verify, err := r.driver.Reload(t.Context())
	if err != nil {
		return err
	}
	return verify(t.Context())
}

// tell sends HAProxy a command as an operator would.
func (r *liveRig) tell(t *testing.T, command string) {
	t.Helper()
	if _, err := asOperator(r.driver.runtime).Send(t.Context(), command); err != nil {
		t.Fatal(err)
	}
}

func (r *liveRig) reloads(t *testing.T) int {
	t.Helper()
	procs, err := haproxyapi.ReadProcesses(t.Context(), r.driver.master)
	if err != nil {
		t.Fatal(err)
	}
	return procs.Reloads
}

func (r *liveRig) only(t *testing.T, who ...string) bool {
	t.Helper()
	return lbtest.Only(t.Context(), r.port, who...)
}

func nameOf(t *testing.T, value string) string {
	t.Helper()
	return "frontends/" + server(t, value).Name()
}

// Changes under load: no request fails, and nothing is reloaded.
func TestChangesUnderLoad(t *testing.T) {
	t.Parallel()
	r := newLiveRig(t, nil)
	var addrs []string
	for i := range 5 {
		addrs = append(addrs, lbtest.NewBackend(t, strconv.Itoa(i), fmt.Sprintf("127.0.0.%d", i+2)).Addr)
	}
	r.mustBring(t, addrs[0], addrs[1])
	// Go keeps connections that it has dialed in vain. HAProxy answers 408 on one that stays without a request.
	load := lbtest.StartLoad(t, r.port, 400, func(c *http.Client) { c.Transport.(*http.Transport).IdleConnTimeout = time.Second })
	commands, leaving := 0, 0
	for i := range 7 * 11 {
		values := []string{addrs[i%5], addrs[(i+1)%5]} // One comes and one goes.
		if i%7 == 0 {
			values[0] = fmt.Sprintf(`{"addr":%q,"weight":%d}`, values[0], i%100+1)
		}
		if i%11 == 0 {
			values = append(values, fmt.Sprintf(`{"addr":%q,"state":"drain"}`, addrs[(i+2)%5]))
		}
		live := r.mustBring(t, values...)
		commands += live.Commands
		leaving = max(leaving, len(live.Servers)-len(values))
		sent := load.Done()
		lbtest.Eventually(t, waitLimit, "requests get through", func() bool { return load.Done() > sent+5 })
	}
	if failures := load.Stop(); len(failures) > 0 {
		t.Errorf("%d of %d requests failed: %q", len(failures), load.Done(), failures[0])
	}
	if n := r.reloads(t); n != 0 {
		t.Errorf("%d reloads", n)
	}
	t.Logf("%d requests, %d commands, at most %d servers leaving", load.Done(), commands, leaving)
}

// From an empty backend with balance random, every server gets traffic (haproxy/haproxy issue 3413).
func TestRandomBalanceFromEmpty(t *testing.T) {
	t.Parallel()
	r := newLiveRig(t, func(s string) string { return withLines(s, "balance random") })
	var addrs, names []string
	for i := range 4 {
		names = append(names, strconv.Itoa(i))
		addrs = append(addrs, lbtest.NewBackend(t, names[i], fmt.Sprintf("127.0.0.%d", i+2)).Addr)
	}
	r.mustBring(t, addrs...)
	seen := lbtest.Answers(t.Context(), r.port, 200)
	if len(seen) != len(names) {
		t.Errorf("answers %v", seen)
	}
}

// A server with an open request cannot be deleted yet, and nothing waits for that. If the host comes back, the server
// is used again; otherwise it is deleted when the request has ended.
func TestServerThatIsBusyLeavesLater(t *testing.T) {
	t.Parallel()
	r := prepareLiveRig(t)
	r.options.DeleteAfter = time.Millisecond
	r.start(t)
	one := lbtest.NewBackend(t, "one", "127.0.0.2")
	release, slow := slowBackend(t)
	r.mustBring(t, slow)
	answer := lbtest.StartGet(t, r.port)
	lbtest.Eventually(t, waitLimit, "the request is under way", func() bool {
		return r.mustBring(t, slow).Servers[0].Sessions == 1
	})
	live := r.mustBring(t, one.Addr)
	i := slices.IndexFunc(live.Servers, func(s serving.Server) bool { return s.Leaving })
	if i < 0 || live.Servers[i].Sessions != 1 || live.Servers[i].State != pool.Down {
		t.Fatalf("%+v", live.Servers)
	}
	if again := r.mustBring(t, slow, one.Addr); len(again.Servers) != 2 || again.Servers[0].Leaving || again.Servers[1].Leaving {
		t.Errorf("after it came back: %+v", again.Servers)
	}
	r.mustBring(t, one.Addr)
	release()
	if got := <-answer; got != "slow" {
		t.Errorf("the request under way got %q", got)
	}
	lbtest.Eventually(t, waitLimit, "the server is deleted", func() bool { return len(r.mustBring(t, one.Addr).Servers) == 1 })
}

// slowBackend answers once release is called, at the latest when the test ends.
func slowBackend(t *testing.T) (release func(), addr string) {
	t.Helper()
	ctx, release := context.WithCancel(context.WithoutCancel(t.Context()))
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		<-ctx.Done()
		_, _ = w.Write([]byte("slow")) // The test sees what is missing.
	}))
	t.Cleanup(s.Close)
	t.Cleanup(release)
	return release, s.Listener.Addr().String()
}

// A backend that takes no servers by command needs a reload for new ones. Removed servers are still disabled at once.
func TestStaticBackendReloads(t *testing.T) {
	t.Parallel()
	one, two := lbtest.NewBackend(t, "one", "127.0.0.2"), lbtest.NewBackend(t, "two", "127.0.0.3")
	r := newLiveRig(t, func(s string) string { return withLines(s, "balance static-rr") }, one.Addr)
	live := r.bring(t, one.Addr, two.Addr)
	if !strings.Contains(live.ReloadReason, "does not support dynamic servers") || live.Dynamic {
		t.Errorf("%+v", live)
	}
	if err := r.reload(t); err != nil {
		t.Fatal(err)
	}
	if live := r.bring(t, one.Addr, two.Addr); live.ReloadReason != "" || live.Commands != 0 {
		t.Errorf("after the reload: %+v", live)
	}
	if live := r.bring(t, two.Addr); live.ReloadReason != "" || !r.only(t, "two") {
		t.Errorf("after a removal: %+v", live)
	}
}

// Changes of servers by hand are undone.
func TestDriftIsRepaired(t *testing.T) {
	t.Parallel()
	r := newLiveRig(t, nil)
	one, two := lbtest.NewBackend(t, "one", "127.0.0.2"), lbtest.NewBackend(t, "two", "127.0.0.3")
	three := lbtest.NewBackend(t, "three", "127.0.0.4")
	r.mustBring(t, one.Addr, two.Addr)
	name := nameOf(t, one.Addr)
	_, port, _ := net.SplitHostPort(three.Addr)
	for _, commands := range [][]string{
		{"set server " + name + " state maint"},
		{"set server " + name + " state drain"},
		{"set server " + name + " weight 0"},
		{"set maxconn server " + name + " 1"},
		{"set server " + name + " state maint", "del server " + name},
		{"set server " + name + " addr 127.0.0.4 port " + port},
		{"add server frontends/stranger " + three.Addr, "set server frontends/stranger state ready"},
		{"add server " + nameOf(t, three.Addr) + " " + three.Addr, "set server " + nameOf(t, three.Addr) + " state ready"},
	} {
		for _, c := range commands {
			r.tell(t, c)
		}
		if strings.Contains(commands[0], " addr ") { // HAProxy 3 answers this command before it has changed the address.
			lbtest.Eventually(t, waitLimit, "the server has the wrong address", func() bool {
				state, err := asOperator(r.driver.runtime).Send(t.Context(), haproxyapi.CmdState)
				return err == nil && strings.Contains(state, " 127.0.0.4 ")
			})
		}
		if live := r.mustBring(t, one.Addr, two.Addr); live.Commands == 0 || present(live) != 2 {
			t.Errorf("%q: %+v", commands, live)
		}
		if !r.only(t, "one", "two") {
			t.Errorf("%q: traffic is not what it was", commands)
		}
		if live := r.mustBring(t, one.Addr, two.Addr); live.Commands != 0 {
			t.Errorf("%q: not at rest: %+v", commands, live)
		}
	}
	if n := r.reloads(t); n != 0 {
		t.Errorf("%d reloads", n)
	}
}

// present counts the servers that are not being removed.
func present(live lbsync.SyncResult) int {
	return len(slices.DeleteFunc(slices.Clone(live.Servers), func(s serving.Server) bool { return s.Leaving }))
}

// If no command can change an option, the server is deleted and added again. If it is the only one, HAProxy is
// reloaded.
func TestOtherOptions(t *testing.T) {
	t.Parallel()
	r := newLiveRig(t, nil)
	one, two := lbtest.NewBackend(t, "one", "127.0.0.2"), lbtest.NewBackend(t, "two", "127.0.0.3")
	slow := fmt.Sprintf(`{"addr":%q,"slowstart":1}`, one.Addr)
	r.mustBring(t, one.Addr, two.Addr)
	if live := r.mustBring(t, slow, two.Addr); live.Commands != 6 {
		t.Errorf("other options: %+v", live)
	}
	if live := r.mustBring(t, slow, two.Addr); live.Commands != 0 {
		t.Errorf("not at rest: %+v", live)
	}
	limited := fmt.Sprintf(`{"addr":%q,"slowstart":1,"maxconn":7}`, one.Addr)
	for _, value := range []string{limited, slow} {
		if live := r.mustBring(t, value, two.Addr); live.Commands != 1 {
			t.Errorf("%s: %+v", value, live)
		}
	}
	r.mustBring(t, slow)
	if live := r.bring(t, one.Addr); live.ReloadReason == "" || live.Commands != 0 {
		t.Errorf("the only server: %+v", live)
	}
	if err := r.reload(t); err != nil {
		t.Fatal(err)
	}
	r.mustBring(t, one.Addr)
}

// If HAProxy is restarted by hand with an old file, lbsync sets its servers again. While HAProxy is down, lbsync
// reports that it is not running.
func TestRestartByHand(t *testing.T) {
	t.Parallel()
	one, two := lbtest.NewBackend(t, "one", "127.0.0.2"), lbtest.NewBackend(t, "two", "127.0.0.3")
	r := newLiveRig(t, nil, one.Addr)
	r.mustBring(t, one.Addr)
	first := readFile(t, r.config)
	r.mustBring(t, one.Addr, two.Addr)
	r.kill(t)
	if live := r.bring(t, one.Addr, two.Addr); live.Running || live.ReloadReason != "" || live.FileUnknown {
		t.Errorf("without HAProxy: %+v", live)
	}
	writeFile(t, r.config, first) // An old file, with one server.
	r.launch(t)
	if live := r.mustBring(t, one.Addr, two.Addr); live.Commands != 4 || !r.only(t, "one", "two") {
		t.Errorf("after the restart: %+v", live)
	}
}

// A new driver, as after a restart of lbsync, changes nothing that is right, and keeps the ids of running servers.
func TestNewDriverFindsAllRight(t *testing.T) {
	t.Parallel()
	one, two := lbtest.NewBackend(t, "one", "127.0.0.2"), lbtest.NewBackend(t, "two", "127.0.0.3")
	r := newLiveRig(t, nil, one.Addr)
	r.tell(t, fmt.Sprintf("add server %s %s id 77 weight 100 check", nameOf(t, two.Addr), two.Addr))
	r.mustBring(t, one.Addr, two.Addr)
	r.driver = r.newDriver(t)
	if live := r.mustBring(t, one.Addr, two.Addr); live.Commands != 0 {
		t.Errorf("%+v", live)
	}
	if file := string(r.render(t, one.Addr, two.Addr)); !strings.Contains(file, two.Addr+" id 77 ") {
		t.Errorf("the running id is not in the file:\n%s", file)
	}
}

// Another structure needs a reload. Removed servers are disabled before it.
func TestOtherStructure(t *testing.T) {
	t.Parallel()
	one, two := lbtest.NewBackend(t, "one", "127.0.0.2"), lbtest.NewBackend(t, "two", "127.0.0.3")
	r := newLiveRig(t, nil, one.Addr)
	r.conf.Template = filepath.Join(r.dir, "tmpl")
	writeFile(t, r.conf.Template, strings.Replace(builtIn, "retries 3", "retries 2", 1))
	r.driver = r.newDriver(t)
	live := r.bring(t, two.Addr)
	if live.ReloadReason == "" || live.Dynamic || !r.only(t, "two") {
		t.Errorf("before the reload: %+v", live)
	}
	if err := r.reload(t); err != nil {
		t.Fatal(err)
	}
	if live := r.mustBring(t, two.Addr); live.Commands != 0 {
		t.Errorf("after the reload: %+v", live)
	}
}

// Plan returns the changes without making them.
func TestPlanChangesNothing(t *testing.T) {
	t.Parallel()
	one, two := lbtest.NewBackend(t, "one", "127.0.0.2"), lbtest.NewBackend(t, "two", "127.0.0.3")
	r := newLiveRig(t, nil, one.Addr)
	for range 2 {
		plan, err := r.driver.Plan(t.Context(), r.render(t, two.Addr))
		if err != nil || len(plan.Commands) != 5 || plan.ReloadReason != "" || !plan.Running {
			t.Errorf("%+v %v", plan, err)
		}
	}
	if !r.only(t, "one") {
		t.Error("a plan was carried out")
	}
}

// Open requests of old workers count as the server's.
func TestOldWorkersAreCounted(t *testing.T) {
	t.Parallel()
	release, slow := slowBackend(t)
	one := lbtest.NewBackend(t, "one", "127.0.0.2")
	r := newLiveRig(t, nil, slow)
	answer := lbtest.StartGet(t, r.port)
	lbtest.Eventually(t, waitLimit, "the request is under way", func() bool {
		return r.mustBring(t, slow).Servers[0].Sessions == 1
	})
	if err := r.reload(t); err != nil {
		t.Fatal(err)
	}
	r.awaitOldWorkers(t, slow)
	if live := r.mustBring(t, slow); live.OldWorkers != 1 || live.Servers[0].Sessions != 1 {
		t.Errorf("%+v", live)
	}
	live := r.mustBring(t, one.Addr)
	if i := slices.IndexFunc(live.Servers, func(s serving.Server) bool { return s.Leaving }); i < 0 || live.Servers[i].Sessions != 1 {
		t.Errorf("removed: %+v", live)
	}
	release()
	if got := <-answer; got != "slow" {
		t.Errorf("got %q", got)
	}
	lbtest.Eventually(t, waitLimit, "the old worker is gone", func() bool { return r.mustBring(t, one.Addr).OldWorkers == 0 })
}

// With 4,000 servers, one change still takes only a few commands.
func TestFourThousandServers(t *testing.T) {
	t.Parallel()
	testenv.Long(t)
	var values []string
	for i := range 4001 {
		values = append(values, fmt.Sprintf("127.1.%d.%d:1", i/250, i%250+1))
	}
	r := newLiveRig(t, func(s string) string { return strings.Replace(s, " {{$options}}", "", 1) }, values[1:]...) // Nobody listens there.
	if live := r.mustBring(t, values[:4000]...); len(live.Servers) < 4000 || live.Commands == 0 || live.Commands > 5 {
		t.Errorf("%d servers after %d commands", len(live.Servers), live.Commands)
	}
}

func TestReloadByCommandIsProvenByTheMarker(t *testing.T) {
	t.Parallel()
	one := lbtest.NewBackend(t, "one", "127.0.0.2")
	r := newLiveRig(t, nil, one.Addr)
	r.conf.MasterSocket = ""
	r.conf.Reload = config.Command{"sh", "-c", fmt.Sprintf("kill -USR2 %d", r.daemon.PID)}
	r.driver = r.newDriver(t)
	if err := r.reload(t); err != nil {
		t.Fatal(err)
	}
	r.mustBring(t, one.Addr)
}

// If HAProxy cannot load a file, the old worker stays, and the failure is reported.
func TestMasterTellsOfFailure(t *testing.T) {
	t.Parallel()
	one := lbtest.NewBackend(t, "one", "127.0.0.2")
	r := newLiveRig(t, nil, one.Addr)
	good := readFile(t, r.config)
	for name, bad := range map[string]string{
		"syntax":        good + "nonsense\n",
		"bind conflict": strings.Replace(good, "bind 127.0.0.1:"+r.port, "bind "+one.Addr, 1),
	} {
		writeFile(t, r.config, bad)
		if err := r.reload(t); err == nil || errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("%s: %v", name, err)
		}
		if !r.only(t, "one") {
			t.Errorf("%s: traffic is lost", name)
		}
	}
	writeFile(t, r.config, good)
	for range 2 {
		if err := r.reload(t); err != nil {
			t.Error(err)
		}
	}
	r.mustBring(t, one.Addr)
}

// HAProxy uses connections to a server again, also if that was added by command.
func TestConnectionsOfAddedServerAreUsedAgain(t *testing.T) {
	t.Parallel()
	var mu sync.Mutex // guards connections
	connections := map[string]bool{}
	added := lbtest.Serve(t, "127.0.0.2:"+lbtest.FreePort(t), func(_ http.ResponseWriter, r *http.Request) {
		mu.Lock()
		defer mu.Unlock()
		connections[r.RemoteAddr] = true
	})
	r := newPoolsRig(t, "http-reuse always", config.Balancing{})
	r.mustBring(t, added)
	for range 20 {
		if _, trouble := lbtest.Get(t.Context(), r.port); trouble != "" {
			t.Fatal(trouble)
		}
	}
	mu.Lock()
	defer mu.Unlock()
	if len(connections) > 5 { // HAProxy keeps them for each of its threads.
		t.Errorf("%d connections for 20 requests", len(connections))
	}
}

// HAProxy 3.1 and later may serve without the stats socket after failed reloads. Then commands go through the master's.
func TestWithoutTheStatsSocket(t *testing.T) {
	t.Parallel()
	one, two := lbtest.NewBackend(t, "one", "127.0.0.2"), lbtest.NewBackend(t, "two", "127.0.0.3")
	r := newLiveRig(t, nil, one.Addr)
	good := readFile(t, r.config)
	taken := strings.Replace(good, "bind 127.0.0.1:"+r.port, "bind "+one.Addr, 1)
	for range 2 {
		writeFile(t, r.config, taken)
		if err := r.reload(t); err == nil {
			t.Error("an address was bound twice")
		}
	}
	writeFile(t, r.config, good)
	if err := os.Remove(r.conf.RuntimeSocket); err != nil && !errors.Is(err, fs.ErrNotExist) { // Other versions still listen.
		t.Fatal(err)
	}
	r.mustBring(t, one.Addr, two.Addr)
	r.mustBring(t, two.Addr)
	if !r.only(t, "two") {
		t.Error("the removed host still gets requests")
	}
}

// A transcript notes the commands to HAProxy.
type transcript struct {
	haproxyapi.Sender
	said []string
}

func (s *transcript) Send(ctx context.Context, command string, more ...string) (string, error) {
	s.said = append(s.said, command)
	return s.Sender.Send(ctx, command, more...)
}

// If the worker was read a moment ago, a change is sent at once, and the worker is read once afterwards. That finds what somebody else has
// changed meanwhile, which needs no reload.
func TestWorkerIsReadAfterAChange(t *testing.T) {
	t.Parallel()
	one, two, three := lbtest.NewBackend(t, "one", "127.0.0.2").Addr, lbtest.NewBackend(t, "two", "127.0.0.3").Addr, lbtest.NewBackend(t, "three", "127.0.0.4").Addr
	r := newPoolsRig(t, "", config.Balancing{}, one, two, three)
	r.mustBring(t, one, two, three)
	socket := &transcript{}
	r.driver.runtime = through(r.driver.runtime, func(next haproxyapi.Sender) haproxyapi.Sender {
		socket.Sender = next
		return socket
	})
	r.mustBring(t, fmt.Sprintf(`{"addr":%q,"weight":7}`, one), two, three)
	if !strings.HasSuffix(socket.said[1], " weight 7") ||
		strings.Count(fmt.Sprintf("%q", socket.said), strconv.Quote(haproxyapi.CmdStat)) != 1 {
		t.Errorf("the driver said %q", socket.said)
	}
	for _, addr := range []string{one, two} {
		r.tell(t, "set server "+nameOf(t, addr)+" state maint")
		lbtest.Eventually(t, waitLimit, "HAProxy deletes the server", func() bool {
			reply, _ := asOperator(r.driver.runtime).Send(t.Context(), "del server "+nameOf(t, addr))
			return strings.HasPrefix(reply, "Server deleted.")
		})
	}
	if r.mustBring(t, two, three); !r.only(t, "two", "three") {
		t.Error("two was not added again")
	}
}
