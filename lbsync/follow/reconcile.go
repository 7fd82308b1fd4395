package follow

import (
	"cmp"
	"context"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"rollcall/internal/base/notify"
	"rollcall/internal/base/sleep"
	"rollcall/internal/base/text"
	"rollcall/internal/model/drain"
	"rollcall/internal/model/pool"
	"rollcall/lbsync/guard"
	"rollcall/lbsync/internal/pageprobe"
)

// maxLoggedNames is how many names a log line has.
const maxLoggedNames = 10

// run updates the pool whenever the view has changed or a deadline has passed, until ctx ends.
func (s *Service) run(ctx context.Context) {
	var probes sync.WaitGroup
	defer probes.Wait()
	for ctx.Err() == nil {
		began := time.Now()
		next := s.decide(ctx, &probes)
		sleep.For(ctx, time.Since(began)) // With thousands of hosts, a decision keeps the mirror waiting. It gets half of the time.
		select {
		case <-s.dirty:
		case <-time.After(time.Until(next)):
		case <-ctx.Done():
		}
	}
}

// decide updates the pool, starts probes of held hosts, and returns when to call it again if nothing changes.
func (s *Service) decide(ctx context.Context, probes *sync.WaitGroup) (next time.Time) {
	next = time.Now().Add(s.timing.Relist)
	s.observe(ctx)
	if ctx.Err() != nil {
		return next
	}
	s.mu.Lock()
	d := s.decideLocked(time.Now())
	s.mu.Unlock()
	if probes != nil {
		for _, addr := range d.Probes {
			probes.Go(func() { s.probe(ctx, addr) })
		}
		for _, h := range d.Suspects {
			s.inquire(ctx, probes, h)
		}
	}
	if s.names.Incomplete() {
		next = time.Now().Add(pool.LookupRetry)
	}
	return earlier(next, earlier(d.Next, s.marksEnd))
}

