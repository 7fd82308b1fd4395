package gossip

import (
	"cmp"
	"context"
	"math/rand/v2"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"
)

const (
	// firstRejoin is the pause after the first attempt to join; it doubles up to the
	// rejoin interval while no peer is known.
	firstRejoin = 200 * time.Millisecond
	// lostAfter is how long an address must fail before that is logged: nodes that start
	// together do not answer at once.
	lostAfter = 5 * time.Second
	// unknownRejoin is the longest pause while there are peers and none has answered in full.
	unknownRejoin = time.Second
	// joinsAtOnce is how many addresses are tried at the same time. An address that does not
	// answer takes some seconds.
	joinsAtOnce = 8
	// joinsEnough is how many successes end an attempt. Each one brings all members.
	joinsEnough = 3
	// resolveTimeout bounds the DNS look-up of all seeds.
	resolveTimeout = 5 * time.Second
)

// joiner joins the seeds and former peers that are not members, at intervals, as long as the node
// runs. memberlist forgets nodes that were gone for half a minute and never contacts them again.
type joiner struct {
	node      *Node
	peersFile *peersFile
	now       chan struct{} // one slot: join at once, also addresses of members
	gone      chan struct{} // one slot: join at once, as the name of a dead member is free

	// Only the goroutine of run has what follows.
	unresolved  map[string]bool      // seeds that could not be resolved
	missed      map[string]time.Time // since when each address has failed; empty if the last attempt reached a node
	unreachable bool                 // that has been logged
	seeds       []string             // their addresses, as of the last attempt
}

func newJoiner(n *Node, known *peersFile) *joiner {
	return &joiner{node: n, peersFile: known, now: make(chan struct{}, 1), gone: make(chan struct{}, 1), unresolved: make(map[string]bool)}
}

// run joins until the context ends.
func (s *joiner) run(ctx context.Context) {
	pause := firstRejoin
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		which := nonMembers
		select {
		case <-ctx.Done():
			return
		case <-timer.C:
			if s.node.Ready() != nil {
				which = everybody
			}
		case <-s.now:
			which = everybody
		case <-s.gone:
		}
		s.attempt(ctx, which)
		s.node.followClusterID(time.Now())
		s.peersFile.save(s.node.table.list())
		switch {
		case len(s.node.peers.list()) == 0:
		case s.node.Ready() != nil:
			// A node that came back at another address knows the others before they know it.
			pause = unknownRejoin
		case s.peersFile.lacksClusterID():
			pause = clusterIDAfter / 3
		default:
			pause = s.node.cfg.RejoinInterval
		}
		pause = min(pause, s.node.cfg.RejoinInterval)
		timer.Reset(jitter(pause))
		pause *= 2
	}
}

// joinScope says which addresses an attempt tries.
type joinScope uint8

const (
	nonMembers joinScope = iota // those that are not live members
	everybody
)

// attempt tries to join addresses until joinsEnough were reached.
func (s *joiner) attempt(ctx context.Context, which joinScope) {
	targets := s.targets(ctx, which)
	var reached atomic.Int32
	var group errgroup.Group
	group.SetLimit(joinsAtOnce)
	for _, addr := range targets {
		if ctx.Err() != nil || reached.Load() >= joinsEnough {
			break
		}
		group.Go(func() error {
			if s.join(ctx, addr) {
				reached.Add(1)
			}
			return nil
		})
	}
	_ = group.Wait()
	if len(s.seeds) > 0 && int(reached.Load()) == len(targets) && s.node.list.NumMembers() == 1 { // All seeds lead here, as in a single pod.
		s.node.hasMetSeeds.Store(true)
	}
	if ctx.Err() == nil {
		s.logReached(int(reached.Load()), targets)
	}
}

// isMissed tells whether a node should be at an address. Other addresses are those of nodes that have left, or have a new one, as pods do.
// A seed's DNS name can still list a node that has left.
func (s *joiner) isMissed(addr string) bool {
	members := slices.DeleteFunc(s.node.table.list(), func(m Member) bool { return m.Addr != addr })
	if len(members) == 0 {
		return slices.Contains(s.seeds, addr)
	}
	return slices.ContainsFunc(members, func(m Member) bool { return m.Status != Left })
}

