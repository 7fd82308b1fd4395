package haproxy

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"rollcall/internal/base/knock"
	"rollcall/internal/base/sleep"
	"rollcall/lbsync/config"
	"rollcall/lbsync/guard"
	"rollcall/lbsync/internal/haproxyapi"
	"rollcall/lbsync/internal/pageprobe"
)

const (
	// healthInterval is how often HAProxy's checks are polled. From a first failed check to the second, which takes a server out,
	// HAProxy needs half a second.
	healthInterval = 100 * time.Millisecond
	// openInterval replaces it while a backend fails open: after a reload, one failed check is enough.
	openInterval = 50 * time.Millisecond
	// fewServers are read at each poll. Of more, only those whose backend is short of servers.
	fewServers = 1000
	// rowGap is the pause for each server or backend that a poll reads, so that the cost stays the same.
	rowGap = 300 * time.Microsecond
	// slowPoll shows that HAProxy is busy. Then it gets four times as long for itself.
	slowPoll = time.Second
	// successorTimeout is how long the last server of a backend stays for the first check of a new one.
	successorTimeout = 3 * time.Second
)

// A healthKeeper polls HAProxy's checks and carries out what [guard.Checks] decides. It overrides a check only by "set server health",
// and never switches one off. So without lbsync, HAProxy is back to its own results after "fall" checks.
type healthKeeper struct {
	runtime   *haproxyapi.Client
	routesMap string // empty without routes
	services  atomic.Pointer[map[string]config.Service]

	// polling is held during a poll. Nobody may wait for it with an open connection: HAProxy may accept only one.
	polling sync.Mutex

	mu          sync.Mutex // guards what follows
	backends    map[string]*watchedBackend
	standings   map[string]guard.Standing
	ignored     map[string]string // why a backend fails open
	changed     bool              // for takeChanged
	unpublished bool              // a decision has changed something, and HAProxy may not have it yet
}

func newHealthKeeper(runtime *haproxyapi.Client, routesMap string, services map[string]config.Service) *healthKeeper {
	k := &healthKeeper{runtime: runtime, routesMap: routesMap, backends: map[string]*watchedBackend{}, ignored: map[string]string{}}
	k.services.Store(&services)
	return k
}

// run polls until ctx ends. The pause grows with the number of services in the file.
func (k *healthKeeper) run(ctx context.Context, log *slog.Logger, services func() []string) {
	var probes sync.WaitGroup
	defer probes.Wait()
	var ignored map[string]string
	for k.runtime != nil && ctx.Err() == nil {
		began := time.Now()
		rows := k.poll(ctx, k.due(ctx))
		k.startProbes(ctx, &probes)
		ignored = logIgnored(log, ignored, k.ignoredChecks())
		pause := pollPause(time.Since(began), len(ignored) > 0, k.atRisk())
		sleep.For(ctx, max(pause, time.Duration(min(rows, fewServers))*rowGap, time.Duration(len(services()))*rowGap))
	}
}

// pollPause returns the pause after a poll. Polls begin failing open and renew it, so where it is near, a slow one does not delay the next.
func pollPause(took time.Duration, failsOpen, atRisk bool) time.Duration {
	switch {
	case failsOpen:
		return openInterval
	case took > slowPoll && !atRisk:
		return 4 * took
	}
	return healthInterval
}

// logIgnored logs the differences, and returns now.
func logIgnored(log *slog.Logger, before, now map[string]string) map[string]string {
	for name, reason := range now {
		if before[name] == "" {
			log.Warn("ignoring HAProxy health checks", "backend", name, "reason", reason)
		}
	}
	for name := range before {
		if now[name] == "" {
			log.Info("no longer ignoring HAProxy health checks", "backend", name)
		}
	}
	return now
}

func (k *healthKeeper) ignoredChecks() map[string]string {
	k.mu.Lock()
	defer k.mu.Unlock()
	return maps.Clone(k.ignored)
}

func (k *healthKeeper) takeChanged() bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	changed := k.changed
	k.changed = false
	return changed
}

func (k *healthKeeper) failing() map[string]guard.Failing {
	k.mu.Lock()
	defer k.mu.Unlock()
	all := map[string]guard.Failing{}
	for name, w := range k.backends {
		if len(w.failing) > 0 && len(w.wanted) > 0 {
			all[name] = w.failing
		}
	}
	return all
}

// atRisk reports whether a backend may soon fail open.
func (k *healthKeeper) atRisk() bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, w := range k.backends {
		if len(w.wanted) > 0 && w.checks.AtRisk() {
			return true
		}
	}
	return false
}

// isAtRisk reports whether one backend fails open, or may soon.
func (k *healthKeeper) isAtRisk(name string) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	w := k.backends[name]
	return w != nil && w.checks.AtRisk()
}

