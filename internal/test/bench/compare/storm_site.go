package compare

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"rollcall/internal/test/bench/measure"
	"rollcall/lbsync/lbtest/ports"
)

// entriesPerAgent is how many hosts of the crowd one "registry register" runs. Each has its own certificate, and so its own connections.
const entriesPerAgent = 100

// A stormSite has a load balancer with its pool of hosts, and a crowd. Each node has a cgroup, and the crowd's agents share a fourth.
type stormSite struct {
	rollcall
	agentProgram string // of the crowd
	cgroups      []cgroup
	agentLogs    []string
	sharedURL    string  // empty unless the crowd uses one
	emptyMemory  float64 // of a node before the crowd comes, in bytes
	calmCores    float64 // of a node
	figures      measure.Turn
}

// play builds the site, measures an event, and removes the site.
func (s *stormSite) play(ctx context.Context, dir string, event stormEvent) (err error) {
	defer func() {
		s.stop()
		for _, g := range s.cgroups {
			err = errors.Join(err, os.Remove(g.dir))
		}
	}()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	s.figures = measure.Turn{}
	s.hostsToJoin = poolSize + 1
	backlog := 4096 * s.crowdSize / maxCrowd // The kernel's default shrinks with the model.
	if err := os.WriteFile("/proc/sys/net/core/somaxconn", fmt.Append(nil, backlog), 0o644); err != nil {
		return err
	}
	if err := s.site.start(ctx, dir, kind{of: func(*site) system { return &s.rollcall }}); err != nil {
		return err
	}
	if event.isShared {
		if err := s.share(ctx); err != nil {
			return err
		}
	}
	for _, step := range []func(context.Context) error{s.confine, s.countConnections, s.settle, s.startCrowd, s.measureCalm} {
		if err := step(ctx); err != nil {
			return err
		}
	}
	return s.measureStorm(ctx, event)
}

// share makes a new URL lead to a random node, as kube-proxy does.
func (s *stormSite) share(ctx context.Context) error {
	address, err := ports.FreeAddr(ctx)
	if err != nil {
		return err
	}
	s.sharedURL = "https://" + address
	var targets []string
	for i, port := range s.nodePorts() {
		targets = append(targets, fmt.Sprint(i, " : ", port))
	}
	err = runNft(ctx, "add table ip shared; flush table ip shared; add chain ip shared out { type nat hook output priority -100; }; "+
		"add rule ip shared out tcp dport "+portOf(address)+" redirect to : numgen random mod 3 map { "+strings.Join(targets, ", ")+" }")
	for _, node := range s.nodes {
		node.Args = append(node.Args, "--shared-url", s.sharedURL)
	}
	err = errors.Join(err, s.restart(ctx))
	for _, node := range s.cluster.Nodes {
		err = errors.Join(err, node.AwaitReady(ctx))
	}
	return err
}

// confine makes the cgroups, and puts the nodes into theirs.
func (s *stormSite) confine(context.Context) error {
	for range len(s.nodes) + 1 {
		g, err := newCgroup()
		if g.dir != "" {
			s.cgroups = append(s.cgroups, g)
		}
		if err != nil {
			return err
		}
	}
	for i, node := range s.nodes {
		node.Args = s.cgroups[i].wrap(node.Args)
		if err := s.cgroups[i].add(node.PID()); err != nil {
			return err
		}
	}
	return nil
}

func (s *stormSite) limitNodes(cores float64) (err error) {
	for i := range s.nodes {
		err = errors.Join(err, s.cgroups[i].limit(cores))
	}
	return err
}

// startCrowd starts one agent at a time, and returns when all hosts have registered.
func (s *stormSite) startCrowd(ctx context.Context) error {
	memory, err := s.nodeMemory()
	if err != nil {
		return err
	}
	s.emptyMemory = memory / float64(len(s.nodes))
	for first := 0; first < s.crowdSize; first += entriesPerAgent {
		dir := filepath.Join(s.dir, fmt.Sprint("agent", first))
		end := min(first+entriesPerAgent, s.crowdSize)
		for i := first; i < end; i++ {
			if err := s.addEntry(ctx, dir, i); err != nil {
				return err
			}
		}
		command := []string{"env", "GOMAXPROCS=1", "ROLLCALL_CLIENT_CONFIG=", s.agentProgram, "register", "--dir", dir}
		agent, err := measure.Start(ctx, "agent", dir+".log", s.cgroups[len(s.nodes)].wrap(command)...)
		if err != nil {
			return err
		}
		s.agentLogs = append(s.agentLogs, dir+".log")
		err = s.own(agent).WaitReady(ctx, func() error {
			if n := s.countLogged("registered"); n < end {
				return fmt.Errorf("%d of %d hosts have registered", n, end)
			}
			return nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// addEntry joins the i-th host of the crowd, answers the load balancer's checks for it, and writes its file into an agent's directory.
func (s *stormSite) addEntry(ctx context.Context, dir string, i int) error {
	name := fmt.Sprint("h", i)
	service := crowdServices[i%len(crowdServices)]
	address := fmt.Sprint("127.0.0.1:", 2000+i)
	all := s.cluster.Endpoints()
	endpoints := slices.Concat(all[i%len(all):], all[:i%len(all)])
	if i/len(all)%2 == 1 { // The hosts of a dead node spread over both others.
		slices.Reverse(endpoints[1:])
	}
	if s.sharedURL != "" {
		endpoints = []string{s.sharedURL}
	}
	files, err := s.enrollHost(ctx, name, service, endpoints)
	if err != nil {
		return err
	}
	server, err := ports.Serve(ctx, address, http.NotFoundHandler())
	if err != nil {
		return err
	}
	context.AfterFunc(ctx, func() { server.Close() })
	text, err := json.Marshal(map[string]any{
		"key": s.cluster.Prefix(service) + "/" + name, "value": address,
		"endpoints": endpoints, "cacert": files.CACert, "cert": files.Cert, "cert_key": files.Key,
	})
	return errors.Join(err, os.MkdirAll(dir, 0o755), os.WriteFile(filepath.Join(dir, name+".yaml"), text, 0o644))
}
