//go:build linux

package e2e

import (
	"errors"
	"flag"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"rollcall/internal/test/testsite"

	"golang.org/x/sync/semaphore"
)

var (
	allApps      = flag.Bool("apps.all", false, "run TestApps with all frameworks, and not only with Django")
	appsViaNginx = flag.Bool("apps.nginx", false, "join the load balancers of TestApps and TestAppSettings with a fresh nginx")
)

// appBalancer returns the options of a load balancer in front of the applications.
func appBalancer(name string) testsite.BalancerOptions {
	return testsite.BalancerOptions{Name: name, Nginx: *appsViaNginx, IsFresh: true}
}

// A framework has a section in frameworks.md, and an application in testdata/apps.
type framework struct {
	name string
	// language is that of the page's code, and healthFile the application's file with that code.
	language, healthFile string
	// workers is how many requests a host serves concurrently.
	workers  int
	joinArgs []string
}

func (f framework) source() string { return filepath.Join("testdata", "apps", f.name) }

func (f framework) healthPath() string { return f.joinArgs[slices.Index(f.joinArgs, "--check")+1] }

// documentedFrameworks reads the join commands from the page, and checks that the applications have its code.
func documentedFrameworks(t *testing.T) []framework {
	t.Helper()
	all := []framework{
		{name: "django", language: "python", healthFile: "shop.py", workers: 3},
		{name: "rails", language: "ruby", healthFile: "shop.rb", workers: 3},
		{name: "express", language: "js", healthFile: "shop.js", workers: 1},
		{name: "php", language: "php", healthFile: "health.php", workers: 3},
		{name: "tomcat", language: "java", healthFile: "Shop.java", workers: 3},
	}
	page := openDocument(t, "docs/guides/frameworks.md")
	for i, f := range all {
		source, err := os.ReadFile(filepath.Join(f.source(), f.healthFile))
		must(t, err)
		code := page.take(f.language, "")
		if !strings.Contains(string(source), code.text) {
			t.Errorf("%s: %s does not have this code", code.where, f.healthFile)
		}
		all[i].joinArgs = strings.Fields(page.sh("registry join").text)[2:]
	}
	return all
}

// TestApps puts real applications with their production settings behind a joined cluster, and compares that with a static HAProxy.
// To run one scenario: -run TestApps/rails/overload -apps.all.
func TestApps(t *testing.T) {
	runsIdle(t) // Pages sleep.
	frameworks := documentedFrameworks(t)
	if !*allApps {
		frameworks = frameworks[:1]
	}
	queue := semaphore.NewWeighted(3)
	for _, f := range frameworks {
		t.Run(f.name, func(t *testing.T) {
			enqueue(t, queue, 1)
			if inNamespaces(t, "-apps.all", fmt.Sprint("-apps.nginx=", *appsViaNginx)) {
				startAppSite(t, f).runScenarios(t)
			}
		})
	}
}

// beyondNginx are the scenarios that need what nginx lacks, see docs/guides/load-balancers.md.
// It cannot tell hung hosts from busy ones, and repeats a GET
// that a host has not answered.
var beyondNginx = []string{"deadlock", "crash"}

func (s *appSite) runScenarios(t *testing.T) {
	t.Helper()
	for _, scenario := range []struct {
		name string
		run  func(*testing.T)
	}{
		{"health path", s.healthPath},
		{"poor paths", s.poorPaths},
		{"address", s.visitorAddress},
		{"good deploy", s.goodDeploy},
		{"broken restart", s.brokenRestart},
		{"broken reload", s.brokenReload},
		{"busy", s.busyWorkers},
		{"busy without canary", s.busyWithoutCanary},
		{"overload", s.overload},
		{"hang", s.hang},
		{"deadlock", s.deadlock},
		{"stream", s.streamAcrossReloads},
		{"crash", s.crash},
	} {
		if *appsViaNginx && slices.Contains(beyondNginx, scenario.name) {
			continue
		}
		t.Run(scenario.name, func(t *testing.T) {
			s.awaitHealthy(t)
			t.Log("begins at", time.Now().Format(time.StampMilli))
			scenario.run(t)
		})
	}
}

// The page's check reaches the application's code, and starts no session.
func (s *appSite) healthPath(t *testing.T) {
	t.Helper()
	for _, h := range s.ours.hosts {
		checks := h.count(t, s.framework.healthPath())
		if checks == 0 || h.sessions(t) > 0 {
			t.Errorf("%d checks have reached the code of %s, which has %d sessions", checks, h.name, h.sessions(t))
		}
	}
}

