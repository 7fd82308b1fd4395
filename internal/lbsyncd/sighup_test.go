package lbsyncd_test

import (
	"maps"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"rollcall/internal/lbsyncd"
	"rollcall/internal/server/node"
	"rollcall/internal/server/node/nodetest"
	"rollcall/lbsync/lbtest"
)

const realBalancers = `endpoints: [URL]
listen: 127.0.0.1:0
services:
  frontends: {prefix: /frontends}
haproxy:
  - {config: DIR/haproxy.cfg, bind: "127.0.0.1:HPORT", services: [frontends], runtime_socket: DIR/r, master_socket: DIR/m, check: [HAPROXY, -c, -f, "{file}"]}
nginx:
  - {config: DIR/conf.d/up.conf, services: [frontends], check: [NGINX, -t, -c, DIR/nginx.conf], reload: [NGINX, -s, reload, -c, DIR/nginx.conf]}
`

// startBalancers starts a node with three hosts, a HAProxy and an nginx, and writes lbsync.yaml for them.
func startBalancers(t *testing.T) *nodetest.LbsyncDir {
	t.Helper()
	n, _ := nodetest.Run(t, node.Config{Name: "n1"})
	c := nodetest.NewClient(t, n.URL())
	for _, name := range []string{"fe1", "fe2", "fe3"} {
		nodetest.Set(t, c, "/frontends/"+name, lbtest.NewBackend(t, name, "127.0.0.2").Addr)
	}
	d, hPort := &nodetest.LbsyncDir{Path: lbtest.ShortDir(t)}, lbtest.FreePort(t)
	d.Write(t, "lbsync.yaml", strings.NewReplacer("URL", n.URL(), "DIR", d.Path, "HPORT", hPort,
		"HAPROXY", lbtest.Program(t, "haproxy"), "NGINX", lbtest.Program(t, "nginx")).Replace(realBalancers))
	lbtest.StartHAProxy(t, d.File("haproxy.cfg"), hPort, "-S", d.File("m"))
	lbtest.StartNginx(t, d.Path, "up.conf", lbtest.FreePort(t))
	d.Write(t, "haproxy.cfg", "") // It is lbsync's now.
	d.Write(t, "conf.d/up.conf", "")
	return d
}

// wantCalm fails if a log has warnings or errors.
func wantCalm(t *testing.T, log *lbtest.Log) {
	t.Helper()
	for line := range strings.Lines(log.String()) {
		if strings.Contains(line, "level=WARN") || strings.Contains(line, "level=ERROR") {
			t.Error(line)
		}
	}
}

func isReady(t *testing.T, s *lbsyncd.Supervisor) bool {
	t.Helper()
	return nodetest.Answer(t, http.MethodGet, "http://"+s.Addr()+"/readyz", "") == "ok\n"
}

// reloadsOf counts the reloads of each balancer.
func reloadsOf(s *lbsyncd.Supervisor) map[string]uint64 {
	reloads := map[string]uint64{}
	for _, target := range s.Stats().Targets {
		reloads[target.Kind] = target.Reloads["success"] + target.Reloads["failure"]
	}
	return reloads
}

// A SIGHUP that changes nothing is felt by nobody: feeds and /readyz answer all the time, no balancer is reloaded, and neither that
// nor a normal start says anything at the level of warnings.
func TestSighupWithoutAChange(t *testing.T) {
	t.Parallel()
	d := startBalancers(t)
	t.Run("first run", func(t *testing.T) {
		s, _, _ := nodetest.RunLbsync(t, d)
		lbtest.Eventually(t, 30*time.Second, "lbsync is ready", func() bool { return isReady(t, s) })
	})
	s, log, reload := nodetest.RunLbsync(t, d)
	lbtest.Eventually(t, 30*time.Second, "lbsync is ready", func() bool { return isReady(t, s) })
	before := reloadsOf(s)

	stop := make(chan struct{})
	var asking sync.WaitGroup
	for _, path := range []string{"/readyz", "/feeds/traefik.json"} {
		asking.Go(func() {
			for {
				select {
				case <-stop:
					return
				default:
				}
				resp := nodetest.Request(t, http.MethodGet, "http://"+s.Addr()+path, "")
				_ = resp.Body.Close()
				if resp.StatusCode != http.StatusOK {
					t.Errorf("%s: %s", path, resp.Status)
				}
			}
		})
	}
	for n := range uint64(3) {
		former := s.Syncer()
		reload()
		lbtest.Eventually(t, 30*time.Second, "another lbsync runs", func() bool { return s.Reloads().Success == n+1 && s.Syncer() != former })
		lookedAt := s.Stats().Targets[1].LastSuccess
		lbtest.Eventually(t, 30*time.Second, "nginx was looked at", func() bool { return s.Stats().Targets[1].LastSuccess.After(lookedAt) })
	}
	close(stop)
	asking.Wait()
	if after := reloadsOf(s); !maps.Equal(after, before) {
		t.Errorf("reloads before: %v, after: %v", before, after)
	}
	wantCalm(t, log)
}
