//go:build linux

package e2e

import (
	"flag"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"rollcall/internal/test/testenv"
	"rollcall/internal/test/testsite"
	"rollcall/lbsync/lbtest"
)

const (
	// appIP is the quick start's first node. Here the hosts have that address too.
	appIP = "10.0.0.1"
	// appVariable is set inside the namespaces of [inNamespaces].
	appVariable = "TEST_APP"
	// asIfHTTPS tells the application what a frontend with a certificate does.
	asIfHTTPS = "http-request set-header X-Forwarded-Proto https"
)

// inNamespaces runs a subtest again with some flags, its own processes and a network without a way out, and returns true there.
func inNamespaces(t *testing.T, flags ...string) bool {
	t.Helper()
	if os.Getenv(appVariable) != "" {
		lbtest.IP(t, "link", "set", "lo", "up")
		lbtest.IP(t, "address", "add", appVisitorNet+"1/24", "dev", "lo")
		lbtest.IP(t, "link", "add", "eth0", "up", "type", "veth", "peer", "name", "eth1")
		lbtest.IP(t, "link", "set", "eth1", "up")
		lbtest.IP(t, "address", "add", appIP+"/24", "dev", "eth0")
		return true
	}
	testenv.Root(t)
	pattern := strings.ReplaceAll(t.Name(), "/", "$/") + "$"
	if levels := strings.SplitN(flag.Lookup("test.run").Value.String(), "/", 3); len(levels) == 3 {
		pattern += "/" + levels[2]
	}
	// The shell is the first process, and collects orphans.
	cmd := exec.CommandContext(t.Context(), "unshare", "--net", "--pid", "--kill-child", "--mount-proc", "sh", "-c", `"$@"; exit`, "sh",
		os.Args[0], "-test.run="+pattern, "-test.v", "-site.program="+*siteProgram)
	cmd.Args = append(cmd.Args, flags...)
	cmd.Env = append(os.Environ(), appVariable+"=1")
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	cmd.Stdout = t.Output()
	cmd.Stderr = cmd.Stdout
	must(t, cmd.Run())
	return false
}

// An appSide is three hosts, and the ports of their two load balancers.
type appSide struct {
	hosts []*appHost
	ports []string
}

// An appSite has an application behind a joined cluster, and its twin behind static HAProxys with a TCP check.
type appSite struct {
	*site
	framework    framework
	ours, static appSide
	// canary has a share of 0.
	canary *appHost
}

func startAppSite(t *testing.T, f framework) *appSite {
	t.Helper()
	s := &appSite{framework: f, site: startSite(t, testsite.Options{Places: []testsite.Place{{IP: appIP}}})}
	build := buildApp(t, f)
	var servers []string
	for _, name := range []string{"vm3", "vm4", "vm5"} {
		twin := startAppHost(t, name+"-twin", build, f.workers)
		servers = append(servers, appIP+":"+twin.port)
		s.static.hosts = append(s.static.hosts, twin)
		s.ours.hosts = append(s.ours.hosts, startAppHost(t, name, build, f.workers))
	}
	s.canary = startAppHost(t, "vm8", build, f.workers)
	for _, h := range s.ours.hosts {
		s.joinAsDocumented(t, h, "web")
	}
	s.joinAsDocumented(t, s.canary, "canary")
	for _, name := range []string{"vm6", "vm7"} {
		b := s.joinBalancer(t, appBalancer(name))
		if !*appsViaNginx { // nginx passes on what the visitors say.
			must(t, b.AddRule(asIfHTTPS))
		}
		must(t, b.Start(t.Context()))
		s.ours.ports = append(s.ours.ports, b.Port)
		twin := startStaticSide(t, "http", "web", asIfHTTPS+"\noption forwardfor\n"+staticBackend("web", "timeout server 50s", servers))
		s.static.ports = append(s.static.ports, twin)
	}
	s.ours.awaitHosts(t)
	s.setRoute(t, idleCanaryShares)
	return s
}

