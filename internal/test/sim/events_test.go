package sim

import (
	"context"
	"errors"
	"path/filepath"
	"slices"
	"time"

	"rollcall/internal/fleet/snapshot"
	"rollcall/internal/model/pool"
	"rollcall/internal/model/setting"
	"rollcall/internal/ops"
	"rollcall/registry/backup"
)

const (
	// settleTime is what nodes, lbsync and agents may need after a repair.
	settleTime = 30 * time.Second
	// promisedWait is the limit of a wait that must succeed, and shortWait that of any other.
	promisedWait = time.Minute
	shortWait    = 10 * time.Second
	// deletionMemory is how long a running lbsync keeps a host out that a node still lists, because it has missed the deregistration.
	deletionMemory = 55 * time.Second
)

func (s *site) upTo(limit time.Duration) time.Duration {
	return time.Duration(s.rand.Int64N(int64(limit)))
}

func (s *site) drawEvent() {
	n := pick(s, s.nodes...)
	switch s.rand.IntN(28) {
	case 0, 1, 2, 3, 4, 5, 6:
		s.do(s.drawCommand(), n)
	case 7, 8, 9:
		s.harm(n)
	case 10:
		s.repair(n)
	case 11:
		s.heal()
	case 12, 13:
		s.failOver(n, s.drawCommand())
	case 14, 15:
		s.moveToStaleNode(n, s.drawCommand())
	case 16, 17:
		s.restartLbsync(pick(s, s.balancers...), pick(s, true, false))
	case 18:
		s.toggleHost()
	case 19:
		s.cutPower()
	case 20:
		s.saveBackup()
	case 21:
		s.loseAllNodes()
	case 22:
		s.playWrongClock(n, pick(s, -time.Minute, -2*time.Second, 2*time.Second, time.Minute))
	case 23:
		s.reconcile()
	case 24, 25:
		s.hurry(s.drawCommand(), n)
	case 26, 27:
		s.silence(pick(s, s.balancers...), pick(s, true, false), s.drawCommand(), s.drawCommand())
	}
}

// makePromises gives each subject its first value.
func (s *site) makePromises() {
	for _, service := range services {
		s.promise("service "+service, serves)
	}
	s.promise(s.drained.subject(), string(pool.Up), none)
	s.promise("route "+preview, none)
	for _, c := range []command{setRoute(shop, "blue"), setBalance(setting.LeastConn), uploadCertificate()} {
		s.do(c, s.nodes[0])
	}
}

// do runs a command that asks one node first.
func (s *site) do(c command, first *registryNode) { s.begin(c, first)() }

// begin starts a command. The result waits for its end, and judges it.
func (s *site) begin(c command, first *registryNode) (finish func()) {
	mustSucceed := first.isWell() && s.works()
	wait := shortWait
	if mustSucceed {
		wait = promisedWait
	}
	values := []string{c.value}
	if c.subject == s.drained.subject() { // Its lease may run out beyond a partition.
		values = append(values, none)
	}
	s.allow(c.subject, values...)
	s.notef("%s at %v", c.line, first)
	done := make(chan error, 1)
	go func() {
		err := s.asOperator(first, func(from snapshot.Source) error { return c.run(context.Background(), from, wait) })
		s.notef("    exits with: %v", err)
		if err == nil && !s.hasWrongClock {
			s.promise(c.subject, values...)
		}
		done <- err
	}()
	return func() {
		err := <-done
		_, isRefused := errors.AsType[*ops.RefusedError](err) // There is no route to remove.
		if err != nil && !isRefused && mustSucceed {
			s.failf("the wait has failed although two nodes work")
		}
	}
}

// hurry runs a command, takes it back without a wait, and immediately repeats it. The reports about the first one must not count.
func (s *site) hurry(c command, first *registryNode) {
	s.do(c, first)
	opposite := s.drawOpposite(c)
	s.allow(opposite.subject, opposite.value)
	s.notef("%s at %v, without a wait", opposite.line, first)
	err := s.asOperator(first, func(from snapshot.Source) error { return opposite.run(context.Background(), from, 0) })
	s.notef("    exits with: %v", err)
	s.do(c, first)
}

