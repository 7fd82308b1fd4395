package e2e

import (
	"cmp"
	"context"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"rollcall/internal/model/dirs"
	"rollcall/internal/server/node/nodetest"
	"rollcall/internal/test/testsite"
	"rollcall/lbsync/lbtest"
)

var siteProgram = flag.String("site.program", "", "absolute `path` of the build that test sites run; default: that of this tree")

// A site is a cluster of [testsite] for a test. Its machines have the settings of "registry join", except for those that the test names.
type site struct {
	*testsite.Site
	balancers []*testsite.Balancer
	hosts     []*host // those of addHost and addNamed

	owner *testing.T // Applications outlast the subtest that starts them.
}

// startSite starts a site that ends with the test. A failed test shows its logs.
func startSite(t *testing.T, o testsite.Options) *site {
	t.Helper()
	lbtest.Program(t, "haproxy")
	o.Program = cmp.Or(o.Program, *siteProgram)
	s, err := testsite.Start(t.Context(), o)
	must(t, err)
	t.Cleanup(func() {
		if t.Failed() {
			t.Log(s.Logs())
		}
		noError(t, s.Close())
	})
	return &site{Site: s, owner: t}
}

// twoServices are the options of most sites.
var twoServices = testsite.Options{Services: []string{defaultService, nextService}}

var (
	withHAProxy = testsite.BalancerOptions{Name: "haproxy"}
	withNginx   = testsite.BalancerOptions{Name: "nginx", Nginx: true}
	// withFreshNginx is set up by the join alone.
	withFreshNginx = testsite.BalancerOptions{Name: "nginx", Nginx: true, IsFresh: true}
)

// joinBalancer returns a load balancer with more settings in lbsync.yaml. It has not started.
func (s *site) joinBalancer(t *testing.T, o testsite.BalancerOptions, settings ...string) *testsite.Balancer {
	t.Helper()
	if o.Nginx {
		lbtest.Program(t, "nginx")
	}
	b, err := s.JoinBalancer(t.Context(), o)
	must(t, err)
	for _, one := range settings {
		must(t, b.Configure(one))
	}
	s.balancers = append(s.balancers, b)
	return b
}

// addBalancer joins a load balancer, and starts it.
func (s *site) addBalancer(t *testing.T, o testsite.BalancerOptions, settings ...string) *testsite.Balancer {
	t.Helper()
	b := s.joinBalancer(t, o, settings...)
	must(t, b.Start(t.Context()))
	return b
}

// A host is an application. If it has joined, it also has a machine with an agent. If it is only listed, it has a key.
type host struct {
	*testsite.App
	testsite.Host
}

// label returns what messages call the host.
func (h *host) label() string { return dirs.HostName(h.Key) }

// workersPerHost is for hosts that can be overloaded.
const workersPerHost = 4

// newHost returns an application that is dead, and that no registry knows.
func newHost(t *testing.T, o testsite.AppOptions) *host {
	t.Helper()
	app, err := testsite.NewApp(t.Context(), o)
	must(t, err)
	h := &host{App: app}
	t.Cleanup(func() { h.set(t, testsite.Dead) })
	return h
}

// startHost returns a healthy application that no registry knows.
func startHost(t *testing.T, o testsite.AppOptions) *host {
	t.Helper()
	h := newHost(t, o)
	must(t, h.Set(t.Context(), testsite.Healthy))
	return h
}

func (h *host) set(t *testing.T, c testsite.Condition) {
	t.Helper()
	noError(t, h.Set(t.Context(), c))
}

// join gives a host a machine, with more settings for its agent. The agent has not started.
func (s *site) join(ctx context.Context, h *host, settings string) error {
	joined, err := s.JoinHost(ctx, testsite.HostOptions{Name: h.Name, Service: h.Service, Address: h.Addr(), Check: testsite.CheckPath})
	if err != nil {
		return err
	}
	h.Host = *joined
	return h.Configure(settings)
}