const idleCanaryShares = "web=100 canary=0"

func (s *appSite) setRoute(t *testing.T, shares string) {
	t.Helper()
	must(t, s.run(t, "registry route set "+appDomain+" "+shares+" --wait 1m"))
}

// run runs an administrator's command line.
func (s *appSite) run(t *testing.T, line string) error {
	t.Helper()
	_, err := s.Run(t.Context(), strings.Fields(line)[1:]...)
	return err
}

func (s *appSite) joinAsDocumented(t *testing.T, h *appHost, service string) {
	t.Helper()
	if _, said := s.join(t, h, service); !strings.Contains(said, "Registered") || strings.Contains(said, "Warning") {
		t.Errorf("the page's join of %s says:\n%s", h.name, said)
	}
}

// join runs the page's command with the host's port. Further flags override those of the page.
func (s *appSite) join(t *testing.T, h *appHost, service string, flags ...string) (m *testsite.Machine, said string) {
	t.Helper()
	args := slices.Concat(s.framework.joinArgs, []string{"--port", h.port}, flags)
	m, said, err := s.RunJoin(t.Context(), h.name, service, args...)
	if !strings.Contains(said, "unknown flag: --check-host") {
		must(t, err)
		return m, said
	}
	// An older -site.program has failed here, but can show the other scenarios with the setting in its file.
	at := slices.Index(args, "--check-host")
	args = slices.Delete(args, at, at+2)
	m, _, err = s.RunJoin(t.Context(), h.name, service, append(args, "--no-start")...)
	must(t, err)
	must(t, m.Edit("etc/rollcall/register.d/"+service+".yaml", "fast_check:", "check_host: "+appDomain+"\nfast_check:"))
	_, _, err = s.RunJoin(t.Context(), h.name, service, append(args, "--wait=0")...)
	must(t, err)
	return m, said
}

// stopJoinedAgent ends the agent that a join has started, and waits until it has removed its entry.
func stopJoinedAgent(t *testing.T, m *testsite.Machine) {
	t.Helper()
	text, err := os.ReadFile(m.Path("run/rollcall-host.pid"))
	must(t, err)
	pid, err := strconv.Atoi(strings.TrimSpace(string(text)))
	must(t, err)
	must(t, syscall.Kill(pid, syscall.SIGTERM))
	pollSlowly(t, time.Minute, "the agent of "+m.Name+" ends", func() bool { return syscall.Kill(pid, 0) != nil })
}

// awaitHosts waits until each load balancer uses each host.
func (s appSide) awaitHosts(t *testing.T) {
	t.Helper()
	for _, h := range s.hosts {
		h.awaitStatus(t, http.StatusOK)
		for _, port := range s.ports {
			pollSlowly(t, time.Minute, fmt.Sprintf("port %s sends visitors to %s", port, h.name), func() bool {
				var visits testsite.Visits
				for range s.hosts {
					visits = append(visits, visitApp(t.Context(), port, appPage(0)))
				}
				return len(h.got(t, visits)) > 0
			})
		}
	}
}

// awaitHealthy is the start of each scenario.
func (s *appSite) awaitHealthy(t *testing.T) {
	t.Helper()
	s.ours.awaitHosts(t)
	s.static.awaitHosts(t)
	for _, h := range s.ours.hosts {
		must(t, s.run(t, "registry applied /services/web/"+h.name+" --healthy"))
	}
}

// deployLine returns the drain or undrain command of deploy.md for a host.
func deployLine(t *testing.T, command string, h *appHost) string {
	t.Helper()
	for line := range strings.Lines(strings.Join(fenced(t, "deploy.md", "sh"), "")) {
		if at := strings.Index(line, "registry "+command+" web/vm4 "); at >= 0 {
			return strings.Replace(line[at:], "vm4", h.name, 1)
		}
	}
	t.Fatalf("deploy.md has no %s of web/vm4", command)
	return ""
}
