package e2e

import (
	"fmt"
	"io"
	"net/http"
	"net/http/cookiejar"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"rollcall/internal/server/node/nodetest"
	"rollcall/internal/test/testsite"
	"rollcall/lbsync/lbtest"
)

// commandRecipes are the first commands of docs/services.md, in their order. TestAppSettings tries some with real applications.
var commandRecipes = []struct {
	name string
	run  func(*commandRecipe, *testing.T)
}{
	{"cookie", (*commandRecipe).cookie},
	{"source", (*commandRecipe).source},
	{"websocket", (*commandRecipe).webSocket},
	{"report", (*commandRecipe).report},
	{"events", (*commandRecipe).events},
	{"grpc", (*commandRecipe).http2},
	{"check", (*commandRecipe).check},
	{"failopen", (*commandRecipe).failOpen},
	{"retries", (*commandRecipe).retries},
}

// The commands of docs/services.md do what the page says. [quickstart.changesSettings] runs those that follow them.
func TestServiceRecipes(t *testing.T) {
	t.Parallel()
	commands := fenced(t, "services.md", "sh")
	for i, one := range commandRecipes {
		t.Run(one.name, func(t *testing.T) {
			runsLight(t)
			one.run(newCommandRecipe(t, commands[i]), t)
		})
	}
}

// recipeQuiet is longer than the timeouts that [commandRecipe.start] can give HAProxy.
const recipeQuiet = 3 * time.Second

// A commandRecipe runs on a joined site, whose default service the command names.
type commandRecipe struct {
	*site
	args    []string
	service string
	port    string // of HAProxy

	// isSick makes the hosts "one" and "two" fail their health path.
	isSick  [2]atomic.Bool
	refused atomic.Int64
}

func newCommandRecipe(t *testing.T, command string) *commandRecipe {
	t.Helper()
	r := &commandRecipe{args: strings.Fields(command)[1:]}
	r.service = r.args[2]
	r.site = startSite(t, testsite.Options{Services: []string{r.service}})
	return r
}

// addHosts registers two hosts that also speak HTTP/2.
func (r *commandRecipe) addHosts(t *testing.T) {
	t.Helper()
	for i, name := range []string{"one", "two"} {
		server := httptest.NewUnstartedServer(r.application(name, &r.isSick[i]))
		server.Config.Protocols = new(http.Protocols)
		server.Config.Protocols.SetHTTP1(true)
		server.Config.Protocols.SetUnencryptedHTTP2(true)
		server.Start()
		t.Cleanup(server.Close)
		nodetest.Set(t, r.Client, r.Prefix(r.service)+"/"+name, server.Listener.Addr().String())
	}
}

func (r *commandRecipe) application(name string, isSick *atomic.Bool) http.HandlerFunc {
	return func(w http.ResponseWriter, req *http.Request) {
		page := name
		switch req.URL.Path {
		case "/health":
			if isSick.Load() {
				w.WriteHeader(http.StatusInternalServerError)
			}
		case "/refuse":
			r.refused.Add(1)
			w.WriteHeader(http.StatusServiceUnavailable)
		case "/protocol":
			page = req.Proto
		case "/events":
			_ = http.NewResponseController(w).Flush() // The test sees what is missing.
			fallthrough
		case "/report":
			time.Sleep(recipeQuiet)
			page = "done"
		}
		_, _ = io.WriteString(w, page) // The test sees what is missing.
	}
}

// start starts an HAProxy whose defaults have a timeout in place of Debian's 50 seconds, and runs the command.
func (r *commandRecipe) start(t *testing.T, timeout string) {
	t.Helper()
	b := r.joinBalancer(t, withHAProxy)
	must(t, b.Edit(testsite.HAProxyFile, "client 50000", "client "+timeout), b.Edit(testsite.HAProxyFile, "server 50000", "server "+timeout))
	must(t, b.Start(t.Context()))
	r.port = b.Port
	pollSlowly(t, time.Minute, "HAProxy serves", func() bool {
		_, trouble := lbtest.Get(t.Context(), r.port)
		return trouble == ""
	})
	r.mustRun(t, "applied", r.Prefix(r.service)+"/one", fmt.Sprint("--min=", len(r.balancers)))
	r.mustRun(t, r.args...)
}

