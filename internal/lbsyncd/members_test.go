package lbsyncd_test

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"rollcall/internal/fleet/snapshot"
	"rollcall/internal/lbsyncd"
	"rollcall/internal/model/dirs"
	"rollcall/internal/server/node"
	"rollcall/internal/server/node/nodetest"
	"rollcall/internal/test/testenv"
	"rollcall/lbsync"
	"rollcall/lbsync/balancers"
	"rollcall/lbsync/config"
	"rollcall/lbsync/follow"
	"rollcall/lbsync/lbtest"
)

// A site is a node with one host, and the directory of an lbsync that reports to it.
type site struct {
	*nodetest.LbsyncDir
	registry   snapshot.Source
	supervisor *lbsyncd.Supervisor // the latest
	// afterPut is called after each write of lbsync.
	afterPut atomic.Pointer[func()]
}

func newSite(t *testing.T, n *node.Node, endpoints, host string) *site {
	t.Helper()
	s := &site{
		LbsyncDir: nodetest.NewLbsyncDir(t, endpoints),
		registry:  snapshot.Source{Client: nodetest.NewClient(t, n.URL()), Reports: dirs.Reports},
	}
	nodetest.Set(t, s.registry.Client, "/frontends/fe1", host)
	s.YAML = strings.Replace(s.YAML, "report: none", "name: lb", 1) + "    reloads: {min_gap: 10ms}\n"
	s.Write(t, "lbsync.yaml", s.YAML)
	return s
}

func startSite(t *testing.T, host string) *site {
	t.Helper()
	n, _ := nodetest.Run(t, node.Config{Name: "n1"})
	return newSite(t, n, nodetest.Endpoints(n.URL()), host)
}

// members returns their names, each with a question mark if it is silent.
func (s *site) members() string {
	all, err := s.registry.Balancers(context.Background())
	var names []string
	for _, e := range all {
		names = append(names, e.Name+map[bool]string{true: "?"}[e.Silent])
	}
	if err != nil {
		return err.Error()
	}
	return strings.Join(names, " ")
}

func (s *site) await(t *testing.T, want string) {
	t.Helper()
	lbtest.Eventually(t, time.Minute, "the members are: "+want, func() bool { return s.members() == want })
}

func (s *site) want(t *testing.T, want string) {
	t.Helper()
	if got := s.members(); got != want {
		t.Errorf("members %q, want %q", got, want)
	}
}

type watchedSource struct {
	follow.Source
	site *site
}

func (w watchedSource) Put(ctx context.Context, key, value string, ttl time.Duration) error {
	err := w.Source.Put(ctx, key, value, ttl)
	if after := w.site.afterPut.Load(); after != nil {
		(*after)()
	}
	return err
}

// run runs lbsync. Each call of reload replaces lbsync.yaml, and stop returns when lbsync has ended.
func (s *site) run(t *testing.T) (reload func(yaml string), stop func()) {
	t.Helper()
	_, log := lbtest.NewLog(t)
	supervisor, err := lbsyncd.New(t.Context(), lbsyncd.Options{Path: s.File("lbsync.yaml"), Log: log, Adopt: true, Source: func(cfg *config.Config) follow.Source {
		source, err := follow.ConfiguredSource(cfg, log)
		if err != nil {
			t.Error(err)
		}
		return watchedSource{source, s}
	}})
	if err != nil {
		t.Fatal(err)
	}
	s.supervisor = supervisor
	ctx, cancel := context.WithCancel(t.Context())
	signals, done := make(chan os.Signal), make(chan struct{})
	go func() {
		defer close(done)
		if err := supervisor.Run(ctx, signals); err != nil {
			t.Error(err)
		}
	}()
	stop = func() { cancel(); <-done }
	t.Cleanup(stop)
	return func(yaml string) {
		previous := supervisor.Syncer()
		s.Write(t, "lbsync.yaml", yaml)
		signals <- syscall.SIGHUP
		lbtest.Eventually(t, time.Minute, "the reload", func() bool { return supervisor.Syncer() != previous })
	}, stop
}

// A reload never shows the member as ended or silent. At its end, a balancer of which nothing can be seen leaves only in a pod.
func TestReloadKeepsTheMember(t *testing.T) {
	for pod, atEnd := range map[string]string{"": "lb", "127.0.0.1": ""} {
		t.Run("pod="+pod, func(t *testing.T) {
			t.Setenv("KUBERNETES_SERVICE_HOST", pod)
			s := startSite(t, "10.0.1.1")
			reload, stop := s.run(t)
			s.await(t, "lb")
			var puts atomic.Int32
			s.afterPut.Store(new(func() { s.want(t, "lb"); puts.Add(1) }))
			for _, port := range []string{"81", "82"} {
				before := puts.Load()
				reload(strings.NewReplacer("port: 8080", "port: "+port, "frontends:", "web"+port+":", "[frontends]", "[web"+port+"]").Replace(s.YAML))
				s.Has(t, "haproxy.cfg", "10.0.1.1:"+port)
				lbtest.Eventually(t, time.Minute, "a report", func() bool { return puts.Load() > before })
			}
			s.afterPut.Store(nil)
			stop()
			s.want(t, atEnd)
		})
	}
}