// silence stops a load balancer's lbsync during some commands, or cuts it off. The load balancer serves on.
func (s *site) silence(b *balancer, isCut bool, commands ...command) {
	s.hasSilentBalancer = true
	if isCut {
		s.notef("%v is cut off", b)
		b.isCut = true
		s.rewire()
	} else {
		s.notef("the lbsync of %v stops", b)
		s.forgetStoppedHost()
		b.stop()
	}
	time.Sleep(pick(s, 0, settleTime))
	for _, c := range commands {
		s.do(c, pick(s, s.nodes...))
	}
	s.notef("%v is back", b)
	b.isCut = false
	s.rewire()
	if !isCut {
		b.start()
	}
	s.hasSilentBalancer = false
	s.repairedAt = time.Now()
}

// works reports whether all load balancers and two nodes are well, and have been for a while.
func (s *site) works() bool {
	unwell := slices.DeleteFunc(slices.Clone(s.nodes), (*registryNode).isWell)
	return len(unwell) <= 1 && time.Since(s.repairedAt) >= settleTime && !s.hasWrongClock && !s.hasSilentBalancer
}

// harm gives a node any fault.
func (s *site) harm(n *registryNode) {
	if !n.isRunning() {
		return
	}
	switch s.rand.IntN(8) {
	case 0, 1:
		s.cutFromPeers(n)
	case 2:
		s.cutFromClients(n)
	case 3:
		s.notef("%v is paused", n)
		n.isPaused = true
		s.rewire()
	case 4:
		s.notef("%v is killed", n)
		n.crash(false)
	case 5:
		s.notef("%v loses power", n)
		n.crash(true)
	case 6:
		s.notef("%v is shut down", n)
		n.shutDown()
	case 7:
		s.notef("%v is lost with its disk", n)
		n.crash(true)
		n.loseDisk()
	}
}

func (s *site) cutFromPeers(n *registryNode) {
	s.notef("%v is cut off from its peers", n)
	n.isCutFromPeers = true
	s.rewire()
}

func (s *site) cutFromClients(n *registryNode) {
	s.notef("%v is cut off from its clients", n)
	n.isCutFromClients = true
	s.rewire()
}

// repair ends all faults of a node.
func (s *site) repair(n *registryNode) {
	if n.isWell() {
		return
	}
	s.notef("%v is repaired", n)
	s.repairedAt = time.Now()
	n.isPaused = false
	n.isCutFromPeers = false
	n.isCutFromClients = false
	s.rewire()
	if !n.isRunning() {
		n.start()
	}
}

// heal repairs all nodes, and waits until that has taken effect.
func (s *site) heal() {
	for _, n := range s.nodes {
		s.repair(n)
	}
	time.Sleep(settleTime - time.Since(s.repairedAt))
	s.mayListStoppedHost = false
	s.isPartitioned.Store(false)
}

func (s *site) others(n *registryNode) []*registryNode {
	return slices.DeleteFunc(slices.Clone(s.nodes), func(other *registryNode) bool { return other == n })
}

// failOver harms one node of a healthy cluster just before a command or during it, and then takes the command back.
func (s *site) failOver(n *registryNode, c command) {
	s.heal()
	s.do(c, pick(s, s.nodes...))
	next := s.drawOpposite(c)
	if pick(s, true, false) {
		s.harm(n)
		s.do(next, pick(s, s.others(n)...))
		return
	}
	finish := s.begin(next, pick(s, s.others(n)...))
	time.Sleep(s.upTo(500 * time.Millisecond))
	s.harm(n)
	finish()
}

// moveToStaleNode leaves the clients only a node that has missed a command, and does not know yet that it is cut off.
func (s *site) moveToStaleNode(stale *registryNode, c command) {
	s.heal()
	others := s.others(stale)
	s.cutFromClients(stale)
	time.Sleep(10 * time.Second) // Now lbsync uses another node.
	s.cutFromPeers(stale)
	s.do(c, others[0])
	s.notef("%v is the only node that clients reach", stale)
	stale.isCutFromClients = false
	for _, n := range others {
		n.crash(false)
	}
	time.Sleep(s.upTo(10 * time.Second))
}

// forgetStoppedHost is for the end of an lbsync, which has deregistrations only in its memory.
func (s *site) forgetStoppedHost() {
	if s.mayListStoppedHost {
		s.allow(s.restarted.subject(), string(pool.Up))
	}
}

