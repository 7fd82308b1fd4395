package sim

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"rollcall/gossip/gossiptest"
	"rollcall/internal/model/pki"
	"rollcall/internal/model/pool"
	"rollcall/internal/model/route"
	"rollcall/internal/register/agent"
	"rollcall/internal/test/memnet"
	"rollcall/lbsync"
	"rollcall/lbsync/config"
	"rollcall/lbsync/follow"
	"rollcall/lbsync/lbtest/model"
	"rollcall/registry/client"
)

var services = []string{"blue", "green", "red"}

// A site is the machines of one run. Its test's goroutine causes all events.
type site struct {
	*judge
	rand     *rand.Rand
	net      *gossiptest.Network
	dir      string
	ca       *pki.CA
	caKey    []byte
	machines int

	nodes     []*registryNode
	hosts     []*host
	balancers []*balancer
	operator  *machine
	// drained is the host that the operator drains, and restarted the one that comes and goes. Each has a neighbour that always serves.
	drained, restarted *host

	backup            *savedBackup // nil for none
	repairedAt        time.Time
	hasWrongClock     bool
	hasSilentBalancer bool
	// mayListStoppedHost is true while some node may have missed a deregistration.
	mayListStoppedHost bool
	// mayMissStoppedHost is true once the registry may have lost one, so that the host counts as missing.
	mayMissStoppedHost bool
	// isPartitioned is true from a partition or a pause until all nodes have recovered.
	isPartitioned atomic.Bool
}

// newSite returns when all programs have started.
func newSite(t *testing.T, seed uint64) *site {
	t.Helper()
	time.Sleep(time.Until(time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC))) // Indexes count from 2020.
	s := &site{judge: newJudge(t), rand: rand.New(rand.NewPCG(seed, 0)), net: gossiptest.NewNetwork(seed), dir: tempDir(t)}
	s.net.SetFaults(gossiptest.Faults{MinDelay: time.Millisecond, MaxDelay: 10 * time.Millisecond})
	s.caKey = must(pki.NewKey())
	s.ca = must(pki.NewCA(must(pki.ParseKey(s.caKey)), time.Now()))
	for i := range 3 {
		s.nodes = append(s.nodes, &registryNode{machine: s.newMachine(pki.Identity{Role: pki.Node, Name: fmt.Sprint("node", 1+i)})})
	}
	for i, service := range append([]string{"blue", "green"}, services...) {
		id := pki.Identity{Role: pki.Host, Name: fmt.Sprint("host", 1+i), Services: []string{service}}
		s.hosts = append(s.hosts, &host{machine: s.newMachine(id), service: service})
	}
	s.drained = s.hosts[0]
	s.restarted = s.hosts[1]
	s.operator = s.newMachine(pki.Identity{Role: pki.Node, Name: "operator"})
	for _, n := range s.nodes {
		n.start()
	}
	time.Sleep(5 * time.Second)
	for _, h := range s.hosts {
		h.start()
	}
	s.addBalancer().start()
	s.addBalancer().start()
	time.Sleep(10 * time.Second)
	return s
}

// tempDir prefers memory, where a sync costs nothing.
func tempDir(t *testing.T) string {
	t.Helper()
	dir, err := os.MkdirTemp("/dev/shm", "rollcall-sim") //nolint:usetesting // t.TempDir is on the disk.
	if err != nil {
		return t.TempDir()
	}
	t.Cleanup(func() { check(os.RemoveAll(dir)) })
	return dir
}

// close ends all programs, and waits for what they leave behind.
func (s *site) close() {
	s.end()
	for _, h := range s.hosts {
		h.hurry()
	}
	all := s.clients()
	for _, n := range s.nodes {
		all = append(all, n.machine)
	}
	for _, m := range all {
		if m.isRunning() {
			m.stop()
		}
		check(m.port.Shutdown())
	}
	for _, n := range s.nodes {
		check(n.apiPort.Shutdown())
	}
	gossiptest.Linger()
}

func (s *site) clients() []*machine {
	all := []*machine{s.operator}
	for _, h := range s.hosts {
		all = append(all, h.machine)
	}
	for _, b := range s.balancers {
		all = append(all, b.machine)
	}
	return all
}

// endpoints returns the URLs of all nodes, beginning with one of them.
func (s *site) endpoints(first *registryNode) (urls []string) {
	at := slices.Index(s.nodes, first)
	for _, n := range slices.Concat(s.nodes[at:], s.nodes[:at]) {
		urls = append(urls, "https://"+n.api())
	}
	return urls
}

func (s *site) logger(name string) *slog.Logger {
	if !*withLogs {
		return slog.New(slog.DiscardHandler)
	}
	withoutTime := func(_ []string, a slog.Attr) slog.Attr {
		if a.Key == slog.TimeKey {
			return slog.String("at", name)
		}
		return a
	}
	return slog.New(slog.NewTextHandler(s.judge, &slog.HandlerOptions{ReplaceAttr: withoutTime}))
}