// A join warns of a path that only redirects or starts a session. Checks of a long page raise no exception.
func (s *appSite) poorPaths(t *testing.T) {
	t.Helper()
	m, said := s.join(t, s.static.hosts[0], "trial", "--check", "/account")
	defer stopJoinedAgent(t, m)
	if !strings.Contains(said, "redirect") {
		t.Errorf("join does not mention the redirect:\n%s", said)
	}
	h := s.static.hosts[1]
	m, said = s.join(t, h, "trial", "--check", "/")
	defer stopJoinedAgent(t, m)
	if !strings.Contains(said, "session") {
		t.Errorf("join does not mention the session:\n%s", said)
	}
	pollSlowly(t, 20*time.Second, "five checks reach the home page", func() bool { return h.count(t, "/") >= 5 })
	if h.sessions(t) == 0 {
		t.Error("the home page starts no session")
	}
	if n := strings.Count(h.read(t, "log"), "ClientAbortException"); n > 0 {
		t.Errorf("%d of %d checks have raised an exception", n, h.count(t, "/"))
	}
}

func (s *appSite) visitorAddress(t *testing.T) {
	t.Helper()
	for _, port := range s.ours.ports {
		v := visitApp(t.Context(), port, appPage(0))
		if !strings.HasSuffix(v.Body, " "+v.IP) {
			t.Errorf("%s claims to be %s, and the application answers %q", v.IP, claimedAddress, v.Body)
		}
	}
}

func (s *appSite) goodDeploy(t *testing.T) {
	t.Helper()
	var finished time.Time
	ours, _ := s.visitDuring(t, lightAppLoad, func() {
		for _, h := range s.ours.hosts {
			s.deploy(t, h)
		}
		finished = time.Now()
		time.Sleep(time.Second)
	})
	if ours.Lost() > 0 {
		t.Errorf("the deploy has lost %d requests", ours.Lost())
	}
	for _, v := range ours.After(finished) {
		if !strings.HasPrefix(v.Body, nextAppRelease) {
			t.Errorf("after the deploy, a visitor gets %q", v.Body)
		}
	}
	s.wantIdleCanary(t, ours)
}

// deploy puts a good release on a host.
func (s *appSite) deploy(t *testing.T, h *appHost) {
	t.Helper()
	must(t, s.run(t, deployLine(t, "drain", h)))
	h.install(t, nextAppRelease)
	h.restart(t)
	must(t, s.run(t, deployLine(t, "undrain", h)))
}

func (s *appSite) brokenRestart(t *testing.T) {
	t.Helper()
	s.brokenDeploy(t, func(h *appHost) {
		h.restart(t)
		h.awaitStatus(t, http.StatusInternalServerError) // Otherwise a slow start alone would stop the deploy.
	})
}

func (s *appSite) brokenReload(t *testing.T) {
	t.Helper()
	s.brokenDeploy(t, func(h *appHost) { h.reload(t) })
}

// brokenDeploy expects the first host's undrain to time out, and that host to stay out. Then it goes back as deploy.md says.
func (s *appSite) brokenDeploy(t *testing.T, activate func(*appHost)) {
	t.Helper()
	const exitTimeout = 5
	h := s.ours.hosts[0]
	defer s.deploy(t, h)
	var err error
	var stopped time.Time
	ours, _ := s.visitDuring(t, lightAppLoad, func() {
		must(t, s.run(t, deployLine(t, "drain", h)))
		h.install(t, brokenAppRelease)
		activate(h)
		err = s.run(t, deployLine(t, "undrain", h)+" --wait 8s")
		stopped = time.Now()
		h.awaitStatus(t, http.StatusInternalServerError)
		time.Sleep(2 * time.Second)
	})
	if exit, ok := errors.AsType[*exec.ExitError](err); !ok || exit.ExitCode() != exitTimeout {
		t.Errorf("the deploy does not stop at the first host with a timeout: undrain returns %v", err)
	}
	if later := ours.After(stopped); later.Lost() > 0 {
		t.Errorf("after undrain has returned: %v", later)
	}
}

var drainAdvice = regexp.MustCompile(`(?i)registry drain|\bdrain (it|them|the)\b`)

