package store

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"rollcall/internal/test/bench/measure"
	"rollcall/lbsync/lbtest/ports"
)

// Names of the systems, as the report shows them.
const (
	nameRegistry   = measure.Current
	nameMemoryOnly = "registry, memory only"
	nameEtcd       = "etcd"
	nameEtcdTmpfs  = "etcd on tmpfs"
	nameEtcdShort  = "etcd, short log"
	nameBare       = "bare chi"
)

const (
	// nodes is the size of a cluster.
	nodes = 3
	// clusterName keeps nodes of other benchmarks and tests on this machine out.
	clusterName = "rollcall-bench"
	// metricTimeout bounds the wait for all nodes to agree on a metric.
	metricTimeout = time.Minute
)

// A launcher knows how to start a system: one server, or some that replicate to each other.
type launcher struct {
	name         string
	parent       string // where data directories are made
	ready        string // path that answers 200 once a server is ready
	argv         func(s site, all []site) []string
	awaitMembers func(ctx context.Context, c *cluster) error // waits until the servers of a cluster know each other
}

// A site is what one server has for itself.
type site struct {
	name   string
	dir    string // empty data directory
	client string // host:port for clients
	peer   string // host:port for the other nodes
	pprof  string // host:port for profiles
	ns     string // network namespace; empty is our own
}

// A server is a running process that answers requests.
type server struct {
	*measure.Process
	site
	launcher launcher
}

// A cluster is some servers that replicate to each other, or one alone.
type cluster struct {
	name    string
	servers []*server
}

// allHosts lets one client register as many hosts as a load has.
const allHosts = "--max-pool=0"

func (b *bench) registryLauncher() launcher { return b.programLauncher(nameRegistry, b.Registry) }

// ourLaunchers are the registry and, unless left out, the release.
func (b *bench) ourLaunchers() []launcher {
	all := []launcher{b.registryLauncher()}
	if b.Release != "" {
		all = append(all, b.programLauncher(measure.Released, b.Release))
	}
	return all
}

func (b *bench) programLauncher(name, program string) launcher {
	return launcher{name, b.Dir, "/readyz", func(s site, all []site) []string {
		argv := []string{program, "serve", "--name", s.name, "--data-dir", s.dir, "--listen", s.client, "--gossip-listen", s.peer, allHosts}
		if len(all) > 1 {
			var peers []string
			for _, other := range all {
				peers = append(peers, other.peer)
			}
			argv = append(argv, "--join", strings.Join(peers, ","), "--cluster", clusterName)
		}
		if b.profile != "" {
			argv = append(argv, "--debug-listen", s.pprof)
		}
		return argv
	}, func(ctx context.Context, c *cluster) error {
		return c.waitMetric(ctx, metricMembers, float64(len(c.servers)))
	}}
}

// memoryOnlyLauncher is the registry without a data directory.
func (b *bench) memoryOnlyLauncher() launcher {
	return launcher{nameMemoryOnly, b.Dir, "/readyz", func(s site, _ []site) []string {
		return []string{b.Registry, "serve", "--name", s.name, "--listen", s.client, "--gossip-listen", s.peer, allHosts}
	}, nil}
}

// etcdLauncher is etcd with its default settings, on data directories below parent.
func (b *bench) etcdLauncher(name, parent string, flags ...string) launcher {
	return launcher{name, parent, "/health", func(s site, all []site) []string {
		client, peer := "http://"+s.client, "http://"+s.peer
		var members []string
		for _, m := range all {
			members = append(members, m.name+"=http://"+m.peer)
		}
		return append([]string{
			b.etcd, "--enable-v2", "--name", s.name, "--data-dir", s.dir,
			"--listen-client-urls", client, "--advertise-client-urls", client,
			"--listen-peer-urls", peer, "--initial-advertise-peer-urls", peer,
			"--initial-cluster", strings.Join(members, ","), "--initial-cluster-token", clusterName,
			"--logger", "zap", "--log-level", "error",
		}, flags...)
	}, leaderFirst}
}

// etcdLaunchers are etcd on disk and, unless left out, etcd in memory.
func (b *bench) etcdLaunchers() []launcher {
	all := []launcher{b.etcdLauncher(nameEtcd, b.Dir)}
	if b.tmpfs != "" {
		all = append(all, b.etcdLauncher(nameEtcdTmpfs, b.tmpfs))
	}
	return all
}

// newSites makes empty directories and finds free ports.
func newSites(ctx context.Context, parent string, names ...string) ([]site, error) {
	sites := make([]site, len(names))
	for i, name := range names {
		dir, err := os.MkdirTemp(parent, "rollcall-"+name+"-")
		if err != nil {
			return nil, err
		}
		sites[i] = site{name: name, dir: dir}
		for _, addr := range []*string{&sites[i].client, &sites[i].peer, &sites[i].pprof} {
			if *addr, err = ports.FreeAddr(ctx); err != nil {
				return nil, err
			}
		}
	}
	return sites, nil
}

