package e2e

import (
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"rollcall/internal/test/testsite"
)

const (
	randomHosts = 10
	// randomAtOnce is how many troubles there are at each moment.
	randomAtOnce = 4
	// takeoverTime is how long a host that was out may take to get requests again.
	takeoverTime = time.Second
)

// troubleAtRandom has many things go wrong at once, as a seed says.
func troubleAtRandom(t *testing.T) {
	t.Helper()
	seed := runSeed(t)
	choice := rand.New(rand.NewPCG(seed, 0))
	o := troubleOptions{
		hosts: randomHosts, byProgram: func(host int) bool { return host%2 == 1 },
		balance: []string{"roundrobin", "leastconn", "source"}[choice.IntN(3)], cookie: choice.IntN(2) == 0,
		share:  true, // The only hosts that pass their checks may be killed. No request is to fail if the share was used up.
		byHand: *troubleHand, noStateDir: choice.IntN(2) == 0,
	}
	if !o.byHand {
		o.lane = rand.New(rand.NewPCG(seed, 1+randomAtOnce))
	}
	t.Logf("-seed=%d: balance %s, cookie %t, no state_dir %t", seed, o.balance, o.cookie, o.noStateDir)
	s := newTroubleSite(t, o)
	defer s.verify(t)
	s.since = time.Now()
	var makers sync.WaitGroup
	if s.lane != nil {
		makers.Go(func() { s.troubleRoute(t) })
	}
	s.settings.rand = rand.New(rand.NewPCG(seed, 2+randomAtOnce))
	makers.Go(func() { s.troubleSettings(t) })
	for i := range randomAtOnce {
		m := &troubleMaker{troubleSite: s, rand: rand.New(rand.NewPCG(seed, uint64(1+i)))}
		makers.Go(func() { m.run(t) })
	}
	makers.Wait()
	began := time.Now()
	s.awaitReport(t, "up", s.hosts...)
	s.awaitVisits(t, s.hosts...)
	t.Logf("all hosts serve %v after the last trouble", time.Since(began).Round(time.Millisecond))
}

// goesOn reports whether there is time for another trouble, and no request has failed.
func (s *troubleSite) goesOn(t *testing.T) bool {
	t.Helper()
	return time.Since(s.since) < *troubleFor && s.holds() && !t.Failed()
}

// troubleRoute gets the route into one situation after the other. As in reloadHAProxy, no reload meets hosts that fail HAProxy's own check.
func (s *troubleSite) troubleRoute(t *testing.T) {
	t.Helper()
	for {
		for _, situation := range s.lane.shuffled() {
			if !s.goesOn(t) {
				return
			}
			func() {
				if situation.reloads || situation.failsOwnCheck {
					s.ownCheck.Lock()
					defer s.ownCheck.Unlock()
				}
				s.happen(t, situation)
			}()
		}
	}
}

// troubleSettings changes a setting every few seconds, whatever else happens.
func (s *troubleSite) troubleSettings(t *testing.T) {
	t.Helper()
	changes := 0
	for s.goesOn(t) {
		s.changeSettings(t, s.settings.anyEvent())
		changes++
		time.Sleep(time.Duration(s.settings.rand.Int64N(int64(6 * time.Second))))
	}
	t.Logf("%d changes of settings, and the cookies of %d new visitors were judged", changes, s.settings.judged.Load())
}

// A troubleMaker makes one trouble after the other.
type troubleMaker struct {
	*troubleSite
	rand *rand.Rand
}

// run goes on until the time is over or a request has failed.
func (m *troubleMaker) run(t *testing.T) {
	t.Helper()
	kinds := []func(*testing.T){
		m.failChecks, m.failChecks, m.failHAProxysCheck, m.forbidChecks, m.changeChecks, m.restartAgents, m.killAgents, m.killHosts, m.killHosts,
		m.deployHosts, m.deployHosts, m.drainHost, m.removeHost, m.killFollowers, m.killFollowers, m.reloadHAProxy, m.overloadHosts,
	}
	for m.goesOn(t) {
		kinds[m.rand.IntN(len(kinds))](t)
		m.pause(0, time.Second)
	}
}

// pause lets a trouble last.
func (m *troubleMaker) pause(least, most time.Duration) {
	time.Sleep(least + time.Duration(m.rand.Int64N(int64(most-least))))
}

// some returns all hosts, or a part of them.
func (m *troubleMaker) some() []*troubleHost {
	if m.rand.IntN(2) == 0 {
		return m.hosts
	}
	return m.shuffled()[:1+m.rand.IntN(len(m.hosts))]
}

func (m *troubleMaker) shuffled() []*troubleHost {
	var hosts []*troubleHost
	for _, i := range m.rand.Perm(len(m.hosts)) {
		hosts = append(hosts, m.hosts[i])
	}
	return hosts
}