// Long reports occupy all workers of all hosts.
func (s *appSite) busyWorkers(t *testing.T) {
	t.Helper()
	const length = 12 * time.Second
	var status string
	var reports sync.WaitGroup
	defer reports.Wait()
	for _, h := range slices.Concat(s.ours.hosts, s.static.hosts) {
		for range s.framework.workers {
			reports.Go(func() { visitApp(t.Context(), h.port, appPage(length)) })
		}
	}
	ours, static := s.visitDuring(t, lightAppLoad, func() {
		end := time.After(length + 4*time.Second)
		time.Sleep(length - 3*time.Second)
		status, _ = s.Run(t.Context(), "status") // A problem sets its exit code.
		<-end
	})
	if static.Slowest() < length-2*time.Second {
		t.Error("the twin's workers were not all busy")
	}
	if !strings.Contains(status, "overloaded") || drainAdvice.MatchString(status) {
		t.Errorf("status must say \"overloaded\", and advise no drain:\n%s", status)
	}
	wantNoMoreLost(t, ours, static)
	s.wantIdleCanary(t, ours)
}

// A canary that wrongly gets the visitors would hide their loss.
func (s *appSite) busyWithoutCanary(t *testing.T) {
	t.Helper()
	s.setRoute(t, "web")
	defer s.setRoute(t, idleCanaryShares)
	s.busyWorkers(t)
}

// Visitors ask for 120 % of what the hosts can do, until they wait three times as long as a check does.
func (s *appSite) overload(t *testing.T) {
	t.Helper()
	const capacity = 5 // pages per second and host
	load := appLoad{perSecond: len(s.ours.hosts) * capacity * 120 / 100, work: time.Duration(s.framework.workers) * time.Second / capacity}
	ours, static := s.visitDuring(t, load, func() { time.Sleep(30 * time.Second) })
	if static.Slowest() < 5*time.Second {
		t.Error("the twin was not overloaded")
	}
	if ours.Slowest() > static.Slowest()*5/4 {
		t.Errorf("the slowest answer takes %v, over 1.25 times the twin's %v", ours.Slowest(), static.Slowest())
	}
	wantNoMoreLost(t, ours, static)
	s.wantIdleCanary(t, ours)
}

// One application freezes, while the kernel still accepts its connections.
func (s *appSite) hang(t *testing.T) {
	t.Helper()
	h := s.ours.hosts[1]
	twin := s.static.hosts[1]
	h.signal(syscall.SIGSTOP)
	twin.signal(syscall.SIGSTOP)
	frozen := time.Now()
	ours, static := s.visitDuring(t, appLoad{perSecond: 20}, func() {
		time.Sleep(6 * time.Second)
		h.signal(syscall.SIGCONT)
		twin.signal(syscall.SIGCONT)
	})
	var last time.Duration
	for _, v := range h.got(t, ours) {
		last = max(last, v.Sent.Sub(frozen))
	}
	t.Logf("the host got its last visitor after %v", last.Round(10*time.Millisecond))
	limit := 3 * time.Second
	if *appsViaNginx {
		limit += time.Second // It needs a check of its files, and a reload.
	}
	if last > limit {
		t.Errorf("the host has not left within %v", limit)
	}
	wantNoMoreLost(t, ours, static)
	s.wantIdleCanary(t, ours)
}

// One GET kills its process or worker. Nothing restarts a process, so this scenario is the last.
func (s *appSite) crash(t *testing.T) {
	t.Helper()
	var crashed time.Time
	ours, static := s.visitDuring(t, lightAppLoad, func() {
		visitApp(t.Context(), s.ours.ports[0], "/crash")
		visitApp(t.Context(), s.static.ports[0], "/crash")
		crashed = time.Now()
		time.Sleep(3 * time.Second)
	})
	crashes := s.canary.count(t, "/crash")
	for _, h := range s.ours.hosts {
		crashes += h.count(t, "/crash")
	}
	if crashes != 1 {
		t.Errorf("one GET has caused %d crashes", crashes)
	}
	// Chance decides on both sides which requests are inside the dying process.
	dead := crashed.Add(time.Second / 2)
	wantNoMoreLost(t, ours.After(dead), static.After(dead))
}

func wantNoMoreLost(t *testing.T, ours, static testsite.Visits) {
	t.Helper()
	if ours.Lost() > static.Lost() {
		t.Errorf("Rollcall has lost %d requests, and the static HAProxy %d", ours.Lost(), static.Lost())
	}
}

func (s *appSite) wantIdleCanary(t *testing.T, visits testsite.Visits) {
	t.Helper()
	if got := s.canary.got(t, visits); len(got) > 0 {
		t.Errorf("the canary has a share of 0, and got %d of %d visitors", len(got), len(visits))
	}
}