func (r *commandRecipe) wantPage(t *testing.T, path, want string) {
	t.Helper()
	c := newClient(1)
	c.Timeout = time.Minute
	if got := pageAt(t, c, r.port, path); got != want {
		t.Errorf("%s gives %q, want %q", path, got, want)
	}
}

func (r *commandRecipe) cookie(t *testing.T) {
	t.Helper()
	r.addHosts(t)
	r.start(t, "50s")
	wantVisitorsToStay(t, r.port, func(int) *http.Client {
		c := newClient(1)
		c.Jar, _ = cookiejar.New(nil) // Never fails.
		return c
	})
}

func (r *commandRecipe) source(t *testing.T) {
	t.Helper()
	lbtest.Program(t, "nginx")
	r.addHosts(t)
	nginx := r.addBalancer(t, withNginx, "services: {web: {verbatim: null}}") // The registry leaves an imported upstream alone.
	r.start(t, "50s")
	wantVisitorsToStay(t, r.port, newClient)
	wantVisitorsToStay(t, nginx.Port, newClient)
}

// wantVisitorsToStay checks that each visitor stays at one host, and that both hosts have some.
func wantVisitorsToStay(t *testing.T, port string, newVisitor func(number int) *http.Client) {
	t.Helper()
	seen := map[string]bool{}
	for number := range 40 {
		c := newVisitor(1 + number)
		first := pageAt(t, c, port, "/")
		seen[first] = true
		if again := pageAt(t, c, port, "/"); again != first {
			t.Fatalf("%q answers a visitor of %q", again, first)
		}
	}
	if !seen["one"] || !seen["two"] || len(seen) != 2 {
		t.Errorf("answers of %v", seen)
	}
}

// The join's hour is too long to wait for, so a shorter value shows that the setting replaces it.
func (r *commandRecipe) webSocket(t *testing.T) {
	t.Helper()
	addr, _ := newEcho(t)
	nodetest.Set(t, r.Client, r.Prefix(r.service)+"/one", addr)
	r.start(t, "2s")
	must(t, echoByWebSocket(t, r.port, recipeQuiet))
	r.mustRun(t, "service", "set", r.service, "--idle-timeout=1s", "--wait=30s")
	if echoByWebSocket(t, r.port, recipeQuiet) == nil {
		t.Error("a WebSocket outlasts the idle timeout")
	}
}

func (r *commandRecipe) report(t *testing.T) {
	t.Helper()
	r.addHosts(t)
	r.start(t, "2s")
	r.wantPage(t, "/report", "done")
}

func (r *commandRecipe) events(t *testing.T) {
	t.Helper()
	r.addHosts(t)
	r.start(t, "2s")
	r.wantPage(t, "/events", "done")
}

func (r *commandRecipe) http2(t *testing.T) {
	t.Helper()
	r.addHosts(t)
	r.start(t, "50s")
	r.wantPage(t, "/protocol", "HTTP/2.0")
}

func (r *commandRecipe) check(t *testing.T) {
	t.Helper()
	r.addHosts(t)
	r.isSick[1].Store(true)
	r.start(t, "50s")
	pollSlowly(t, time.Minute, "only the healthy host answers", func() bool { return lbtest.Only(t.Context(), r.port, "one") })
}

func (r *commandRecipe) failOpen(t *testing.T) {
	t.Helper()
	r.addHosts(t)
	r.mustRun(t, "service", "set", r.service, "--http-check=/health")
	r.start(t, "50s")
	r.isSick[0].Store(true)
	r.isSick[1].Store(true)
	isRefused := func() bool { return pageAt(t, newClient(1), r.port, "/") == "503 Service Unavailable" }
	pollSlowly(t, time.Minute, "no host gets requests", isRefused)
	r.mustRun(t, "service", "unset", r.service, "fail-open", "--wait=30s")
	pollSlowly(t, time.Minute, "the service fails open again", func() bool { return !isRefused() })
}

func (r *commandRecipe) retries(t *testing.T) {
	t.Helper()
	r.addHosts(t)
	r.start(t, "50s")
	const requests = 5
	for range requests {
		r.wantPage(t, "/refuse", "503 Service Unavailable")
	}
	if got := r.refused.Load(); got != requests {
		t.Errorf("%d requests arrive %d times", requests, got)
	}
}