// What a reload removes from lbsync.yaml leaves.
func TestReloadEndsMembers(t *testing.T) {
	t.Parallel()
	s := startSite(t, "10.0.1.1")
	_, target, _ := strings.Cut(s.YAML, "haproxy:\n")
	s.Write(t, "lbsync.yaml", s.YAML+strings.Replace(target, "haproxy.cfg", "second.cfg", 1))
	reload, _ := s.run(t)
	s.await(t, "lb lb")
	reload(s.YAML)
	s.await(t, "lb")
	reload(strings.Replace(s.YAML, "name: lb", "name: renamed", 1))
	s.await(t, "renamed")
	reload(s.YAML + "report: /_other\n")
	s.await(t, "")
	s.registry.Reports = "/_other"
	s.await(t, "lb")
	reload(s.YAML + "report: none\n")
	s.await(t, "")
}

func TestOnceIsNoMember(t *testing.T) {
	t.Parallel()
	s := startSite(t, "10.0.1.1")
	cfg, err := balancers.Load(s.File("lbsync.yaml"))
	if err != nil {
		t.Fatal(err)
	}
	_, log := lbtest.NewLog(t)
	syncer, err := lbsyncd.NewSyncer(t.Context(), cfg, lbsync.Options{Logger: log})
	if err != nil {
		t.Fatal(err)
	}
	if err := syncer.Once(t.Context()); err != nil {
		t.Fatal(err)
	}
	s.want(t, "")
}

// A container is a HAProxy in a PID namespace of its own.
type container struct {
	pid          int
	port, master string
}

// startContainer also writes the lbsync.yaml for it.
func (s *site) startContainer(t *testing.T) container {
	t.Helper()
	testenv.Root(t)
	dir, haproxy := lbtest.ShortDir(t), lbtest.Program(t, "haproxy")
	c := container{port: lbtest.FreePort(t), master: dir + "/master"}
	head, _, _ := strings.Cut(s.YAML, "haproxy:\n")
	s.Write(t, "lbsync.yaml", fmt.Sprintf(`%shaproxy: [{config: %s, bind: "127.0.0.1:%s", services: [frontends], runtime_socket: %s/admin, master_socket: %s, check: ["true", "{file}"]}]`,
		head, s.File("haproxy.cfg"), c.port, dir, c.master))
	s.Write(t, "haproxy.cfg", "global\n stats socket "+dir+"/admin level admin\nfrontend f\n bind 127.0.0.1:"+c.port+"\n")
	unshare := lbtest.Start(t, "unshare", "--pid", "--fork", "--kill-child", haproxy, "-W", "-n", "100", "-S", c.master, "-f", s.File("haproxy.cfg"))
	lbtest.Eventually(t, time.Minute, "HAProxy listens", func() bool { return listens(t, "unix", dir+"/admin") })
	children, _ := os.ReadFile(fmt.Sprintf("/proc/%d/task/%[1]d/children", unshare.PID))
	var err error
	if c.pid, err = strconv.Atoi(strings.TrimSpace(string(children))); err != nil {
		t.Fatal(err)
	}
	return c
}

func listens(t *testing.T, network, addr string) bool {
	t.Helper()
	conn, err := new(net.Dialer).DialContext(t.Context(), network, addr)
	return err == nil && conn.Close() == nil
}

func (c container) signal(t *testing.T, signal syscall.Signal) {
	t.Helper()
	if err := syscall.Kill(c.pid, signal); err != nil {
		t.Fatal(err)
	}
}

func (c container) awaitServing(t *testing.T) {
	t.Helper()
	lbtest.Eventually(t, time.Minute, "HAProxy serves", func() bool { _, trouble := lbtest.Get(t.Context(), c.port); return trouble == "" })
}

func (c container) stop(t *testing.T) {
	t.Helper()
	c.signal(t, syscall.SIGTERM)
	lbtest.Eventually(t, time.Minute, "HAProxy has ended", func() bool { return syscall.Kill(c.pid, 0) != nil })
}