// take returns hosts that no other trouble has, a number of them at most, and leaves some.
func (m *troubleMaker) take(most, leave int) (hosts []*troubleHost, release func()) {
	m.taking.Lock()
	defer m.taking.Unlock()
	for _, h := range m.shuffled() {
		if h.TryLock() {
			hosts = append(hosts, h)
		}
	}
	give := func(hosts []*troubleHost) {
		for _, h := range hosts {
			h.Unlock()
		}
	}
	n := max(0, min(most, len(hosts)-leave))
	give(hosts[n:])
	return hosts[:n], func() { give(hosts[:n]) }
}

func names(hosts []*troubleHost) string {
	var all []string
	for _, h := range hosts {
		all = append(all, h.Name)
	}
	return strings.Join(all, " ")
}

func (m *troubleMaker) failChecks(t *testing.T) {
	t.Helper()
	hosts := m.some()
	defer m.begin("the checks fail of %s", names(hosts))()
	for _, h := range hosts {
		h.setSick(t, true)
	}
	m.pause(0, 5*time.Second)
	for _, h := range hosts {
		h.setSick(t, false)
	}
}

// failHAProxysCheck does nothing while lbsync is killed: it has to tell HAProxy to ignore its checks.
func (m *troubleMaker) failHAProxysCheck(*testing.T) {
	if !m.following.TryLock() {
		return
	}
	defer m.following.Unlock()
	if !m.ownCheck.TryLock() {
		return
	}
	defer m.ownCheck.Unlock()
	defer m.begin("HAProxy's own check fails everywhere")()
	m.setUnready(true)
	m.pause(0, 10*time.Second)
	m.setUnready(false)
}

// overloadHosts makes HAProxy's own check time out, so it waits until lbsync runs and nobody reloads HAProxy.
func (m *troubleMaker) overloadHosts(t *testing.T) {
	t.Helper()
	m.following.Lock()
	defer m.following.Unlock()
	m.ownCheck.Lock()
	defer m.ownCheck.Unlock()
	if !m.goesOn(t) {
		return
	}
	wait := troubleQueue - time.Duration(m.rand.IntN(4))*time.Second
	defer m.begin("requests wait %v for a worker everywhere", wait)()
	defer m.overload(wait)()
	m.pause(wait, troubleOverload)
}

func (m *troubleMaker) forbidChecks(t *testing.T) {
	t.Helper()
	hosts := m.some()
	defer m.begin("the programs of the checks cannot be started of %s", names(hosts))()
	for _, h := range hosts {
		h.setCheckMode(t, 0o600)
	}
	m.pause(0, 5*time.Second)
	for _, h := range hosts {
		h.setCheckMode(t, 0o700)
	}
}

func (m *troubleMaker) changeChecks(t *testing.T) {
	t.Helper()
	defer m.begin("a wrong check comes to one host after the other")()
	for _, wrong := range []bool{true, false} {
		for _, h := range m.hosts {
			h.setWrong(t, wrong)
			m.pause(0, 500*time.Millisecond)
		}
	}
}

// restartAgents leaves one out while other hosts are away: load balancers let the last host go that lives if they do not know yet that
// the others are dead. No host is killed until all are registered again: for a moment, load balancers know only the last one that left.
func (m *troubleMaker) restartAgents(t *testing.T) {
	t.Helper()
	hosts, release := m.take(randomHosts, 0)
	defer release()
	if len(hosts) < randomHosts {
		hosts = hosts[:max(0, len(hosts)-1)]
	}
	if len(hosts) == 0 {
		return
	}
	defer m.begin("the agents are restarted of %s", names(hosts))()
	m.endAgents(t, syscall.SIGTERM, hosts...)
	for _, h := range hosts {
		noError(t, h.Agent.Start())
	}
	m.awaitVisits(t, hosts...)
}

func (m *troubleMaker) killAgents(t *testing.T) {
	t.Helper()
	hosts, release := m.take(randomHosts, 0)
	defer release()
	if len(hosts) == 0 {
		return
	}
	defer m.begin("the agents are killed of %s", names(hosts))()
	m.endAgents(t, syscall.SIGKILL, hosts...)
	m.pause(0, 2*(troubleTTL+troubleHold))
	for _, h := range hosts {
		noError(t, h.Agent.Start())
	}
	m.awaitVisits(t, hosts...)
}