func (k *healthKeeper) setStandings(standings map[string]guard.Standing) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.standings = standings
}

// update takes the servers that should run and those that do. For a partial file, the other backends stay as they are.
func (k *healthKeeper) update(want *parsedFile, worker *runningWorker, cache *workerCache) {
	k.mu.Lock()
	defer k.mu.Unlock()
	backends := k.backends
	if want.scope == nil {
		backends = make(map[string]*watchedBackend, len(want.backends))
	}
	for _, b := range want.backends {
		w := k.backendLocked(b.name)
		w.checks.Backend = cache.traits[b.name].Backend
		w.update(b, cache.complete(b), worker.backends[b.name])
		backends[b.name] = w
	}
	k.backends = backends
	maps.DeleteFunc(k.ignored, func(name, _ string) bool { return backends[name] == nil || len(backends[name].wanted) == 0 })
}

// backendLocked returns the backend with a name, and creates it if necessary.
func (k *healthKeeper) backendLocked(name string) *watchedBackend {
	if w := k.backends[name]; w != nil {
		return w
	}
	policy := k.policyOf(name)
	k.backends[name] = &watchedBackend{
		checks:      guard.Checks{Policy: policy},
		starting:    map[string]guard.Result{},
		leaving:     map[string]bool{},
		removedDown: map[string]bool{},
	}
	return k.backends[name]
}

// setServices also gives the backends that are watched already their new policies.
func (k *healthKeeper) setServices(services map[string]config.Service) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.services.Store(&services)
	for name, w := range k.backends {
		w.checks.Policy = k.policyOf(name)
	}
}

// policyOf returns a backend's policy. One that a template has named otherwise than a service may belong to any, so that it fails open
// only if all do.
func (k *healthKeeper) policyOf(name string) guard.Policy {
	services := *k.services.Load()
	service, known := services[name]
	policy := service.Policy()
	if !known {
		for _, other := range services {
			if len(services) == 1 || !other.Policy().FailsOpen(guard.Backend{}) {
				policy = other.Policy()
			}
		}
	}
	return policy
}

// joined takes the changes that are being made.
func (k *healthKeeper) joined(changes []change) {
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, c := range changes {
		if c.joins == nil {
			continue
		}
		w := k.backendLocked(c.backend)
		w.checks.Forget(c.joins.addr)
		delete(w.kept, c.server)
		delete(w.starting, c.server) // It may have joined a previous worker.
		if c.result != guard.ResultPassed {
			w.starting[c.server] = c.result
		}
	}
}

// due returns the backends to examine.
func (k *healthKeeper) due(ctx context.Context) (names []string) {
	total := 0
	k.mu.Lock()
	for name, w := range k.backends {
		if total += len(w.wanted); len(w.wanted) > 0 {
			names = append(names, name)
		}
		if total > fewServers {
			break
		}
	}
	k.mu.Unlock()
	if total <= fewServers {
		return names
	}
	_, reply, _ := k.runtime.Ask(ctx, cmdBackends) // What cannot be read is not examined.
	names = nil
	k.mu.Lock()
	defer k.mu.Unlock()
	_ = table{cmdBackends, ',', []string{"pxname", "act", "bck"}}.read(reply, func(r *record) {
		w, up := k.backends[r.text("pxname")], r.number("act")+r.number("bck")
		if w != nil && (up != w.up || w.open > 0 || w.awaitsFirstCheck() || w.checks.AtRisk()) {
			names = append(names, r.text("pxname"))
		}
	})
	return names
}

// poll examines some backends in a round of its own. It returns how many servers it has read.
func (k *healthKeeper) poll(ctx context.Context, names []string) (rows int) {
	if len(names) == 0 {
		return 0
	}
	k.polling.Lock()
	defer k.polling.Unlock()
	for range haproxyapi.MaxRounds {
		renewed := k.renewals(names)
		r, replies, err := k.runtime.Open(ctx, append(k.queries(names), renewed.commands()...)...)
		if err != nil {
			break
		}
		rows, err = k.examine(ctx, r, names, replies, renewed)
		r.Disconnect()
		if !errors.Is(err, haproxyapi.ErrReplaced) { // After any other error, the next poll shows what has worked.
			break
		}
	}
	return rows
}

// pollWithin examines some backends in the round of a Sync. It leaves the round disconnected.
func (k *healthKeeper) pollWithin(ctx context.Context, r *haproxyapi.Round, names []string) error {
	r.Disconnect()
	k.polling.Lock()
	defer k.polling.Unlock()
	defer r.Disconnect()
	renewed := k.renewals(names)
	replies, err := r.Query(ctx, append(k.queries(names), renewed.commands()...)...)
	if err != nil {
		return err
	}
	_, err = k.examine(ctx, r, names, replies, renewed)
	return err
}

