package e2e

import (
	"context"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"rollcall/internal/server/node"
	"rollcall/internal/server/node/nodetest"
	"rollcall/internal/test/testsite"
	"rollcall/lbsync/lbtest"
	"rollcall/registry/client"
)

// balancersYAML has lbsync keep a HAProxy and an nginx that run already.
const balancersYAML = `endpoints: [http://127.0.0.1:1, NODE]
listen: LISTEN
services:
  frontends: {prefix: /frontends, max_loss: 100%}
haproxy:
  - config: DIR/haproxy.cfg
    bind: "127.0.0.1:HAPROXY"
    services: [frontends]
    check: [HAPROXYBIN, -c, -f, "{file}"]
    reload: [sh, -c, "kill -USR2 $(cat DIR/haproxy.pid)"]
nginx:
  - config: DIR/conf.d/frontends.conf
    services: [frontends]
    check: [NGINXBIN, -t, -c, DIR/nginx.conf]
    reload: [NGINXBIN, -s, reload, -c, DIR/nginx.conf]
`

// ownBalancers are an HAProxy and an nginx that an operator has started, and a node. One lbsync keeps both.
type ownBalancers struct {
	dir      string
	node     string
	listen   string // lbsync's probes and metrics
	balancer map[string]string
}

func startOwnBalancers(t *testing.T) *ownBalancers {
	t.Helper()
	n, _ := nodetest.Run(t, node.Config{Name: "dot"})
	s := &ownBalancers{dir: t.TempDir(), node: n.URL(), listen: "127.0.0.1:" + lbtest.FreePort(t)}
	s.balancer = map[string]string{"haproxy": lbtest.FreePort(t), "nginx": lbtest.FreePort(t)}
	if err := os.Chmod(s.dir, 0o755); err != nil { // nginx's workers are somebody else
		t.Fatal(err)
	}
	s.write(t, "lbsync.yaml", balancersYAML)
	haproxy := lbtest.StartHAProxy(t, filepath.Join(s.dir, "haproxy.cfg"), s.balancer["haproxy"])
	s.write(t, "haproxy.pid", strconv.Itoa(haproxy.PID))
	lbtest.StartNginx(t, s.dir, "frontends.conf", s.balancer["nginx"])
	return s
}

func (s *ownBalancers) write(t *testing.T, name, text string) {
	t.Helper()
	text = strings.NewReplacer("DIR", s.dir, "NODE", s.node, "LISTEN", s.listen,
		"HAPROXYBIN", lbtest.Program(t, "haproxy"), "NGINXBIN", lbtest.Program(t, "nginx"),
		"HAPROXY", s.balancer["haproxy"]).Replace(text)
	if err := os.WriteFile(filepath.Join(s.dir, name), []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

// register starts a frontend and its heartbeats. When it dies its server goes on to
// answer, so that only the lease can take it out.
func (s *ownBalancers) register(t *testing.T, name, ip string, ttl time.Duration) (die func()) {
	t.Helper()
	h := startHost(t, testsite.AppOptions{Name: name, IP: ip})
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan struct{})
	c := nodetest.NewClient(t, s.node)
	go func() {
		defer close(done)
		for tick := time.NewTicker(ttl / 4); ctx.Err() == nil; {
			if _, err := c.Set(ctx, "/frontends/"+name, h.Addr(), client.SetOptions{TTL: ttl}); err != nil && ctx.Err() == nil {
				t.Error(err)
			}
			select {
			case <-tick.C:
			case <-ctx.Done():
			}
		}
	}()
	die = func() { cancel(); <-done }
	t.Cleanup(die)
	return die
}

// only waits until a balancer sends its requests to those who are named, and to all of them.
func (s *ownBalancers) only(t *testing.T, balancer string, who ...string) {
	t.Helper()
	lbtest.Eventually(t, 20*time.Second, balancer+" serves "+strings.Join(who, " and "), func() bool {
		return lbtest.Only(t.Context(), s.balancer[balancer], who...)
	})
}

// A frontend that registers gets traffic from both balancers. One whose lease ends gets none, although it still answers.
func TestBalancersFollowTheNode(t *testing.T) {
	runsLight(t)
	s := startOwnBalancers(t)
	nodetest.StartLbsync(t, filepath.Join(s.dir, "lbsync.yaml"), "ROLLCALL_ADOPT=true")
	s.register(t, "fe1", "127.0.0.2", time.Minute)
	endHeartbeats := s.register(t, "fe2", "127.0.0.3", 2*time.Second)
	s.only(t, "haproxy", "fe1", "fe2")
	s.only(t, "nginx", "fe1", "fe2")
	endHeartbeats()
	s.only(t, "haproxy", "fe1")
	s.only(t, "nginx", "fe1")
}
