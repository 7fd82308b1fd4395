package main

import (
	"fmt"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"rollcall/internal/server/node/nodetest"
	"rollcall/lbsync/lbtest"
)

// operatorsConf is a main file whose backends are in another one, which lbsync keeps. Without idle-close-on-response a reload may cut a
// client's next request off, whoever has asked for it.
var operatorsConf = lbtest.HAProxy{
	Socket: "DIR/r", Global: []string{"hard-stop-after 30s"}, Defaults: []string{"option idle-close-on-response"}, Bind: "127.0.0.1:PORT", Backend: "frontends",
}.Text()

const besideConf = `endpoints: [NODE]
name: lb1
services: {frontends: {prefix: /frontends}}
haproxy:
  - {config: DIR/pools.cfg, services: [frontends], runtime_socket: DIR/r, master_socket: DIR/m, check: [HAPROXY, -c, -f, DIR/haproxy.cfg, -f, "{file}"]}
`

// A deploySite is a HAProxy under load whose hosts are exchanged one by one, and which others reload.
type deploySite struct {
	goneSite
	haproxy lbtest.Daemon
	port    string
	hosts   []*lbtest.Backend
}

func newDeploySite(t *testing.T) *deploySite {
	t.Helper()
	s := &deploySite{fleet: newFleet(t), dir: lbtest.ShortDir(t), port: lbtest.FreePort(t)}
	program := lbtest.Program(t, "haproxy")
	fill := strings.NewReplacer("NODE", s.url, "DIR", s.dir, "PORT", s.port, "HAPROXY", program)
	main, pools := s.write(t, "haproxy.cfg", fill.Replace(operatorsConf)), s.write(t, "pools.cfg", "backend frontends\n")
	s.haproxy = lbtest.Start(t, program, "-W", "-S", filepath.Join(s.dir, "m"), "-f", main, "-f", pools)
	for range 6 {
		s.add(t)
	}
	start(t, testEnv([]string{"lbsync", "--adopt", "--config", s.write(t, "lbsync.yaml", fill.Replace(besideConf))}))
	s.applied("/frontends/fe5", "--quiet").wantCode(t, 0)
	return s
}

func (s *deploySite) add(t *testing.T) {
	t.Helper()
	key := fmt.Sprintf("fe%d", len(s.hosts))
	s.hosts = append(s.hosts, lbtest.NewBackend(t, key, "127.0.0.2"))
	nodetest.Set(t, s.Client, "/frontends/"+key, s.hosts[len(s.hosts)-1].Addr)
}

// awaitGone waits until a host may be stopped, and returns when that was.
func (s *deploySite) awaitGone(key string) time.Time {
	s.t.Helper()
	s.want("applied --gone "+key, 0)
	return time.Now()
}

// A host may be stopped when `applied --gone` has succeeded, whoever reloads HAProxy at whatever moment: no request comes later,
// and none fails.
func TestGoneWhileOthersReload(t *testing.T) {
	t.Parallel()
	const hosts, gap, reloadEvery = 16, 200 * time.Millisecond, 7 // An odd number of changes, so that reloads meet both kinds.
	s := newDeploySite(t)
	load := lbtest.StartLoad(t, s.port, 200)
	var stopping sync.WaitGroup
	var gone [hosts]time.Time
	for n := range 2 * hosts {
		time.Sleep(gap)
		if n%reloadEvery == 1 {
			if err := syscall.Kill(s.haproxy.PID, syscall.SIGUSR2); err != nil {
				t.Error(err)
			}
		}
		if n%2 == 0 {
			s.add(t)
			continue
		}
		key := fmt.Sprintf("/frontends/fe%d", n/2)
		nodetest.Remove(t, s.Client, key)
		stopping.Go(func() { gone[n/2] = s.awaitGone(key) })
	}
	stopping.Wait()
	enough := load.Done() + 2*len(s.hosts)
	lbtest.Eventually(t, patience, "each host has had its turn", func() bool { return load.Done() > enough })
	for i, at := range gone {
		if late := s.hosts[i].LastRequest().Sub(at); late > 0 {
			t.Errorf("fe%d had a request %v after it was gone", i, late)
		}
	}
	if failed := load.Stop(); len(failed) > 0 {
		t.Errorf("%d of %d requests have failed: %q", len(failed), load.Done(), failed[0])
	}
}