func (k *healthKeeper) queries(names []string) []string {
	return checkQueries(names, len(*k.services.Load()))
}

// examine sends the commands that follow from the replies to the queries. It returns how many servers these have.
func (k *healthKeeper) examine(
	ctx context.Context, r *haproxyapi.Round, names []string, replies string, renewed renewals,
) (rows int, err error) {
	backends := parseBackends(replies)
	for _, servers := range backends {
		rows += len(servers)
	}
	commands, revivals := k.decide(names, backends)
	if err := overrideChecks(ctx, r, renewed.dropFrom(commands)); err != nil {
		return rows, err
	}
	commands = k.dueRevivals(ctx, r, revivals)
	commands = append(commands, k.undoRenewals(renewed, backends)...)
	if err := overrideChecks(ctx, r, commands); err != nil {
		return rows, err
	}
	k.publish(names)
	return rows, nil
}

// overrideChecks sends commands, and fails unless the worker still serves. The next poll shows whether they have worked.
func overrideChecks(ctx context.Context, r *haproxyapi.Round, commands []string) error {
	if len(commands) == 0 {
		return nil
	}
	if _, err := r.Send(ctx, commands[0], commands[1:]...); err != nil {
		return err
	}
	return r.CheckServing(ctx)
}

func (k *healthKeeper) decide(names []string, backends map[string][]checkedServer) (commands []string, revivals []revival) {
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, name := range names {
		w, servers := k.backends[name], backends[name]
		if w == nil || servers == nil {
			continue
		}
		up, open, failing := w.up, w.open, w.failing
		w.checks.Standing = k.standings[name]
		if own := w.decide(time.Now(), servers); open == 0 && w.open > 0 && w.up+len(w.leaving) == 0 {
			revivals = append(revivals, revival{name, own})
		} else {
			commands = append(commands, own...)
		}
		k.unpublished = k.unpublished || w.up != up || w.open != open || !maps.Equal(w.failing, failing)
	}
	return commands, revivals
}

// publish makes decisions known. HAProxy must have them by then: a round that reads it earlier would report the previous state.
func (k *healthKeeper) publish(names []string) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.changed = k.changed || k.unpublished
	k.unpublished = false
	for _, name := range names {
		delete(k.ignored, name)
		if w := k.backends[name]; w != nil && w.open > 0 && len(w.wanted) > 0 {
			k.ignored[name] = fmt.Sprintf("%d of %d fail HAProxy's health checks, but still get requests (fail-open)", w.open, len(w.wanted))
		}
	}
}

func (k *healthKeeper) startProbes(ctx context.Context, probes *sync.WaitGroup) {
	k.mu.Lock()
	defer k.mu.Unlock()
	for name, w := range k.backends {
		for _, addr := range w.probes {
			probes.Go(func() {
				answer := pageprobe.Request(ctx, knock.NewDialer().DialContext, addr, (*k.services.Load())[name].Balancing)
				k.mu.Lock()
				defer k.mu.Unlock()
				w.checks.Answered(addr, answer)
			})
		}
		w.probes = nil
	}
}

// leftToFailing returns the backends in which the changes may leave only servers that fail their checks. A plan relies on those that
// were up when the worker was read, but HAProxy or a poll may have taken them out since.
func (k *healthKeeper) leftToFailing(changes []change) (names []string) {
	withdrawn := map[string]int{}
	for _, c := range changes {
		if c.withdraws() && c.kind != kindDelete {
			withdrawn[c.backend]++
		}
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	for name, n := range withdrawn {
		w := k.backends[name]
		if w != nil && len(w.failing) > 0 && len(w.failing) >= len(w.wanted)-n {
			names = append(names, name)
		}
	}
	return names
}

// awaitSuccessors returns when backends whose last servers are about to leave have others, or will not have any soon. It fails if the
// round's worker stops.
func (k *healthKeeper) awaitSuccessors(ctx context.Context, r *haproxyapi.Round, names []string) error {
	waiting, cancel := context.WithTimeout(ctx, successorTimeout)
	defer cancel()
	for waiting.Err() == nil {
		err := k.pollWithin(waiting, r, names)
		if errors.Is(err, haproxyapi.ErrReplaced) || errors.Is(err, haproxyapi.ErrNotRunning) { // After any other error, the wait continues.
			return err
		}
		if !slices.ContainsFunc(names, k.expectsSuccessor) {
			return nil
		}
		sleep.For(waiting, openInterval)
	}
	k.setOverdue(names)
	return k.pollWithin(ctx, r, names)
}

func (k *healthKeeper) setOverdue(names []string) {
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, name := range names {
		k.backends[name].overdue = k.backends[name].expectsSuccessor()
	}
}

func (k *healthKeeper) expectsSuccessor(name string) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.backends[name].expectsSuccessor()
}