// observe parses the view and passes it to the guard.
func (s *Service) observe(ctx context.Context) {
	s.mu.Lock()
	questions := s.listedAfter // Marks and entries are read after them.
	s.mu.Unlock()
	avoid, drained := s.listeners.current(ctx), s.drains.current()
	s.mu.Lock()
	// With host names, addresses may change without a change of the entries.
	if !s.listed || !s.view.dirty && !s.conf.HostNames && avoid == s.avoided && drained == s.drained {
		s.seenQuestions = questions
		s.mu.Unlock()
		return
	}
	entries, gone := s.view.take()
	s.stamps.taken()
	s.poolIndex = s.index
	present := s.pool
	s.mu.Unlock()

	s.avoided, s.drained = avoid, drained
	marks := drained.idsBelow(s.conf.Prefix, s.drains.now())
	machines := make([]string, 0, len(entries))
	markOf := func(key, instanceID string) (drain.Mark, bool) {
		machines = append(machines, drain.Machine(key, instanceID))
		m, is := drained.of(s.conf.Prefix, key, instanceID)
		if is {
			marks = append(marks, m.ID) // Those of machines matter only to their services.
		}
		return m, is
	}
	r := pool.Parser{
		Port: s.conf.Port, HostNames: s.conf.HostNames, Resolve: s.names.Lookup,
		Own:     func(addr netip.AddrPort) bool { return avoid.has(addr, s.conf.RegistryNodes) },
		IsLocal: func(server pool.Server) bool { return s.isLocal(server, avoid.own, present) },
		Drained: func(key, instanceID string) (state pool.State, ordered bool) {
			if m, is := markOf(key, instanceID); is {
				return m.State(), m.IsOrder()
			}
			return "", false
		},
	}
	if r.HostNames {
		s.names.Refresh(ctx, pool.HostNames(entries))
		if ctx.Err() != nil {
			return // Some lookups may be missing.
		}
	}
	usable, rejected := r.Parse(entries)
	duplicates := duplicatesOf(r, entries, rejected)
	usable, left := pool.Limit(usable, s.conf.MostServers(), present.Has)
	rejected = append(rejected, left...)
	bad := make(map[string]guard.Cause, len(rejected))
	for _, no := range rejected {
		bad[no.Key] = guard.CauseRejected
		if no.Reason == pool.ReasonEmpty {
			bad[no.Key] = guard.CauseEmptied
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.duplicates = duplicates
	s.noteRejectionsLocked(rejected)
	s.guard.Observe(time.Now(), usable, func(key, instanceID string) guard.Cause {
		if m, is := markOf(key, instanceID); is && m.IsOrder() {
			return guard.CauseOrdered
		} else if is {
			return guard.CauseDeleted // The machine's end was announced.
		}
		if c, is := bad[key]; is {
			return c
		}
		return gone[key]
	})
	for i := range s.decided.Hosts {
		if h := &s.decided.Hosts[i]; h.Verdict == guard.VerdictOut { // A load balancer may still have it.
			markOf(h.Key, h.InstanceID)
		}
	}
	s.noteMachinesLocked(machines)
	slices.Sort(marks)
	s.observed, s.seenQuestions, s.seenMarks = true, questions, slices.DeleteFunc(slices.Compact(marks), func(id string) bool { return id == "" })
}

// noteMachinesLocked records the machines whose marks matter. A mark that has come meanwhile was compared with the previous ones, and
// may not have woken the service.
func (s *Service) noteMachinesLocked(machines []string) {
	s.machines = machines
	s.marksEnd = s.drains.localTime(s.drained.nextEnd(s.conf.Prefix, machines))
	if s.drains.current() != s.drained {
		notify.Wake(s.dirty)
	}
}

// duplicatesOf returns the addresses of the entries that have lost them to others; nil for none. The entries are sorted by key.
func duplicatesOf(r pool.Parser, entries []pool.Entry, rejected []pool.Rejection) (addrs map[string]netip.AddrPort) {
	for _, no := range rejected {
		if no.Reason != pool.ReasonDuplicate {
			continue
		}
		i, _ := slices.BinarySearchFunc(entries, no.Key, func(e pool.Entry, key string) int { return strings.Compare(e.Key, key) })
		alone, _ := r.Parse(entries[i : i+1])
		for _, m := range alone {
			if addrs == nil {
				addrs = map[string]netip.AddrPort{}
			}
			addrs[m.Key] = m.Server.Addr
		}
	}
	return addrs
}

// decideLocked replaces the pool by the guard's decision, and signals the targets if it has changed.
func (s *Service) decideLocked(now time.Time) guard.Decision {
	s.updatePolicyLocked()
	balancers := s.joinBalancersLocked()
	s.guard.SetBackend(balancers.backend)
	s.guard.SetFailing(balancers.failing)
	s.guard.SetProgress(balancers.progress)
	s.guard.DropReassigned(now, func(addr netip.AddrPort) time.Time { return s.claims.against(now, s, addr) })
	d, shareChanged := s.decideWithRemoteLocked(now, balancers)
	s.claims.add(now, s, d.Arrived)
	standingChanged := d.Passes != s.decided.Passes || !maps.Equal(d.Standing.Registrations, s.decided.Standing.Registrations) ||
		!slices.Equal(d.Standing.Candidates, s.decided.Standing.Candidates)
	pool := pool.Pool{Name: s.Name, Servers: d.Servers}
	s.decided, s.hadServers = d, s.hadServers || len(d.Servers) > 0
	s.warnOfHeldHostsLocked()
	first := s.observed && !s.poolFromRegistry
	s.poolFromRegistry = s.observed
	refs, confirms := refsOf(d, s.refs, s.savedPrefix != s.conf.Prefix), slices.Concat(s.seenMarks, s.seenQuestions)
	if s.stamps.decided() || first || shareChanged || standingChanged || !s.pool.Equal(pool) || !slices.Equal(s.refs, refs) || !slices.Equal(s.confirms, confirms) {
		if !first || len(s.pool.Servers) > 0 { // Else all hosts are new to lbsync, and not to the registry.
			s.logPoolChange(pool, d.Hosts)
		}
		s.pool, s.refs, s.confirms = pool, refs, confirms
		wake(s.poolWatchers)
	}
	return d
}

// warnOfHeldHostsLocked logs which hosts are held against the registry, when that is something new. A pool of an earlier run is
// nothing to warn of until the registry has had time to answer.
func (s *Service) warnOfHeldHostsLocked() {
	if !s.observed && (s.contact.failures == 0 || s.mayBeStartingLocked()) || s.warned == s.decided.Preserving {
		return
	}
	s.warned = s.decided.Preserving
	if s.warned == "" {
		s.log.Info("loss protection ended", "servers", len(s.decided.Servers))
		return
	}
	s.log.Warn("loss protection", "preserving", s.warned, "servers", len(s.decided.Servers))
}

// logPoolChange names the hosts that come and go, and says why they go.
func (s *Service) logPoolChange(next pool.Pool, hosts []guard.HostStatus) {
	come, gone := pool.NotIn(next.Servers, s.pool.Servers), pool.NotIn(s.pool.Servers, next.Servers)
	if len(come)+len(gone) == 0 {
		return
	}
	name := func(server pool.Server) string {
		return strings.TrimSpace(hostAt(hosts, server.Addr).Key + " " + server.Addr.String())
	}
	var joined, left []string
	for _, server := range come {
		joined = append(joined, strings.TrimSpace(name(server)+" "+pool.PortHint(server.Addr)))
	}
	for _, server := range gone {
		left = append(left, name(server)+": "+cmp.Or(hostAt(hosts, server.Addr).Reason, "its entry was removed"))
	}
	s.log.Info("hosts changed", "joined", text.List(joined, maxLoggedNames), "left", text.List(left, maxLoggedNames), "servers", len(next.Servers))
}

// hostAt returns the host of a decision that has an address, or the zero value.
func hostAt(hosts []guard.HostStatus, addr netip.AddrPort) guard.HostStatus {
	if i, found := slices.BinarySearchFunc(hosts, addr, func(h guard.HostStatus, addr netip.AddrPort) int { return h.Addr.Compare(addr) }); found {
		return hosts[i]
	}
	return guard.HostStatus{}
}

func (s *Service) probe(ctx context.Context, addr netip.AddrPort) {
	s.mu.Lock()
	byRequest := s.guard.NeedsRequest(addr)
	s.mu.Unlock()
	answer := guard.AnswerGood
	switch {
	case !s.prober.alive(ctx, addr):
		answer = guard.AnswerDead
	case byRequest:
		answer = pageprobe.Request(ctx, s.prober.dial, addr, s.balancing())
	}
	if ctx.Err() != nil {
		return
	}
	s.mu.Lock()
	s.guard.Answered(time.Now(), addr, answer)
	s.mu.Unlock()
	notify.Wake(s.dirty)
}

// Release drops all held hosts, those of the second site as well, and returns how many these were.
func (s *Service) Release() int {
	n := 0
	if s.remote != nil {
		n = s.remote.Release()
	}
	s.mu.Lock()
	n += s.guard.Release(time.Now())
	s.mu.Unlock()
	s.log.Warn("held hosts released by the operator", "hosts", n)
	notify.Wake(s.dirty)
	return n
}

// maxLoggedRejections is how many new rejections of one round have a line of the log each.
const maxLoggedRejections = 20

// noteRejectionsLocked records the rejections, and logs and counts the new ones.
func (s *Service) noteRejectionsLocked(rejected []pool.Rejection) {
	before := make(map[pool.Rejection]time.Time, len(s.rejected))
	for _, r := range s.rejected {
		before[r.Rejection] = r.since
	}
	s.rejected = s.rejected[:0:0]
	logged, more := 0, []string{}
	for _, r := range rejected {
		since, known := before[r]
		if !known {
			since = time.Now()
			s.rejectCounts[r.Reason]++
			if r.Reason == pool.ReasonLoopback { // Until a report names it, the host seems to be missing here.
				wake(s.poolWatchers)
			}
			if logged++; logged <= maxLoggedRejections {
				s.log.Warn("entry rejected", "key", text.Shorten(r.Key), "reason", string(r.Reason), "help", r.Reason.Help())
			} else {
				more = append(more, text.Shorten(r.Key)+": "+string(r.Reason))
			}
		}
		s.rejected = append(s.rejected, rejection{Rejection: r, since: since})
	}
	if logged > maxLoggedRejections {
		s.log.Warn("more entries rejected", "entries", text.List(more, maxLoggedNames))
	}
}

// CountRejection counts an entry that a balancer refuses.
func (s *Service) CountRejection(reason pool.Reason) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.rejectCounts[reason]++
}
