package e2e

import (
	"flag"
	"fmt"
	"net/http"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"rollcall/internal/register/cloud/cloudtest"
	"rollcall/internal/register/hooks/hookstest"
	"rollcall/internal/server/node/nodetest"
	"rollcall/internal/test/testsite"
	"rollcall/lbsync/lbtest"
)

var fleetHosts = flag.Int("fleet.hosts", 10, "how many hosts end in each test of TestFleet")

// fleetAtOnce is how many hosts are there at each moment, beside the one that stays.
const fleetAtOnce = 10

// Hosts come and go under load, and no request fails. None reaches a host whose check has not passed. HAProxy is not reloaded.
func TestFleet(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		start    func(t *testing.T) *fleet
		register func(f *fleet, t *testing.T) registerFunc
	}{
		"haproxy":  {startHAProxyFleet, (*fleet).byAgent},
		"nginx":    {startNginxFleet, (*fleet).byAgent},
		"messages": {startHAProxyFleet, (*fleet).byMessages},
		"bad day":  {startHAProxyFleet, (*fleet).byMessagesOnBadDay},
		"metadata": {startHAProxyFleet, (*fleet).byMetadata},
	} {
		t.Run(name, func(t *testing.T) {
			runsHeavy(t)
			f := test.start(t)
			stays := startWarmingHost(t)
			t.Cleanup(f.byAgent(t)(t, "stays", stays))
			f.awaitVisit(t, stays)
			f.awaitApplied(t, "stays")
			f.register = test.register(f, t)
			before, load := reloadsOf(t, f.url), lbtest.StartLoad(t, f.port, 400, traceKept)
			f.turnOver(t)
			failures, reloads := load.Stop(), reloadsOf(t, f.url)-before
			if name == "nginx" {
				failures = withoutReloadLosses(t, failures, reloads)
			} else if reloads != 0 {
				t.Errorf("HAProxy was reloaded %d times", reloads)
			}
			if len(failures) > 0 {
				t.Errorf("%d of %d requests have failed: %.2000q", len(failures), load.Done(), failures)
			}
			if f.log.Has("may still use") {
				t.Error("hosts have ended before the balancer had let go")
			}
			slices.Sort(f.took)
			t.Logf("%d hosts ended within %v, half of them within %v; %d requests", len(f.took), f.took[len(f.took)-1], f.took[len(f.took)/2], load.Done())
		})
	}
}

// A registerFunc registers a host. When end returns, the host may be switched off.
type registerFunc func(t *testing.T, name string, h *host) (end func())

// A fleet is a node with lbsync, a real balancer, and the hosts that register.
type fleet struct {
	url  string // of the node
	port string // of the balancer
	log  *lbtest.Log

	register registerFunc

	mu   sync.Mutex
	took []time.Duration // guarded by mu: what each end of a host took
}

func newFleet(t *testing.T, d *nodetest.LbsyncDir, port string) *fleet {
	t.Helper()
	address := nodetest.FreeAddress(t) // No host gets this port, which lbsync would refuse.
	f := &fleet{url: "http://" + address, port: port}
	f.log, _ = lbtest.NewLog(t)
	nodetest.StartProgram(t, raceProgram(t), []string{"PATH=" + os.Getenv("PATH")}, "--listen="+address, "--lbsync="+d.File("lbsync.yaml"))
	return f
}

func startHAProxyFleet(t *testing.T) *fleet {
	t.Helper()
	d, port := startHAProxy(t)
	return newFleet(t, d, port)
}

const nginxYAML = `services:
  frontends: {prefix: /services/web}
nginx:
  - config: DIR/conf.d/frontends.conf
    services: [frontends]
    check: [NGINX, -t, -c, DIR/nginx.conf]
    reload: [NGINX, -s, reload, -c, DIR/nginx.conf]
`

func startNginxFleet(t *testing.T) *fleet {
	t.Helper()
	d, port := &nodetest.LbsyncDir{Path: t.TempDir()}, lbtest.FreePort(t)
	d.Write(t, "lbsync.yaml", strings.NewReplacer("DIR", d.Path, "NGINX", lbtest.Program(t, "nginx")).Replace(nginxYAML))
	lbtest.StartNginx(t, d.Path, "frontends.conf", port)
	d.Write(t, "conf.d/frontends.conf", "") // It is lbsync's now.
	return newFleet(t, d, port)
}

// awaitApplied waits until the balancer serves a host, and nothing of the configuration before.
func (f *fleet) awaitApplied(t *testing.T, name string) {
	t.Helper()
	if err := nodetest.Command(t, "applied", "/services/web/"+name, "--endpoints", f.url); err != nil {
		t.Fatal(err)
	}
}

// turnOver has all hosts come, get requests and go.
func (f *fleet) turnOver(t *testing.T) {
	t.Helper()
	var next atomic.Int64
	var group sync.WaitGroup
	for range fleetAtOnce {
		group.Go(func() {
			for i := int(next.Add(1)); i <= *fleetHosts && !t.Failed(); i = int(next.Add(1)) {
				f.live(t, i)
			}
		})
	}
	group.Wait()
}