func (m *troubleMaker) killHosts(t *testing.T) {
	t.Helper()
	hosts, release := m.take(1+m.rand.IntN(3), 1)
	defer release()
	if len(hosts) == 0 {
		return
	}
	defer m.begin("killed: %s", names(hosts))()
	for _, h := range hosts {
		m.kill(t, h)
	}
	if m.leavesOnlyExcluded(len(hosts)) {
		began := time.Now()
		m.allowFailures(began, began.Add(takeoverTime))
	}
	m.pause(0, 3*troubleTTL)
	for _, h := range hosts {
		if m.rand.IntN(3) == 0 {
			h.move(t)
		}
		h.boot(t)
	}
	m.awaitVisits(t, hosts...)
}

// leavesOnlyExcluded reports whether some killed hosts were all that could get requests: the others fail their checks, and are so few that
// max_unavailable lets them be out.
func (m *troubleMaker) leavesOnlyExcluded(killed int) bool {
	others, release := m.take(randomHosts, 0)
	defer release()
	passes := func(h *troubleHost) bool { return !h.hasFailedWithin(takeoverTime) }
	allowed := max(1, (killed+len(others))*troubleShare/100)
	return len(others) > 0 && len(others) <= allowed && !slices.ContainsFunc(others, passes)
}

func (m *troubleMaker) deployHosts(t *testing.T) {
	t.Helper()
	hosts, release := m.take(1+m.rand.IntN(5), 1)
	defer release()
	if len(hosts) == 0 {
		return
	}
	defer m.begin("deployed: %s", names(hosts))()
	var all sync.WaitGroup
	for _, h := range hosts {
		all.Go(func() { m.shutDown(t, h) })
	}
	all.Wait()
	m.pause(0, troubleTTL)
	for _, h := range hosts {
		h.boot(t)
	}
	m.awaitVisits(t, hosts...)
}

// shutDown may meet an agent that another trouble has just started. SIGTERM kills a process that has not reached its main function, so
// nothing drains that host, and it counts as killed.
func (m *troubleMaker) shutDown(t *testing.T, h *troubleHost) {
	t.Helper()
	wasHandled := endService(t, h.Agent, syscall.SIGTERM)
	if !wasHandled {
		defer m.noteKill(time.Now())
	}
	h.set(t, testsite.Dead)
}

func (m *troubleMaker) drainHost(t *testing.T) {
	t.Helper()
	hosts, release := m.take(1, 1)
	defer release()
	for _, h := range hosts {
		defer m.begin("an operator drains %s", h.Name)()
		m.insist(t, "drain", h.Key, "--down")
		m.insist(t, "applied", h.Key, "--gone")
		h.ExpectsNoVisits.Store(true)
		m.pause(0, 5*time.Second)
		h.ExpectsNoVisits.Store(false)
		m.insist(t, "undrain", h.Key)
		m.awaitVisits(t, h)
	}
}

func (m *troubleMaker) removeHost(t *testing.T) {
	t.Helper()
	hosts, release := m.take(1, 1)
	defer release()
	for _, h := range hosts {
		defer m.begin("an operator removes %s", h.Name)()
		_ = m.registry(t, "rm", h.Key) // The host may have no entry now, or the node is away.
		m.awaitVisits(t, h)
	}
}

// insist runs a command until it succeeds: the node may be away.
func (m *troubleMaker) insist(t *testing.T, args ...string) {
	t.Helper()
	pollSlowly(t, troublePatience, strings.Join(args, " "), func() bool { return m.registry(t, args...) == nil })
}

// killFollowers kills lbsync, the registry or both. It does nothing while another maker does the same: a host that leaves waits only for
// some seconds.
func (m *troubleMaker) killFollowers(t *testing.T) {
	t.Helper()
	if !m.following.TryLock() {
		return
	}
	defer m.following.Unlock()
	what := m.rand.IntN(3)
	defer m.begin("killed: %s", []string{"lbsync", "the registry", "lbsync and the registry"}[what])()
	killed := [][]*testsite.Service{{m.balancer.Lbsync}, {m.node}, {m.balancer.Lbsync, m.node}}[what]
	for _, p := range killed {
		endService(t, p, syscall.SIGKILL)
	}
	for _, p := range killed { // lbsync starts while the registry is still away.
		m.pause(0, 3*time.Second)
		noError(t, p.Start())
	}
	m.pause(time.Second, 3*time.Second) // They work for a while.
}

// reloadHAProxy does nothing while HAProxy's own check fails everywhere: requests fail until lbsync has seen the new worker.
func (m *troubleMaker) reloadHAProxy(t *testing.T) {
	t.Helper()
	if !m.following.TryLock() {
		return
	}
	defer m.following.Unlock()
	if !m.ownCheck.TryLock() {
		return
	}
	defer m.ownCheck.Unlock()
	defer m.begin("somebody reloads HAProxy")()
	m.reload(t)
	m.pause(3*time.Second, 4*time.Second) // Each server has passed a check by then.
}
