package e2e

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"rollcall/internal/base/sleep"
	"rollcall/internal/model/route"
	"rollcall/internal/test/latency"
	"rollcall/internal/test/testsite"
	"rollcall/lbsync/lbtest"
	"rollcall/lbsync/lbtest/ports"
)

// readyLimit is less than the 15 seconds after which lbsync stops waiting for routes.
const readyLimit = 13 * time.Second

var routedServices = []string{"api", "shop", "blog"}

// A routedSite has working and broken routes, and is 20 ms away from its new load balancers.
type routedSite struct {
	*site
	t     *testing.T
	relay string // the URL of the node, behind the delay
}

func startRoutedSite(t *testing.T) *routedSite {
	t.Helper()
	s := startSite(t, testsite.Options{})
	s.run(t, "set /services/web/a "+lbtest.NewBackend(t, "web", "127.0.0.2").Addr)
	for _, name := range routedServices {
		s.run(t, "set /services/"+name+"/a "+lbtest.NewBackend(t, name, "127.0.0.2").Addr)
		s.run(t, "route set --force "+name+".example.com "+name)
	}
	s.run(t, "set /services/dead/a 127.0.0.2:"+lbtest.FreePort(t))
	s.run(t, "route set --force dead.example.com dead")
	s.run(t, "route set --force missing.example.com missing")
	s.run(t, "set "+route.Name("invalid.example.com").Key()+" a=b=c")
	relay, err := latency.Relay(t.Context(), strings.TrimPrefix(s.Nodes[0].URL, "https://"), 20*time.Millisecond)
	must(t, err)
	return &routedSite{site: s, t: t, relay: "https://" + relay}
}

// addBalancer returns a load balancer that has not started, and the address of its monitoring port. An nginx has a live imported host.
func (s *routedSite) addBalancer(kind string) (b *testsite.Balancer, monitoring string) {
	t := s.t
	b = s.joinBalancer(t, testsite.BalancerOptions{Name: "lb", Nginx: kind == "nginx"})
	monitoring, err := ports.FreeAddr(t.Context())
	must(t, err, b.Write(testsite.MonitoringFile, "lbsync: "+monitoring), b.Configure("endpoints: ["+s.relay+"]"))
	if kind == "nginx" {
		pools, err := os.ReadFile(b.Pools)
		must(t, err)
		_, upstream, _ := strings.Cut(string(pools), "upstream web")
		lbtest.Serve(t, loopbackAddress.FindString(upstream), func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "imported") })
	}
	return b, monitoring
}

// awaitReady returns at the first 200.
func (s *routedSite) awaitReady(address string, limit time.Duration) {
	ctx, cancel := context.WithTimeout(s.t.Context(), limit)
	defer cancel()
	for sleep.For(ctx, 5*time.Millisecond) {
		status, _ := askPort(ctx, nil, http.MethodGet, "http://"+address+"/readyz")
		if status == http.StatusOK {
			return
		}
	}
	s.t.Errorf("%s is not ready within %v", address, limit)
}

// wantRoutes sends one request to each name with a working route.
func (s *routedSite) wantRoutes(when, port string) {
	for _, name := range routedServices {
		body, trouble := lbtest.Get(s.t.Context(), port, name+".example.com")
		if body != name {
			s.t.Errorf("%s, a visitor of %s gets %s%s", when, name, body, trouble)
		}
	}
}

// churn keeps adding routed services until stop is called.
func (s *routedSite) churn() (stop func()) {
	ctx, cancel := context.WithCancel(s.t.Context())
	host := lbtest.NewBackend(s.t, "new", "127.0.0.2").Addr
	var group sync.WaitGroup
	group.Go(func() {
		for i := 0; sleep.For(ctx, 100*time.Millisecond); i++ {
			name := fmt.Sprint("new", i)
			_, hostErr := s.Run(ctx, "set", "/services/"+name+"/a", host)
			_, routeErr := s.Run(ctx, "set", route.Name(name+".example.com").Key(), name)
			if err := cmp.Or(hostErr, routeErr); err != nil && ctx.Err() == nil {
				s.t.Error(err)
			}
		}
	})
	return func() {
		cancel()
		group.Wait()
	}
}

func TestRoutesWorkWhenReady(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"haproxy", "nginx", "haproxy with churn", "nginx with churn"} {
		t.Run(name, func(t *testing.T) {
			runsLight(t)
			kind, hasChurn := strings.CutSuffix(name, " with churn")
			s := startRoutedSite(t)
			b, monitoring := s.addBalancer(kind)
			if hasChurn {
				defer s.churn()()
			}
			must(t, b.Start(t.Context()))
			var probes sync.WaitGroup
			for port, address := range map[string]string{"lbsync's port": b.Status, "the monitoring port": monitoring} {
				probes.Go(func() {
					s.awaitReady(address, readyLimit)
					s.wantRoutes("after the first 200 at "+port, b.Port)
				})
			}
			probes.Wait()
		})
	}
}

// A later route, and a restart while the registry hangs, reach all load balancers together.
func TestBalancerStaysReady(t *testing.T) {
	runsLight(t)
	s := startRoutedSite(t)
	b, monitoring := s.addBalancer("haproxy")
	must(t, b.Start(t.Context()))
	s.awaitReady(monitoring, readyLimit)
	s.awaitReady(b.Status, readyLimit)
	s.run(t, "set /services/late/a "+lbtest.NewBackend(t, "late", "127.0.0.2").Addr)
	s.run(t, "route set --force late.example.com late")
	lbtest.Eventually(t, 30*time.Second, "the later route works", func() bool {
		for _, address := range []string{monitoring, b.Status} {
			if status, body := askPort(t.Context(), nil, http.MethodGet, "http://"+address+"/readyz"); status != http.StatusOK {
				t.Fatalf("while a later route loads, %s says %d %s", address, status, body)
			}
		}
		body, _ := lbtest.Get(t.Context(), b.Port, "late.example.com")
		return body == "late"
	})
	_, err := b.Lbsync.End(syscall.SIGTERM)
	must(t, err, s.Nodes[0].Signal(syscall.SIGSTOP), b.Lbsync.Start())
	s.awaitReady(monitoring, 4*time.Second)
	s.wantRoutes("after a restart", b.Port)
}

func TestRoutesWorkWhenJoinReturns(t *testing.T) {
	runsLight(t)
	s := startRoutedSite(t)
	m := newRootDir(t, "lb")
	m.installHAProxy()
	m.write(testsite.MonitoringFile, "lbsync: ''")
	port := lbtest.FreePort(t)
	token := printedToken.FindString(s.run(t, "token create --role balancer"))
	join := func(flags ...string) {
		t.Helper()
		ctx, cancel := context.WithTimeout(t.Context(), readyLimit)
		defer cancel()
		cmd := exec.CommandContext(ctx, cmp.Or(*siteProgram, "registry"), "join", s.Nodes[0].URL, "--token", token,
			"--root", m.root, "--name", m.name, "--service", "web", "--bind", "127.0.0.1:"+port)
		cmd.Args = append(cmd.Args, flags...)
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("%v\n%s", err, out)
		}
	}
	join("--no-start")
	edits := strings.NewReplacer("127.0.0.1:4002", "127.0.0.1:0", s.Nodes[0].URL, s.relay)
	m.write(testsite.LbsyncFile, edits.Replace(m.read(testsite.LbsyncFile)))
	join()
	s.wantRoutes("after the join", port)
	join()
	s.wantRoutes("after a repeated join", port)
}
