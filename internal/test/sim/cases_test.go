package sim

import (
	"context"
	"fmt"
	"testing"
	"time"

	"rollcall/internal/fleet/snapshot"
	"rollcall/internal/model/dirs"
	"rollcall/internal/model/pool"
	"rollcall/internal/model/setting"
	"rollcall/internal/ops/drains"
	"rollcall/internal/test/testenv"
	"rollcall/registry/client"
)

// cases are the shortest scripts for faults that were found. Each is played with each node, since lbsync may use any.
var cases = map[string]func(s *site, n *registryNode){
	"a failover after a power failure": func(s *site, n *registryNode) {
		s.cutPower()
		s.heal()
		s.do(drainHost(s.drained, "deploy"), n)
		s.do(setRoute(shop, "green"), n)
		n.crash(true)
		other := s.others(n)[0]
		rollback := s.begin(setRoute(shop, "blue"), other)
		s.do(undrainHost(s.drained, drains.UndrainOptions{Reason: "deploy"}), other)
		rollback()
	},
	"a failover from a node whose indexes are ahead": func(s *site, n *registryNode) {
		n.crash(true)
		s.heal()
		for _, other := range s.others(n) {
			s.cutFromClients(other)
		}
		time.Sleep(settleTime)
		s.heal()
		s.do(setRoute(shop, "green"), n)
		n.crash(true)
		s.do(setRoute(shop, "blue"), s.others(n)[0])
	},
	"a node that was just cut off": func(s *site, n *registryNode) {
		for _, c := range []command{setBalance(setting.SourceIP), drainHost(s.drained, "deploy"), setRoute(shop, "green"), uploadCertificate()} {
			s.moveToStaleNode(n, c)
			s.restartLbsync(s.balancers[0], true)
			time.Sleep(settleTime)
		}
	},
	"a restore": func(s *site, n *registryNode) {
		s.do(drainHost(s.drained, "deploy"), n)
		s.do(setRoute(preview, "red"), n)
		s.saveBackup()
		for _, c := range []command{
			setRoute(shop, "green"), removePreview(), undrainHost(s.drained, drains.UndrainOptions{}), unsetBalance(), uploadCertificate(),
		} {
			s.do(c, n)
		}
		s.toggleHost()
		time.Sleep(5 * time.Minute)
		s.loseAllNodes()
		s.promise("route "+preview, "red")
	},
	"a backup is restored twice": func(s *site, n *registryNode) {
		s.do(drainHost(s.drained, "deploy"), n)
		s.saveBackup()
		s.do(undrainHost(s.drained, drains.UndrainOptions{}), n)
		time.Sleep(5 * time.Minute)
		s.loseAllNodes()
		s.loseAllNodes()
	},
	"a restore from the backup of a restored cluster": func(s *site, n *registryNode) {
		s.do(drainHost(s.drained, "deploy"), n)
		s.saveBackup()
		s.do(undrainHost(s.drained, drains.UndrainOptions{}), n)
		s.do(setRoute(shop, "green"), n)
		s.do(uploadCertificate(), n)
		s.loseAllNodes()
		s.writeBackup() // Nobody has looked at the status.
		s.restartLbsync(s.balancers[0], false)
		s.loseAllNodes()
	},
	"a host stops at a node that was cut off after its registration": func(s *site, n *registryNode) {
		s.toggleHost()
		s.cutFromClients(n)
		time.Sleep(settleTime) // Now lbsync uses another node.
		s.heal()
		s.allow(s.restarted.subject(), string(pool.Up))
		s.restarted.startAt(n)
		time.Sleep(150 * time.Millisecond)
		s.cutFromPeers(n)
		time.Sleep(2 * time.Second)
		s.toggleHost()
	},
	"an undrain while lbsync changes its node": func(s *site, n *registryNode) {
		s.do(drainHost(s.drained, "deploy"), n)
		n.crash(true)
		s.do(undrainHost(s.drained, drains.UndrainOptions{}), s.others(n)[0])
	},
	"an undrain at an empty node that has yet to find a peer": func(s *site, n *registryNode) {
		s.do(drainHost(s.drained, "deploy"), n)
		for _, other := range s.others(n) {
			s.cutFromPeers(other)
			s.cutFromClients(other)
		}
		n.crash(true)
		n.loseDisk()
		s.repair(n)
		time.Sleep(2 * settleTime)
		s.do(undrainHost(s.drained, drains.UndrainOptions{}), n)
		s.promise(s.drained.subject(), string(pool.Up), none)
	},
	"an empty node that has yet to find a peer lacks a silent load balancer": func(s *site, n *registryNode) {
		s.moveToStaleNode(n, setRoute(shop, "green"))
		n.crash(true)
		n.loseDisk()
		s.balancers[0].stop()
		s.repair(n)
		s.hasSilentBalancer = true
		time.Sleep(settleTime)
		s.do(uploadCertificate(), n)
		s.do(drainHost(s.drained, "deploy"), n)
		s.balancers[0].start()
		s.hasSilentBalancer = false
		s.heal()
		s.do(undrainHost(s.drained, drains.UndrainOptions{}), n)
	},
	"the only node that knows of a deregistration loses its disk": func(s *site, n *registryNode) {
		s.moveToStaleNode(n, setRoute(shop, "red"))
		s.toggleHost()
		n.crash(true)
		n.loseDisk()
		for _, n := range s.nodes {
			s.repair(n)
		}
		time.Sleep(10 * time.Second)
		s.toggleHost() // The nodes still list it.
		time.Sleep(10 * time.Second)
		s.promise(s.restarted.subject(), string(pool.Up))
	},
	"a load balancer without lbsync": func(s *site, n *registryNode) {
		for _, c := range []command{setRoute(shop, "green"), drainHost(s.drained, "deploy"), unsetBalance(), uploadCertificate()} {
			s.silence(s.balancers[0], false, c, s.drawOpposite(c), c)
			s.heal()
			s.hurry(c, n)
		}
	},
	"a deploy ends a drain that the registry has lost": func(s *site, n *registryNode) {
		s.do(drainHost(s.drained, "deploy"), n)
		s.loseAllNodes()
		s.do(undrainHost(s.drained, drains.UndrainOptions{Reason: "deploy"}), n)
	},
	"a deploy after a restore renews no drain that has ended": func(s *site, n *registryNode) {
		s.do(drainHost(s.drained, "kernel"), n)
		s.saveBackup()
		s.do(undrainHost(s.drained, drains.UndrainOptions{}), n)
		s.loseAllNodes()
		s.do(drainHost(s.drained, "deploy"), n)
		s.do(undrainHost(s.drained, drains.UndrainOptions{Reason: "deploy"}), n)
	},
	"a deploy ends a drain that only the registry has": func(s *site, n *registryNode) {
		endOfDeploy := undrainHost(s.drained, drains.UndrainOptions{Reason: "deploy"})
		s.do(drainHost(s.drained, "deploy"), n)
		s.saveBackup()
		s.do(endOfDeploy, n)
		s.loseAllNodes()
		s.do(endOfDeploy, n)
		if _, wanted := s.readStatus(); wanted[endOfDeploy.subject] != endOfDeploy.value {
			s.failf("the registry still has the drain")
		}
	},
	"a deploy after a restore ends no other drain": func(s *site, n *registryNode) {
		s.saveBackup()
		s.do(drainHost(s.drained, "disk"), n)
		s.loseAllNodes()
		s.do(drainHost(s.drained, "deploy"), n)
		endOfDeploy := undrainHost(s.drained, drains.UndrainOptions{Reason: "deploy"})
		endOfDeploy.value = string(pool.Drain)
		s.do(endOfDeploy, n)
	},
	"a deploy ends its drain that has reached only a cut-off node": func(s *site, n *registryNode) {
		s.strandDrain(n)
		s.do(undrainHost(s.drained, drains.UndrainOptions{Reason: "deploy"}), s.others(n)[0])
	},
	"a deploy ends its drain at a cut-off node while the third one is down": func(s *site, n *registryNode) {
		s.others(n)[1].crash(true)
		s.strandDrain(n)
		s.do(undrainHost(s.drained, drains.UndrainOptions{Reason: "deploy"}), s.others(n)[0])
	},
	"a deploy ends its drain that an lbsync brings from a cut-off node": func(s *site, n *registryNode) {
		s.strandDrain(n)
		s.balancers[0].stop()
		finish := s.begin(undrainHost(s.drained, drains.UndrainOptions{Reason: "deploy"}), s.others(n)[0])
		time.Sleep(2 * time.Second)
		s.startLbsyncAt(s.balancers[0], n)
		finish()
	},
	"a deploy ends no later drain that an lbsync brings from a cut-off node": func(s *site, n *registryNode) {
		s.strandDrain(n)
		s.balancers[0].stop()
		s.hasSilentBalancer = true // The wait is to fail.
		finish := s.begin(undrainHost(s.drained, drains.UndrainOptions{Reason: "deploy"}), s.others(n)[0])
		time.Sleep(2 * time.Second)
		next := drainHost(s.drained, "deploy")
		nodeOnly := must(client.New(s.endpoints(n)[:1], client.Options{Transport: s.operator.transport()}))
		defer nodeOnly.Close()
		check(next.run(context.Background(), snapshot.Source{Client: nodeOnly, Reports: dirs.Reports}, 0))
		s.startLbsyncAt(s.balancers[0], n)
		finish()
		s.hasSilentBalancer = false
		s.heal()
		s.promise(next.subject, next.value)
	},
	"a deploy ends no drain that its outdated node has missed": func(s *site, n *registryNode) {
		s.cutFromClients(n)
		s.cutFromPeers(n)
		time.Sleep(settleTime)
		s.do(drainHost(s.drained, "disk"), s.others(n)[0])
		for _, other := range s.others(n) {
			other.crash(false)
		}
		n.isCutFromClients = false
		endOfDeploy := undrainHost(s.drained, drains.UndrainOptions{Reason: "deploy"})
		endOfDeploy.value = string(pool.Drain)
		for _, b := range s.balancers { // They would tell the node of the drain.
			b.isCut = true
		}
		s.rewire()
		s.do(endOfDeploy, n)
		for _, b := range s.balancers {
			b.isCut = false
		}
	},
	"the operator ends what the registry has lost": func(s *site, n *registryNode) {
		s.do(drainHost(s.drained, "deploy"), n)
		s.do(setRoute(preview, "red"), n)
		s.loseAllNodes()
		s.do(removePreview(), n)
		byMachine := undrainHost(s.drained, drains.UndrainOptions{})
		byMachine.run = func(ctx context.Context, from snapshot.Source, wait time.Duration) error {
			return maintainer(from).Undrain(ctx, s.drained.name, drains.UndrainOptions{Wait: wait})
		}
		s.do(byMachine, n)
	},
}

// strandDrain drains a host at a node that was just cut off, and that no load balancer uses.
func (s *site) strandDrain(n *registryNode) {
	s.cutFromClients(n)
	time.Sleep(settleTime)
	n.isCutFromClients = false
	s.cutFromPeers(n)
	s.do(drainHost(s.drained, "deploy"), n)
}

// startLbsyncAt starts an lbsync that reaches only one node for a moment.
func (s *site) startLbsyncAt(b *balancer, n *registryNode) {
	for _, other := range s.others(n) {
		s.connect(other.api(), b.port.Addr(), false)
	}
	b.start()
	time.Sleep(3 * time.Second)
	s.rewire()
}

func TestCases(t *testing.T) {
	if hasRaceDetector() {
		testenv.Long(t)
	}
	t.Parallel()
	nodes := 3
	if testing.Short() {
		nodes = 1
	}
	for name, script := range cases {
		for i := range nodes {
			play(t, fmt.Sprint(name, "/node", 1+i), 1, func(s *site) { script(s, s.nodes[i]) })
		}
	}
}