// A HAProxy in another container leaves with lbsync only if it has ended. In a pod it is the same.
func TestEndBesideAContainer(t *testing.T) {
	for _, pod := range []string{"", "127.0.0.1"} {
		t.Run("pod="+pod, func(t *testing.T) {
			t.Setenv("KUBERNETES_SERVICE_HOST", pod)
			begun, finish := make(chan struct{}), make(chan struct{})
			s := startSite(t, lbtest.Serve(t, "127.0.0.2:0", func(w http.ResponseWriter, r *http.Request) {
				if r.URL.Path == "/slow" {
					close(begun)
					select {
					case <-finish:
					case <-r.Context().Done():
					}
				}
				_, _ = io.WriteString(w, "fe1")
			}))
			c := s.startContainer(t)
			_, stop := s.run(t)
			c.awaitServing(t)
			s.await(t, "lb")
			stop()
			s.want(t, "lb")

			var puts atomic.Int32
			s.afterPut.Store(new(func() { puts.Add(1) }))
			_, stop = s.run(t)
			lbtest.Eventually(t, time.Minute, "member and report", func() bool { return puts.Load() >= 2 })
			conn, err := new(net.Dialer).DialContext(t.Context(), "tcp", "127.0.0.1:"+c.port)
			if err != nil {
				t.Fatal(err)
			}
			defer conn.Close()
			fmt.Fprint(conn, "GET /slow HTTP/1.0\r\n\r\n")
			<-begun
			c.signal(t, syscall.SIGUSR1)
			lbtest.Eventually(t, time.Minute, "HAProxy takes no requests", func() bool { return !listens(t, "tcp", "127.0.0.1:"+c.port) })
			stopped := make(chan struct{})
			go func() { stop(); close(stopped) }()
			select {
			case <-stopped:
				t.Error("lbsync has not waited for the last request")
			case <-time.After(time.Second):
			}
			s.want(t, "lb")
			close(finish)
			<-stopped
			s.want(t, "")
		})
	}
}

// In a pod, lbsync outlives its HAProxy for a while. No wait needs that one any more.
func TestContainerThatHasEnded(t *testing.T) {
	t.Setenv("KUBERNETES_SERVICE_HOST", "")
	s := startSite(t, lbtest.NewBackend(t, "fe1", "127.0.0.2").Addr)
	c := s.startContainer(t)
	s.run(t)
	c.awaitServing(t)
	lbtest.Eventually(t, time.Minute, "the reload has ended", func() bool { return s.supervisor.Stats().Targets[0].InSync })
	c.stop(t)
	lbtest.Eventually(t, time.Minute, "it is reported as stopped", func() bool {
		all, _ := s.registry.BalancersOf(t.Context(), "/frontends")
		return len(all) == 1 && all[0].Stopped
	})
}

// Sockets that somebody has deleted are no evidence of an end.
func TestEndWithoutSockets(t *testing.T) {
	t.Setenv("KUBERNETES_SERVICE_HOST", "")
	s := startSite(t, lbtest.NewBackend(t, "fe1", "127.0.0.2").Addr)
	c := s.startContainer(t)
	_, stop := s.run(t)
	c.awaitServing(t)
	s.await(t, "lb")
	lbtest.Eventually(t, time.Minute, "the reload has ended", func() bool { return s.supervisor.Stats().Targets[0].InSync })
	if err := os.RemoveAll(strings.TrimSuffix(c.master, "/master")); err != nil {
		t.Fatal(err)
	}
	stop()
	s.want(t, "lb")
}

// A node that runs lbsync takes its last writes, also when it no longer serves clients, and the other nodes get them.
func TestEndWithinANode(t *testing.T) {
	t.Parallel()
	other, _ := nodetest.Run(t, nodetest.Joining("other"))
	s := newSite(t, other, "", lbtest.NewBackend(t, "fe1", "127.0.0.2").Addr)
	c := s.startContainer(t)
	s.Write(t, "haproxy.cfg", "") // A node adopts no file.
	cfg := nodetest.Joining("own", other)
	cfg.Lbsync = s.File("lbsync.yaml")
	own, stop := nodetest.Run(t, cfg)
	c.awaitServing(t)
	s.await(t, "lb")
	conn, err := new(net.Dialer).DialContext(t.Context(), "tcp", "127.0.0.1:"+c.port)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	fmt.Fprint(conn, "GET / HTTP/1.1\r\n") // It keeps a worker until HAProxy's time-out.
	c.awaitServing(t)                      // HAProxy has accepted it.
	c.signal(t, syscall.SIGUSR1)
	stopped := make(chan error)
	go func() { stopped <- stop() }()
	lbtest.Eventually(t, time.Minute, "the node takes no clients", func() bool { return !listens(t, "tcp", strings.TrimPrefix(own.URL(), "http://")) })
	c.stop(t)
	if err := <-stopped; err != nil {
		t.Fatal(err)
	}
	s.await(t, "")
}