// launch starts a server, one of some. It does not wait until it is ready.
func (b *bench) launch(ctx context.Context, l launcher, s site, all []site) (*server, error) {
	argv := l.argv(s, all)
	if s.ns != "" {
		argv = append([]string{"ip", "netns", "exec", s.ns}, argv...)
	}
	p, err := measure.Start(ctx, l.name+" "+s.name, filepath.Join(b.Dir, filepath.Base(s.dir)+".log"), argv...)
	return &server{p, s, l}, err
}

// start starts one server alone and returns once it answers.
func (b *bench) start(ctx context.Context, l launcher) (*server, error) {
	sites, err := newSites(ctx, l.parent, "bench")
	if err != nil {
		return nil, err
	}
	c, err := b.startAt(ctx, l, sites)
	if err != nil {
		return nil, err
	}
	return c.servers[0], nil
}

// startAt starts a cluster, all servers at once, and returns when each answers and all know each other.
func (b *bench) startAt(ctx context.Context, l launcher, sites []site) (*cluster, error) {
	c := &cluster{name: l.name}
	err := b.startAll(ctx, l, sites, c)
	if err == nil && len(sites) > 1 {
		err = l.awaitMembers(ctx, c)
	}
	if err != nil {
		c.stop()
		return nil, err
	}
	return c, nil
}

func (b *bench) startAll(ctx context.Context, l launcher, sites []site, c *cluster) error {
	for _, s := range sites {
		started, err := b.launch(ctx, l, s, sites)
		if err != nil {
			return err
		}
		c.servers = append(c.servers, started)
	}
	for _, s := range c.servers {
		if err := s.waitReady(ctx); err != nil {
			return err
		}
	}
	return nil
}

func (s *server) waitReady(ctx context.Context) error {
	return s.WaitReady(ctx, func() error { _, err := s.send(ctx, getRequest(s.launcher.ready)); return err })
}

// stop ends the process and removes its data.
func (s *server) stop() {
	s.Stop()
	_ = os.RemoveAll(s.dir) // Most are in the directory of the run, which goes at its end.
}

// startThree starts a cluster.
func (b *bench) startThree(ctx context.Context, l launcher) (*cluster, error) {
	sites, err := newSites(ctx, b.Dir, "n1", "n2", "n3")
	if err != nil {
		return nil, err
	}
	return b.startAt(ctx, l, sites)
}

// startClusters starts a cluster of each of ourLaunchers, and one of etcd.
func (b *bench) startClusters(ctx context.Context) ([]*cluster, error) {
	var all []*cluster
	for _, l := range append(b.ourLaunchers(), b.etcdLauncher(nameEtcd, b.Dir)) {
		c, err := b.startThree(ctx, l)
		if err != nil {
			stopClusters(all)
			return nil, err
		}
		all = append(all, c)
	}
	return all, nil
}

func stopClusters(all []*cluster) {
	for _, c := range all {
		c.stop()
	}
}

// writer is the server that takes all changes where one does.
func (c *cluster) writer() *server { return c.servers[0] }

// others are those that learn of them.
func (c *cluster) others() []*server { return c.servers[1:] }

// stop ends all servers, the last one first.
func (c *cluster) stop() {
	for _, s := range slices.Backward(c.servers) {
		s.stop()
	}
}

// leaderFirst sorts etcd's leader to the front: what it takes need not be passed on to it first.
func leaderFirst(ctx context.Context, c *cluster) error {
	for i, s := range c.servers {
		body, err := s.send(ctx, getRequest("/v2/stats/self"))
		if err != nil {
			return err
		}
		if strings.Contains(string(body), `"StateLeader"`) {
			c.servers[0], c.servers[i] = c.servers[i], c.servers[0]
			return nil
		}
	}
	return errors.New("etcd has no leader")
}

// The metrics that rows read.
const (
	metricMembers = `rollcall_gossip_members{status="alive"}`
	metricEntries = "rollcall_entries"
	metricSent    = `rollcall_gossip_wire_bytes_total{direction="sent"`
)

// waitMetric waits until a metric has the same value on all nodes.
func (c *cluster) waitMetric(ctx context.Context, name string, want float64) error {
	return measure.Until(ctx, 100*time.Millisecond, metricTimeout, "wait for "+name, func() error {
		for _, s := range c.servers {
			have, err := s.metric(ctx, name)
			if err != nil {
				return err
			}
			if have != want {
				return fmt.Errorf("it is %g at %s, not %g", have, s.name, want)
			}
		}
		return nil
	})
}

// sum adds up a metric over all nodes.
func (c *cluster) sum(ctx context.Context, name string) (float64, error) {
	var total float64
	for _, s := range c.servers {
		v, err := s.metric(ctx, name)
		if err != nil {
			return 0, err
		}
		total += v
	}
	return total, nil
}

func (s *server) metric(ctx context.Context, name string) (float64, error) {
	text, err := s.send(ctx, getRequest("/metrics"))
	if err != nil {
		return 0, err
	}
	return measure.Metric(string(text), name)
}

// cpu is the processor time that all servers have used so far, in seconds.
func (c *cluster) cpu() (float64, error) {
	var sum float64
	for _, s := range c.servers {
		cpu, err := s.CPU()
		if err != nil {
			return 0, err
		}
		sum += cpu
	}
	return sum, nil
}