// list registers a host without an agent and a TTL.
func (s *site) list(t *testing.T, h *host) *host {
	t.Helper()
	h.Key = s.keyOf(h)
	nodetest.Set(t, s.Client, h.Key, h.Addr())
	return h
}

func (s *site) keyOf(h *host) string {
	return s.Prefix(cmp.Or(h.Service, s.Services[0])) + "/" + h.Name
}

// add joins a host, and starts its agent.
func (s *site) add(t *testing.T, h *host, settings string) *host {
	t.Helper()
	must(t, s.join(t.Context(), h, settings))
	must(t, h.Agent.Start())
	s.hosts = append(s.hosts, h)
	return h
}

// addNamed starts a healthy host with its agent.
func (s *site) addNamed(t *testing.T, name, service, settings string) *host {
	t.Helper()
	return s.add(t, startHost(s.owner, testsite.AppOptions{Name: name, Service: service}), settings)
}

// addHost starts the next of the hosts h0, h1 and so on. They have [workersPerHost].
func (s *site) addHost(t *testing.T, service, settings string) *host {
	t.Helper()
	return s.add(t, startNumbered(s.owner, len(s.hosts), service), settings)
}

func startNumbered(t *testing.T, number int, service string) *host {
	t.Helper()
	return startHost(t, testsite.AppOptions{Name: fmt.Sprint("h", number), Service: service, Workers: workersPerHost})
}

// ask runs an administrator's command, and returns its exit code and what it has printed.
func (s *site) ask(ctx context.Context, args ...string) (code int, output string) {
	return outcome(s.Command(ctx, args...))
}

// registry runs a command, and returns its failure.
func (s *site) registry(t *testing.T, args ...string) error {
	t.Helper()
	_, err := s.Run(t.Context(), args...)
	return err
}

// mustRun runs a command that must succeed.
func (s *site) mustRun(t *testing.T, args ...string) {
	t.Helper()
	must(t, s.registry(t, args...))
}

// run is mustRun for a command line, and returns the output.
func (s *site) run(t *testing.T, line string) string {
	t.Helper()
	out, err := s.Run(t.Context(), strings.Fields(line)...)
	must(t, err)
	return out
}

// expectExit runs a command that must end with a code and say something.
func (s *site) expectExit(t *testing.T, want int, says string, args ...string) {
	t.Helper()
	code, out := s.ask(t.Context(), args...)
	if code != want || !strings.Contains(out, says) {
		t.Errorf("%v exits with %d, want %d and %q:\n%s", args, code, want, says, out)
	}
}

// awaitExit repeats a command until it ends with a code and says something.
func (s *site) awaitExit(t *testing.T, want int, says string, args ...string) {
	t.Helper()
	pollSlowly(t, time.Minute, strings.Join(args, " ")+" says "+says, func() bool {
		code, out := s.ask(t.Context(), args...)
		return code == want && strings.Contains(out, says)
	})
}

func (s *site) backUp(t *testing.T) (file string) {
	t.Helper()
	file = filepath.Join(t.TempDir(), "backup")
	s.mustRun(t, "backup", file)
	return file
}

// restore takes the only node back to a backup.
func (s *site) restore(t *testing.T, file string) {
	t.Helper()
	n := s.Nodes[0]
	n.Kill()
	data := n.Path("var/lib/rollcall/registry")
	must(t, os.RemoveAll(data))
	s.mustRun(t, "restore", file, "--data-dir", data)
	must(t, n.Start(), n.AwaitReady(t.Context()))
}

// onNode returns the first line of a script that runs as on a site's first node.
func onNode(s *site) string {
	return "export ROLLCALL_CLIENT_CONFIG=" + s.Nodes[0].Path("etc/rollcall/client.yaml") + "\n"
}

// must ends the test at the first of some errors.
func must(t *testing.T, errs ...error) {
	t.Helper()
	for _, err := range errs {
		if err != nil {
			t.Fatal(err)
		}
	}
}
