package sim

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"time"

	"rollcall/gossip/gossiptest"
	"rollcall/internal/security/enroll"
	"rollcall/internal/security/tlsfiles"
	"rollcall/internal/server/node"
	"rollcall/internal/test/memnet"
	"rollcall/registry/backup"
	"rollcall/registry/disk"
)

// accessRules are those that "registry init" writes.
const accessRules = "../../cli/bootstrap/access.yaml"

// A registryNode is a node's machine, through all its boots.
type registryNode struct {
	*machine
	skew    atomic.Int64 // by how many nanoseconds its clock is wrong
	apiPort *gossiptest.Transport

	isPaused, isCutFromPeers, isCutFromClients bool
}

func (n *registryNode) api() string     { return n.ip + ":4001" }
func (n *registryNode) gossip() string  { return n.ip + ":7946" }
func (n *registryNode) dataDir() string { return filepath.Join(n.dir, "data") }

func (n *registryNode) isWell() bool {
	return n.isRunning() && !n.isPaused && !n.isCutFromPeers && !n.isCutFromClients
}

func (n *registryNode) start() {
	s := n.site
	if n.apiPort != nil {
		check(n.apiPort.Shutdown())
	}
	n.apiPort = s.net.Transport(n.api())
	cfg := node.DefaultConfig()
	cfg.Name = n.name
	cfg.DataDir = n.dataDir()
	cfg.Listener = memnet.Listen(n.apiPort)
	cfg.TLS = tlsfiles.Config{Cert: n.tls.Cert, Key: n.tls.Key, ClientCA: n.tls.CACert}
	cfg.CAKey = n.write("etc/ca-key.pem", s.caKey)
	cfg.Access = n.write("etc/access.yaml", must(os.ReadFile(accessRules)))
	cfg.Gossip.ClusterID = "sim"
	cfg.Gossip.Transport = s.net.Transport(n.gossip())
	cfg.Gossip.ClockSkew = func() time.Duration { return time.Duration(n.skew.Load()) }
	for _, peer := range s.nodes {
		cfg.Gossip.Join = append(cfg.Gossip.Join, peer.gossip())
	}
	n.run(must(node.New(context.Background(), cfg, "sim", s.logger(n.name))).Run)
	n.isPaused = false
	s.rewire()
}

// crash kills the node. After a power failure its connections hang, and otherwise they are reset.
func (n *registryNode) crash(isPowerFailure bool) {
	n.isPaused = true
	n.site.rewire()
	if !isPowerFailure {
		check(n.apiPort.Shutdown())
	}
	n.kill()
	n.isPaused = isPowerFailure
	n.site.rewire()
}

// shutDown stops the node in good order.
func (n *registryNode) shutDown() {
	n.stop()
	check(n.apiPort.Shutdown())
}

func (n *registryNode) loseDisk() { check(os.RemoveAll(n.dataDir())) }

// restore does what "registry restore" does.
func (n *registryNode) restore(file string) {
	check(disk.RestoreBackup(n.dataDir(), file, must(backup.VerifyFile(file)), disk.Options{}))
	check(enroll.MarkRestored(n.dataDir()))
}

// rewire makes the network match the faults of the nodes.
func (s *site) rewire() {
	for _, n := range s.nodes {
		if n.isPaused || n.isCutFromPeers {
			s.isPartitioned.Store(true)
		}
		for _, address := range []string{n.api(), n.gossip()} {
			if n.isPaused {
				s.net.Pause(address)
			} else {
				s.net.Resume(address)
			}
		}
		for _, peer := range s.nodes {
			s.connect(n.gossip(), peer.gossip(), peer == n || !n.isCutFromPeers && !peer.isCutFromPeers)
		}
		for _, c := range s.clients() {
			isCut := slices.ContainsFunc(s.balancers, func(b *balancer) bool { return b.machine == c && b.isCut })
			s.connect(n.api(), c.port.Addr(), !n.isCutFromClients && !isCut)
		}
	}
}

func (s *site) connect(a, b string, isOpen bool) {
	if isOpen {
		s.net.Heal(a, b)
		s.net.Heal(b, a)
	} else {
		s.net.Partition([]string{a}, []string{b})
	}
}