func pick[T any](s *site, among ...T) T { return among[s.rand.IntN(len(among))] }

// A host runs an agent, and an application that answers each request.
type host struct {
	*machine
	service    string
	isServing  atomic.Bool
	hasGivenUp atomic.Bool // The agent has ended without the confirmation of all load balancers.
	hurry      func()      // ends the agent's wait for them
}

// Write takes a warning of the agent.
func (h *host) Write(line []byte) (int, error) {
	if bytes.Contains(line, []byte("load balancers may still use the service")) {
		h.hasGivenUp.Store(true)
	}
	return len(line), nil
}

func (h *host) key() string     { return "/services/" + h.service + "/" + h.name }
func (h *host) address() string { return h.ip + ":8080" }
func (h *host) subject() string { return "host " + h.address() }

func (h *host) start() { h.startAt(pick(h.site, h.site.nodes...)) }

func (h *host) startAt(first *registryNode) {
	settings := agent.Defaults()
	settings.Endpoints = h.site.endpoints(first)
	settings.TLS = h.tls
	settings.Key = h.key()
	settings.Value = h.address()
	h.hasGivenUp.Store(false)
	warnings := slog.NewTextHandler(h, &slog.HandlerOptions{Level: slog.LevelWarn})
	a := &agent.Host{Log: slog.New(slog.NewMultiHandler(warnings, h.site.logger(h.name).Handler())), Dial: memnet.Dialer(h.port)}
	a.Load = func() ([]agent.Settings, error) { return []agent.Settings{settings}, nil }
	waiting, hurry := context.WithCancel(context.Background())
	h.hurry = hurry
	h.isServing.Store(true)
	h.run(func(ctx context.Context) error {
		defer h.isServing.Store(false)
		return a.Run(ctx, waiting)
	})
}

// dialHost carries lbsync's probes.
func (s *site) dialHost(_ context.Context, _, address string) (net.Conn, error) {
	if !slices.ContainsFunc(s.hosts, func(h *host) bool { return h.address() == address && h.isServing.Load() }) {
		return nil, syscall.ECONNREFUSED
	}
	near, far := net.Pipe()
	go func() {
		defer far.Close()
		if _, err := http.ReadRequest(bufio.NewReader(far)); err == nil {
			_, _ = io.WriteString(far, "HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n") // The probe may have given up.
		}
	}()
	return near, nil
}

// A balancer runs lbsync for a model.
type balancer struct {
	*machine
	model *model.Balancer
	isCut bool // from all nodes
}

func (s *site) addBalancer() *balancer {
	b := &balancer{machine: s.newMachine(pki.Identity{Role: pki.Balancer, Name: fmt.Sprint("lb", 1+len(s.balancers))})}
	b.model = &model.Balancer{Path: filepath.Join(b.dir, "etc", "pools.conf"), ReloadTime: s.upTo(time.Second)}
	b.model.OnLoad = func() { s.inspect(b.name, s.withServices(b.model.Loaded())) }
	s.balancers = append(s.balancers, b)
	return b
}

// serves is the value of the subject "service NAME" while a load balancer has some host for it that runs. That may be the drained one.
const serves = "serves"

// withServices adds the services to what a load balancer has loaded. Beyond a partition, one of two hosts may expire and leave. If the
// operator then drains or stops the other one, lbsync has no host that it could keep.
func (s *site) withServices(loaded map[string]string) map[string]string {
	mayBeDrained := slices.Contains(s.promises()[s.drained.subject()], string(pool.Drain))
	for _, h := range s.hosts {
		state := pool.State(loaded[h.subject()])
		isInPool := h.isServing.Load() && (state == pool.Up || state == pool.Drain && h == s.drained)
		isTakenOut := h == s.drained && mayBeDrained || h == s.restarted && !h.isServing.Load()
		if isInPool || isTakenOut && s.isPartitioned.Load() {
			loaded["service "+h.service] = serves
		}
	}
	return loaded
}

func (b *balancer) start() {
	s := b.site
	cfg := &config.Config{
		Name: b.name, Endpoints: s.endpoints(pick(s, s.nodes...)), TLS: config.TLS(b.tls), StateDir: filepath.Join(b.dir, "state"),
		Services: map[string]config.Service{"all": {Prefix: "/services/*"}},
		Routes:   route.Limits{{Domains: []string{"*"}, Services: []string{"*"}}},
	}
	cfg.Expand(func(string) []string { return services })
	source := must(follow.NewRegistrySource(cfg.Endpoints, client.Options{Transport: b.transport()}))
	b.run(must(lbsync.New(cfg, lbsync.Options{
		Source: source, Dial: s.dialHost, Logger: s.logger(b.name), Targets: []lbsync.Target{b.model.Target(services, cfg.Services)},
	})).Run)
}
