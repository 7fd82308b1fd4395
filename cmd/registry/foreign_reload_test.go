package main

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"rollcall/internal/node/nodetest"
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
	took    chan time.Duration // how long each host took to be gone
}

func newDeploySite(t *testing.T) *deploySite {
	t.Helper()
	s := &deploySite{goneSite: goneSite{fleet: newFleet(t), dir: lbtest.ShortDir(t)}, port: lbtest.FreePort(t), took: make(chan time.Duration, 1000)}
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

// stopHost removes a host and waits until it may be stopped. Requests that come later are errors.
func (s *deploySite) stopHost(t *testing.T, i int, end <-chan struct{}) {
	t.Helper()
	key, began := fmt.Sprintf("/frontends/fe%d", i), time.Now()
	got := runCommand(t.Context(), testEnv([]string{"applied", "--gone", "--endpoints", s.url, "--timeout", "30s", key}))
	gone := time.Now()
	if got.code != 0 {
		t.Errorf("%s: exit code %d: %s", key, got.code, got.stderr)
		return
	}
	s.took <- gone.Sub(began)
	<-end
	if late := s.hosts[i].LastRequest().Sub(gone); late > 0 {
		t.Errorf("%s had a request %v after it was gone", key, late)
	}
}

// A host may be stopped when `applied --gone` has succeeded, whoever reloads HAProxy at whatever moment: no request comes later,
// and none fails.
func TestGoneWhileOthersReload(t *testing.T) {
	const changes, gap, reloadEvery = 75, 200 * time.Millisecond, 3 * time.Second
	s := newDeploySite(t)
	load := lbtest.StartLoad(t, s.port, 400)
	tick, reload := time.NewTicker(gap), time.NewTicker(reloadEvery)
	defer tick.Stop()
	defer reload.Stop()
	var stopping sync.WaitGroup
	end := make(chan struct{})
	for removed, n := 0, 0; n < changes; {
		select {
		case <-reload.C:
			if err := syscall.Kill(s.haproxy.PID, syscall.SIGUSR2); err != nil {
				t.Fatal(err)
			}
		case <-tick.C:
			if n++; n%2 == 1 {
				s.add(t)
				continue
			}
			nodetest.Remove(t, s.Client, fmt.Sprintf("/frontends/fe%d", removed))
			host := removed
			stopping.Go(func() { s.stopHost(t, host, end) })
			removed++
		}
	}
	var took []time.Duration
	for range changes / 2 {
		select {
		case one := <-s.took:
			took = append(took, one)
		case <-time.After(30 * time.Second):
		}
	}
	slices.Sort(took)
	t.Logf("%d hosts were gone after %v in the middle, %v at most", len(took), took[len(took)/2], took[len(took)-1])
	close(end)
	stopping.Wait()
	if failed := load.Stop(); len(failed) > 0 {
		t.Errorf("%d of %d requests have failed: %q", len(failed), load.Done(), failed[0])
	}
}