// logReached logs when no address can be reached any more, and when one can again.
func (s *joiner) logReached(reached int, tried []string) {
	if reached > 0 {
		if s.unreachable {
			s.node.log.Info("joined", "reached", reached, "tried", len(tried))
		}
		s.unreachable, s.missed = false, nil
		return
	}
	missed := make(map[string]time.Time)
	for _, addr := range tried {
		if s.unreachable || !s.isMissed(addr) {
			continue
		}
		if missed[addr] = cmp.Or(s.missed[addr], time.Now()); time.Since(missed[addr]) >= lostAfter {
			s.unreachable = true
			s.node.log.Warn("failed to join any seed or previous peer that is not already a member", "tried", len(tried))
		}
	}
	s.missed = missed
}

// rejoin joins a member that is dead here but may live: without UDP it has not heard of the suspicion, or this node has missed its
// refutation. Its leases expire meanwhile, so rejoin does not wait for the regular attempt, which an address that hangs can delay.
func (s *joiner) rejoin(author uint64) {
	for _, m := range s.node.table.list() {
		if m.Author == author && m.Status == Dead {
			s.node.tasks.run(func(ctx context.Context) {
				if s.join(ctx, m.Addr) { // The first exchange tells the member of its death, and the second brings its refutation.
					s.join(ctx, m.Addr)
				}
			})
		}
	}
}

// join joins one address.
func (s *joiner) join(ctx context.Context, addr string) bool {
	if ctx.Err() != nil {
		return false
	}
	_, err := s.node.list.Join([]string{addr})
	if err == nil {
		return true
	}
	s.node.counters.joinFailures.Add(1)
	if reason, ok := joinRefusal(err.Error()); ok {
		host, _, _ := net.SplitHostPort(addr)
		s.node.logWriter.warn(host, reason)
	}
	s.node.log.Debug("failed to join", "addr", addr, "error", err)
	return false
}

// joinRefusal reports whether a join failed because of another key or cluster name. memberlist
// returns no error values for that, only text.
func joinRefusal(text string) (reason string, ok bool) {
	if reason, ok := rejection(text); ok {
		return reason, true
	}
	if strings.Contains(text, "EOF") || strings.Contains(text, "connection reset") {
		return "connection closed by the peer, possibly a cluster name mismatch", true
	}
	return "", false
}

// targets returns the addresses to try, in random order.
func (s *joiner) targets(ctx context.Context, which joinScope) []string {
	skip := map[string]bool{s.node.Addr(): true}
	if which == nonMembers {
		for _, p := range s.node.peers.list() {
			skip[p.node.Address()] = true
		}
	}
	var targets []string
	s.seeds = s.resolve(ctx)
	for _, addr := range slices.Concat(s.seeds, s.peersFile.pick(skip)) {
		if !skip[addr] {
			skip[addr] = true
			targets = append(targets, addr)
		}
	}
	rand.Shuffle(len(targets), func(i, j int) { targets[i], targets[j] = targets[j], targets[i] })
	return targets
}

// resolve returns the addresses of all seeds.
func (s *joiner) resolve(ctx context.Context) []string {
	ctx, cancel := context.WithTimeout(ctx, resolveTimeout)
	defer cancel()
	var all []string
	for _, seed := range s.node.cfg.Seeds {
		host, port, err := splitAddr(seed)
		if err != nil {
			continue // validated
		}
		if net.ParseIP(host) != nil {
			all = append(all, joinAddr(net.ParseIP(host).String(), port))
			continue
		}
		ips, err := s.node.cfg.Resolve(ctx, host)
		if failed := err != nil; failed != s.unresolved[seed] && ctx.Err() == nil {
			s.unresolved[seed] = failed
			if failed {
				s.node.log.Warn("failed to resolve seed", "seed", seed, "error", err)
			}
		}
		for _, ip := range ips {
			all = append(all, joinAddr(ip, port))
		}
	}
	slices.Sort(all)
	return slices.Compact(all)
}
