package compare

import (
	"bytes"
	"context"
	"embed"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"rollcall/internal/test/bench/measure"
	"rollcall/internal/test/testsite"
	"rollcall/lbsync/lbtest/ports"

	"golang.org/x/sync/errgroup"
)

//go:embed config
var configs embed.FS

const (
	poolSize = 10
	// healthPath is a host's health check. livenessPath, like a TCP check, shows only that the host runs.
	healthPath, livenessPath = "/healthz", "/alive"
	// Agents check a host every checkPeriod, take it in after one good check, and out after checkFall bad ones.
	checkPeriod, checkFall = 2 * time.Second, 3
	// Leases last for ttl, and have three heartbeats in it.
	ttl = 15 * time.Second
	// grace is how long a host goes on after it has left a system that does not say when the load balancer has let go.
	grace = 3 * time.Second
	// patience is more than any system needs to serve a host.
	patience = 2 * time.Minute
)

// A system is a registry and what connects it to a load balancer.
type system interface {
	// start starts three nodes, and what else there is before any host.
	start(ctx context.Context) error
	// balance starts the load balancer and the program beside it.
	balance(ctx context.Context) error
	// join has a host register with its health check, and gives it the functions leave and crash.
	join(ctx context.Context, h *host) error
	// beat registers the i-th host of a crowd with a lease, or renews that.
	beat(ctx context.Context, i int, service, ip string, isFirst bool) error
	// pools returns a text with all addresses that the load balancer has.
	pools(ctx context.Context) (string, error)
}

type kind struct {
	name string
	of   func(*site) system
}

var kinds = []kind{
	{"Rollcall, HAProxy", func(s *site) system { return &rollcall{site: s} }},
	{"Consul, consul-template, HAProxy", func(s *site) system { return &consul{site: s, checkPath: healthPath} }},
	{"Consul, Traefik", func(s *site) system { return &traefik{consul{site: s, checkPath: livenessPath}} }},
	{"etcd, confd's way, HAProxy", func(s *site) system { return &etcd{site: s} }},
}

// A site is one system with its hosts.
type site struct {
	system                system
	net, dir              string         // such as 127.10
	program               string         // Rollcall's
	cluster               *testsite.Site // Rollcall's; nil for the others
	poolsFile, haproxyLog string
	nodes                 []*measure.Process
	balancer, beside      *measure.Process
	hosts                 [poolSize]*host     // each on a machine of its own
	made                  atomic.Int32        // hosts so far
	failsChecks           atomic.Bool         // All checks fail, and the pages work.
	primary               atomic.Pointer[int] // If it is set, the hosts of all other machines answer checks and visitors with 503.
	crowdSize             int
	hasCrowd              bool // whether it has registered

	mu        sync.Mutex
	processes []*measure.Process // guarded by mu
}

func (s *site) start(ctx context.Context, parent string, k kind) error {
	if err := s.writeConfigs(parent); err != nil {
		return err
	}
	s.system = k.of(s)
	return s.system.start(ctx)
}

// writeConfigs makes the site's directory.
func (s *site) writeConfigs(parent string) (err error) {
	if s.dir, err = os.MkdirTemp(parent, ""); err != nil {
		return err
	}
	files, err := configs.ReadDir("config")
	for _, f := range files {
		text, unread := configs.ReadFile("config/" + f.Name())
		err = errors.Join(err, unread, os.WriteFile(filepath.Join(s.dir, f.Name()), []byte(s.fill(string(text))), 0o644))
	}
	return err
}

func (s *site) fill(text string) string {
	return strings.NewReplacer("NET", s.net, "DIR", s.dir).Replace(text)
}

// run starts a program by a line with NET and DIR.
func (s *site) run(ctx context.Context, name, line string, args ...any) (*measure.Process, error) {
	p, err := measure.Start(ctx, name, filepath.Join(s.dir, name+".log"), strings.Fields(s.fill(fmt.Sprintf(line, args...)))...)
	return s.own(p), err
}

// own has a process end with the site.
func (s *site) own(p *measure.Process) *measure.Process {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.processes = append(s.processes, p)
	return p
}

// runNodes starts three nodes by a line with their number, and waits until each answers at a port and path.
func (s *site) runNodes(ctx context.Context, line, ready string) error {
	for n := 1; n <= 3; n++ {
		p, err := s.run(ctx, fmt.Sprint("node", n), line, n)
		if s.nodes = append(s.nodes, p); err != nil {
			return err
		}
	}
	for i, p := range s.nodes {
		if err := s.await(ctx, p, fmt.Sprintf("NET.0.%d:%s", i+1, ready)); err != nil {
			return err
		}
	}
	return nil
}

// await waits until a program answers a request.
func (s *site) await(ctx context.Context, p *measure.Process, place string) error {
	return p.WaitReady(ctx, func() error { _, err := measure.Get(ctx, http.DefaultClient, "http://"+s.fill(place)); return err })
}

// runHAProxy starts it without hosts, and a program beside it.
func (s *site) runHAProxy(ctx context.Context, beside string) (err error) {
	s.poolsFile, s.haproxyLog = s.dir+"/pools.cfg", s.dir+"/haproxy.log"
	if err := os.WriteFile(s.poolsFile, []byte("backend web\n"), 0o644); err != nil {
		return err
	}
	if s.balancer, err = s.run(ctx, "haproxy", "haproxy -W -S DIR/master.sock -p DIR/haproxy.pid -f DIR/haproxy.cfg -f DIR/pools.cfg"); err != nil {
		return err
	}
	if err := measure.Pause(ctx, time.Second); err != nil { // until its master takes signals
		return err
	}
	s.beside, err = s.run(ctx, "beside", "%s", beside)
	return err
}