// live is the life of one host.
func (f *fleet) live(t *testing.T, number int) {
	t.Helper()
	h := startWarmingHost(t)
	end := f.register(t, fmt.Sprintf("fe%d", number), h)
	f.awaitVisit(t, h)
	began := time.Now()
	end()
	h.set(t, testsite.Dead) // Requests under way fail.
	f.mu.Lock()
	f.took = append(f.took, time.Since(began))
	f.mu.Unlock()
	if n := h.Unexpected.Load(); n > 0 {
		t.Errorf("%d requests before the check has passed", n)
	}
}

const (
	fleetRise   = 2
	warmingTime = 300 * time.Millisecond
)

// startWarmingHost starts a host whose check fails for some time. It expects no visitor before an agent can have found it healthy.
func startWarmingHost(t *testing.T) *host {
	t.Helper()
	h := newHost(t, testsite.AppOptions{IP: "127.0.0.2"})
	h.SetPageTime(5 * time.Millisecond) // Some requests are under way at each moment.
	h.ExpectsNoVisits.Store(true)
	warm := time.Now().Add(warmingTime)
	h.Handle(nil, func(w http.ResponseWriter, _ *http.Request) {
		if time.Now().Before(warm) {
			w.WriteHeader(http.StatusServiceUnavailable)
		} else if h.PassedChecks.Add(1) == fleetRise {
			h.ExpectsNoVisits.Store(false)
		}
	})
	h.set(t, testsite.Healthy)
	return h
}

// awaitWarm is for a host without an agent.
func awaitWarm(h *host) {
	time.Sleep(warmingTime)
	h.ExpectsNoVisits.Store(false)
}

// awaitVisit waits until a visitor has come to a host.
func (f *fleet) awaitVisit(t *testing.T, h *host) {
	t.Helper()
	for limit := time.Now().Add(30 * time.Second); h.Visits.Load() == 0; time.Sleep(20 * time.Millisecond) {
		if time.Now().After(limit) {
			t.Error("a host gets no requests")
			return
		}
		_, _ = lbtest.Get(t.Context(), f.port) // There may be no load yet.
	}
}

// byAgent has hosts end by a signal to their agent, as at a shutdown.
func (f *fleet) byAgent(*testing.T) registerFunc {
	return func(t *testing.T, name string, h *host) (end func()) {
		t.Helper()
		return f.startAgent(t, name, h, nil)
	}
}

// startAgent starts the agent of a host.
func (f *fleet) startAgent(t *testing.T, name string, h *host, environ []string, args ...string) (stop func()) {
	t.Helper()
	agent := nodetest.NewProcess(t, f.log, append(os.Environ(), environ...), append([]string{
		raceProgram(t), "register", "--endpoints", f.url, "--key", "/services/web/" + name, "--value", h.Addr(),
		"--check", "http://" + h.Addr() + "/healthz", "--check-interval=100ms", fmt.Sprint("--rise=", fleetRise),
	}, args...)...)
	agent.Patience = time.Minute // The balancer has to let go of the host first.
	agent.Run(t)
	return func() { agent.Stop(t, syscall.SIGTERM) }
}

// byMetadata has the cloud tell a host that its machine ends. Its group waits until the agent lets it go on.
func (f *fleet) byMetadata(*testing.T) registerFunc {
	return func(t *testing.T, name string, h *host) (end func()) {
		t.Helper()
		aws := cloudtest.StartAWS(t)
		stop := f.startAgent(t, name, h, aws.Environ(), "--cloud=aws", "--lifecycle-hook=drain")
		return func() {
			aws.SetStates("", "Terminating:Wait")
			aws.Set("autoscaling/target-lifecycle-state", "Terminated")
			lbtest.Eventually(t, time.Minute, name+" may end", func() bool { return aws.Completed() != "" })
			h.set(t, testsite.Dead) // Before the agent: it runs until the machine is off.
			stop()
		}
	}
}

// byMessages has an autoscaling group tell of its machines by a queue. They only have an entry, which they write when they work.
func (f *fleet) byMessages(t *testing.T) registerFunc {
	t.Helper()
	queue := new(hookstest.SQS)
	aws := hookstest.New(t, queue)
	hooks := nodetest.NewProcess(t, f.log, append(os.Environ(), aws.Environ()...), raceProgram(t), "hooks", "--queue=http://127.0.0.1/queue", "--endpoints", f.url)
	hooks.Run(t)
	t.Cleanup(func() { hooks.Stop(t, syscall.SIGTERM) })
	c := nodetest.NewClient(t, f.url)
	transit := func(t *testing.T, id, transition string) {
		t.Helper()
		queue.Send(aws.Begin(id+transition, id, transition, ""))
		lbtest.Eventually(t, time.Minute, id+" "+transition, func() bool { return !aws.Waits(id + transition) })
	}
	return func(t *testing.T, name string, h *host) (end func()) {
		t.Helper()
		awaitWarm(h)
		nodetest.Set(t, c, "/services/web/"+name, h.Addr())
		transit(t, name, "LAUNCHING")
		return func() { transit(t, name, "TERMINATING") }
	}
}