func (s *site) restartLbsync(b *balancer, isCrash bool) {
	s.forgetStoppedHost()
	if isCrash {
		s.notef("the lbsync of %v crashes", b)
		s.net.Pause(b.port.Addr())
		b.kill()
		s.net.Resume(b.port.Addr())
	} else {
		s.notef("the lbsync of %v restarts", b)
		b.stop()
	}
	b.start()
}

// toggleHost stops a host in good order, or starts it again.
func (s *site) toggleHost() {
	h := s.restarted
	s.allow(h.subject(), string(pool.Up), string(pool.Drain), none)
	if !h.isRunning() {
		s.notef("%v starts", h)
		h.start()
		return
	}
	s.notef("%v stops", h)
	mustSucceed := s.works()
	h.stop()
	isConfirmed := !h.hasGivenUp.Load()
	s.mayMissStoppedHost = s.mayMissStoppedHost || !mustSucceed
	if !isConfirmed && mustSucceed {
		s.failf("the agent's wait has failed although two nodes work")
	}
	if !isConfirmed {
		return
	}
	s.notef("    has stopped")
	s.promise(h.subject(), string(pool.Drain), none)
	if !mustSucceed || slices.ContainsFunc(s.nodes, func(n *registryNode) bool { return !n.isWell() }) {
		s.mayListStoppedHost = true
		s.mayMissStoppedHost = true
		time.AfterFunc(deletionMemory, func() { s.allow(h.subject(), string(pool.Up)) })
	}
}

// cutPower crashes all nodes, and boots them again. Afterwards their indexes are ahead of the clock.
func (s *site) cutPower() {
	s.notef("all nodes lose power")
	s.crashAll()
	time.Sleep(s.upTo(time.Minute))
	for _, i := range s.rand.Perm(len(s.nodes)) {
		s.repair(s.nodes[i])
		time.Sleep(s.upTo(15 * time.Second))
	}
}

func (s *site) crashAll() {
	for _, n := range s.nodes {
		if n.isRunning() {
			n.crash(true)
		}
	}
}

// A savedBackup is a file, with the promises of its time.
type savedBackup struct {
	path     string
	promises map[string][]string
}

func (s *site) saveBackup() {
	s.reconcile()
	s.writeBackup()
}

func (s *site) writeBackup() {
	s.notef("backup")
	s.backup = &savedBackup{path: filepath.Join(s.dir, "backup"), promises: s.promises()}
	err := s.asOperator(s.nodes[0], func(from snapshot.Source) error {
		b, err := from.Client.Backup(context.Background())
		if err != nil {
			return err
		}
		defer b.Close()
		_, err = backup.Save(s.backup.path, b)
		return err
	})
	if err != nil {
		s.failf("the backup has failed: %v", err)
	}
}

// loseAllNodes replaces the nodes by new ones, from the backup if there is one. A restore brings back a route that was removed.
func (s *site) loseAllNodes() {
	s.notef("all nodes are lost with their disks")
	s.crashAll()
	for _, n := range s.nodes {
		n.loseDisk()
	}
	time.Sleep(s.upTo(2 * time.Minute))
	first := pick(s, s.nodes...)
	if s.backup != nil {
		s.notef("restore at %v", first)
		if subject := "route " + preview; slices.Contains(s.promises()[subject], none) {
			s.allow(subject, s.backup.promises[subject]...)
		}
		s.mayMissStoppedHost = true
		first.restore(s.backup.path)
	}
	s.repair(first)
	time.Sleep(15 * time.Second)
	s.heal()
}

// playWrongClock has some events happen while a node's clock is wrong. Then a change may beat a later one, so a wait confirms nothing
// new. Afterwards, no earlier change may return.
func (s *site) playWrongClock(n *registryNode, skew time.Duration) {
	s.notef("the clock of %v is off by %v", n, skew)
	s.hasWrongClock = true
	s.backup = nil // A change may count as older than the backup.
	n.skew.Store(int64(skew))
	for range 4 {
		if pick(s, true, false, false) {
			s.harm(pick(s, s.nodes...))
		}
		s.do(s.drawCommand(), pick(s, s.nodes...))
	}
	s.notef("the clock of %v is right", n)
	n.skew.Store(0)
	s.heal()
	time.Sleep(skew.Abs())
	s.hasWrongClock = false
}