// pools is for the systems with HAProxy.
func (s *site) pools(context.Context) (string, error) {
	text, err := os.ReadFile(s.poolsFile)
	return string(text), err
}

// reloads counts those of HAProxy.
func (s *site) reloads() int {
	log, _ := os.ReadFile(s.haproxyLog) // Traefik has none.
	return bytes.Count(log, []byte("Reloading HAProxy"))
}

func (s *site) stop() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, p := range s.processes {
		if p == s.balancer {
			p.Stop() // with its workers
		}
		p.Kill()
	}
	if s.cluster != nil {
		s.cluster.Close()
	}
}

// A host is a web server.
type host struct {
	ip                    string
	port, number, machine int
	server                *http.Server
	latest                atomic.Int64 // when a visitor came, in Unix nanoseconds
	// leave takes it out as its system advises, and returns when it may stop. crash ends what registers it, without a word.
	leave func() error
	crash func()
}

func (h *host) addr() string { return fmt.Sprint(h.ip, ":", h.port) }

// newHost gives each number another address.
func (s *site) newHost(n int) *host {
	if s.cluster != nil { // Its access rules allow only the address of an interface.
		return &host{ip: "127.0.0.1", port: 9000 + n, number: n}
	}
	return &host{ip: fmt.Sprintf("%s.%d.%d", s.net, 2+n/250, 1+n%250), port: 8080, number: n}
}

// add starts a host with a new address on a machine.
func (s *site) add(ctx context.Context, machine int) (err error) {
	h := s.newHost(int(s.made.Add(1)))
	h.machine = machine
	h.server, err = ports.Serve(ctx, h.addr(), http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/" {
			h.latest.Store(time.Now().UnixNano())
			time.Sleep(5 * time.Millisecond)
		}
		if s.refuses(machine, r.URL.Path) {
			w.WriteHeader(http.StatusServiceUnavailable)
		}
	}))
	if err != nil {
		return err
	}
	context.AfterFunc(ctx, func() { h.server.Close() })
	s.hosts[machine] = h
	return s.system.join(ctx, h)
}

// refuses reports whether the host of a machine answers 503 at a path.
func (s *site) refuses(machine int, path string) bool {
	primary := s.primary.Load()
	isStandby := primary != nil && *primary != machine
	switch path {
	case livenessPath:
		return false
	case healthPath:
		return isStandby || s.failsChecks.Load()
	default:
		return isStandby
	}
}

// awaitVisit waits until the host of a machine gets a request.
func (s *site) awaitVisit(ctx context.Context, machine int, limit time.Duration) error {
	h, since := s.hosts[machine], time.Now().UnixNano()
	return measure.Until(ctx, 2*time.Millisecond, limit, "a visitor at "+h.addr(), func() error {
		if h.latest.Load() < since {
			return errNotServed
		}
		return nil
	})
}

var errNotServed = errors.New("none has come")

// replace gives a machine a new host in the place of its present one, and returns how long it took from its start to its first request.
func (s *site) replace(ctx context.Context, machine int, limit time.Duration) (time.Duration, error) {
	if err := errors.Join(s.hosts[machine].leave(), s.hosts[machine].server.Close()); err != nil {
		return 0, err
	}
	began := time.Now()
	if err := s.add(ctx, machine); err != nil {
		return 0, err
	}
	err := s.awaitVisit(ctx, machine, limit-time.Since(began))
	return time.Since(began), err
}

// visited sends 400 requests a second during some work, and says how many have failed. A slow answer does not delay the next request.
func (s *site) visited(ctx context.Context, work func() error) (string, error) {
	c := &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: 100}, Timeout: 5 * time.Second}
	defer c.CloseIdleConnections()
	var all, failed atomic.Int64
	var requests errgroup.Group
	done, tick := make(chan error), time.NewTicker(time.Second/400)
	defer tick.Stop()
	go func() { done <- work() }()
	for {
		select {
		case <-tick.C:
			all.Add(1)
			requests.Go(func() error {
				if _, err := measure.Get(ctx, c, "http://"+s.net+".0.9:8000/"); err != nil {
					failed.Add(1)
				}
				return nil
			})
		case err := <-done:
			if err = errors.Join(err, requests.Wait()); failed.Load() == 0 {
				return "0 failed", err
			}
			return fmt.Sprintf("**%d of %d failed**", failed.Load(), all.Load()), err
		}
	}
}

// settle waits until all hosts get requests. The first time, it starts them and the load balancer.
func (s *site) settle(ctx context.Context) (err error) {
	if s.balancer == nil {
		err = s.system.balance(ctx)
		for machine := 0; machine < poolSize && err == nil; machine++ {
			err = s.add(ctx, machine)
		}
	}
	_, err = s.visited(ctx, func() error {
		for machine := 0; machine < poolSize && err == nil; machine++ {
			err = s.awaitVisit(ctx, machine, patience)
		}
		return errors.Join(err, measure.Pause(ctx, grace))
	})
	return err
}
