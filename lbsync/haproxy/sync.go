package haproxy

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"rollcall/lbsync"
	"rollcall/lbsync/internal/haproxyapi"
)

// syncTimeout limits the time for all commands of one Sync or Plan. To add 4,000 servers takes 12,000 commands and 2 s.
const syncTimeout = 30 * time.Second

// Sync changes the running worker's servers to those of the file. Removed servers are disabled at once. A later call deletes them, when
// they have had no session for [Options.DeleteAfter].
//
// If no stats socket is configured, or the file does not set proc.rollcall_gen, Sync changes nothing and reports
// FileUnknown. If the worker has another structure, Sync changes its servers, too: the reload that must follow may
// fail, and after it the old worker still serves some clients.
func (d *Driver) Sync(ctx context.Context, file []byte) (lbsync.SyncResult, error) {
	base, limit := d.baseline, d.limit
	d.baseline, d.limit = baseline{}, nil
	if d.runtime == nil {
		return lbsync.SyncResult{FileUnknown: true, IncompleteReason: reasonNoSocket}, nil
	}
	ctx, cancel := context.WithTimeout(ctx, syncTimeout)
	defer cancel()
	want := d.renderer.parse(file)
	d.outliers.update(want, d.cache, d.wantsOutlierDetection)
	if want.generation == "" {
		return d.observe(ctx, want), nil
	}
	result, err := d.syncRound(ctx, func(r *haproxyapi.Round) (lbsync.SyncResult, error) { return d.changeWithin(ctx, r, want, base, limit) })
	if errors.Is(err, haproxyapi.ErrNotRunning) {
		return d.silent(ctx), nil
	}
	if err != nil {
		return lbsync.SyncResult{Running: true}, err
	}
	if d.isSettled(result) {
		d.baseline = baseline{want, result.Servers}
	}
	return result, nil
}

// syncRound returns the result of the round that counts. Of any other, it forgets the servers.
func (d *Driver) syncRound(ctx context.Context, do func(*haproxyapi.Round) (lbsync.SyncResult, error)) (lbsync.SyncResult, error) {
	var result lbsync.SyncResult
	isRepeated := false
	err := d.runtime.Run(ctx, func(r *haproxyapi.Round) (err error) {
		if isRepeated || !d.lastSeen.isOf(r) {
			d.lastSeen = observation{}
		}
		isRepeated = true
		result, err = do(r)
		return err
	})
	if err != nil {
		d.lastSeen = observation{}
		d.busy = busyServers{}
		return lbsync.SyncResult{}, err
	}
	return result, nil
}

// maxPasses is how often one Sync changes a worker at most. The second pass replaces a server that could not be deleted
// and added again while it was the only one, and takes out the last servers that had to wait for that. The third replaces those.
const maxPasses = 3

// change reads the worker, changes its servers, and reads it again. If the worker was read a moment ago, change skips
// the first read. After an error, only Commands is set.
func (d *Driver) change(ctx context.Context, r *haproxyapi.Round, want *parsedFile) (lbsync.SyncResult, error) {
	made, refused, err := d.changeServers(ctx, r, want)
	d.lastSeen = observation{}
	result := lbsync.SyncResult{Commands: made}
	if err != nil {
		return result, err
	}
	worker, p, err := d.compare(ctx, r, want)
	if err != nil {
		return result, err
	}
	if len(p.required()) > 0 {
		refused = nil // The commands may have been refused because somebody has changed the servers. They are tried again below.
	}
	for pass := 0; pass < maxPasses && p.needsPass(pass, refused); pass++ {
		made, more, err := d.apply(ctx, r, want, worker, p.without(refused))
		if err != nil {
			return result, err
		}
		result.Commands += made
		refused = append(refused, more...)
		if len(p.required()) == 0 {
			break // The next read shows which servers were deleted.
		}
		if worker, p, err = d.compare(ctx, r, want); err != nil {
			return result, err
		}
	}
	var reload []string
	for _, r := range refused {
		reload = append(reload, r.reason)
	}
	for _, c := range p.required() {
		reload = append(reload, fmt.Sprintf("server %s is not in the expected state after Runtime API commands", c.ref))
	}
	d.lastSeen = observation{worker, time.Now()}
	d.health.update(want, worker, d.cache)
	d.outliers.update(want, d.cache, d.wantsOutlierDetection)
	d.outliers.markProbation(worker)
	d.addReserves(ctx, r, want, worker)
	result.Running, result.Dynamic, result.ReloadReason = true, d.cache.isDynamic(want, worker), reasons(append(reload, p.reload...))
	d.readServers(ctx, r, &result, want, worker)
	return result, nil
}

// observe reports the servers of a worker that cannot be compared with the file.
func (d *Driver) observe(ctx context.Context, want *parsedFile) lbsync.SyncResult {
	result, err := d.syncRound(ctx, func(r *haproxyapi.Round) (seen lbsync.SyncResult, err error) {
		worker, err := readWorker(ctx, r)
		if err == nil {
			d.readServers(ctx, r, &seen, want, worker)
		}
		return seen, err
	})
	switch {
	case errors.Is(err, haproxyapi.ErrNotRunning):
		result = d.silent(ctx)
	case err != nil:
		result.IncompleteReason = err.Error()
	}
	result.FileUnknown = true
	return result
}

// enabledTimeout is how long an HAProxy that hangs delays the start of lbsync.
const enabledTimeout = 2 * time.Second

// enabled is [lbsync.Target].Enabled. A server counts if only its agent check keeps it out of service.
func (d *Driver) enabled(ctx context.Context) map[string][]netip.AddrPort {
	if d.runtime == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, enabledTimeout)
	defer cancel()
	var worker *runningWorker
	err := d.runtime.Run(ctx, func(r *haproxyapi.Round) (err error) {
		worker, err = readWorker(ctx, r)
		return err
	})
	if err != nil {
		return nil // The first Sync reports it.
	}
	found := map[string][]netip.AddrPort{}
	for _, s := range worker.where(func(s *runningServer) bool { return isOurs(s.server) && (s.isEnabled() || s.agentEnabled) }) {
		found[s.backend] = append(found[s.backend], s.addr)
	}
	return found
}

// maxObservationAge is how long the state of a worker may be reused without reading it again. Changes that somebody
// else makes meanwhile are found after the commands.
const maxObservationAge = 10 * time.Second

// An observation is the state of a worker at one moment.
type observation struct {
	worker *runningWorker // nil for none
	at     time.Time
}

func (o observation) isOf(r *haproxyapi.Round) bool {
	return o.worker != nil && o.worker.pid == r.PID && o.worker.generation == r.Generation
}

func (o observation) isRecent() bool { return o.worker != nil && time.Since(o.at) <= maxObservationAge }

// changeServers sends commands based on the last observation, if that is recent, and returns which were refused. With
// thousands of servers, reading takes longer than changing, and one read afterwards shows everything.
func (d *Driver) changeServers(ctx context.Context, r *haproxyapi.Round, want *parsedFile) (made int, refused []refusedChange, err error) {
	if !d.lastSeen.isRecent() || !d.cache.isDynamic(want, d.lastSeen.worker) {
		return 0, nil, nil
	}
	p := newPlan(want, d.lastSeen.worker, d.cache, d.conf.Services)
	if len(p.reload) > 0 {
		return 0, nil, nil
	}
	p.changes = p.required() // Deletions wait until the worker was read again.
	rest := slices.IndexFunc(p.changes, func(c change) bool { return c.kind != kindAdd })
	if rest < 0 {
		return d.apply(ctx, r, want, d.lastSeen.worker, p)
	}
	if slices.ContainsFunc(p.changes, func(c change) bool { return c.kind == kindReplace }) {
		return 0, nil, nil
	}
	made, refused, err = d.apply(ctx, r, want, d.lastSeen.worker, plan{changes: p.changes[:rest]})
	if err != nil || len(refused) > 0 || !d.cache.isDynamic(want, d.lastSeen.worker) {
		return made, refused, err
	}
	p.changes = p.changes[rest:]
	// A refusal may only mean that the server has gone. If it matters, the next comparison finds it.
	more, _, err := d.apply(ctx, r, want, d.lastSeen.worker, p)
	return made + more, refused, err
}

// apply carries out a plan that leads from a worker to a file, see [plan.apply]. Before the last server leaves a backend, those that follow
// get their traffic: by their first check, or because the backend fails open.
func (d *Driver) apply(
	ctx context.Context, r *haproxyapi.Round, want *parsedFile, worker *runningWorker, p plan,
) (made int, reload []refusedChange, err error) {
	copies, err := p.runFirstChecks(ctx, r, d.cache, d.extraCheckTime)
	if err != nil {
		return 0, nil, err
	}
	defer deleteCopies(ctx, r, copies)
	d.health.joined(p.changes)
	d.cache.joined(p.changes)
	p.emptied = unique(append(d.health.leftToFailing(p.changes), p.emptied...))
	first, last := p.split()
	made, reload, err = first.apply(ctx, r, d.cache)
	p = last.without(reload) // Their successors may be missing.
	if err != nil || len(p.changes) == 0 {
		return made, reload, err
	}
	d.health.update(want, worker, d.cache)
	if err := d.health.awaitSuccessors(ctx, r, p.emptied); err != nil {
		return made, nil, err
	}
	more, refused, err := p.apply(ctx, r, d.cache)
	if err == nil {
		// A poll that has read the last servers must end while they count as leaving, or it would take out their successors for them.
		err = d.health.pollWithin(ctx, r, p.emptied)
	}
	return made + more, append(reload, refused...), err
}

// readServers adds the servers of all workers to the result, also those that lbsync did not write.
func (d *Driver) readServers(ctx context.Context, r *haproxyapi.Round, result *lbsync.SyncResult, want *parsedFile, worker *runningWorker) {
	d.servingPID = worker.pid
	d.busy = busyServers{worker.pid, worker.where((*runningServer).isFinishing)}
	d.sighting.update(worker.pid, d.conf.Config)
	if !worker.isPartial() { // Somebody who waits causes a full read.
		d.stray.update(d.sighting, d.conf.Config)
	}
	for name, servers := range worker.backends {
		check := d.cache.traits[name].checksRole
		for _, s := range servers {
			s.notPrimary, s.prechecked = check.isReplica(s), d.cache.pid == worker.pid && s.checkStatus <= statusChecked && d.cache.prechecked[s.ref]
		}
	}
	sticky, err := worker.sticky(ctx, r, want)
	readBy := time.Now()
	old, incomplete := d.old.list(ctx, worker.pid)
	backends := worker.backends
	if worker.isPartial() {
		backends = d.cache.backends
	}
	departed := d.old.watch.noteDepartures(old, backends, readBy)
	result.OldWorkers = len(old)
	result.Servers = listServers(want, worker, old, departed, sticky)
	switch withoutAddr := worker.where(func(s *runningServer) bool { return s.withoutAddr }); {
	case want.generation != "" && worker.generation == "":
		result.LacksFile = true
		result.IncompleteReason = "HAProxy has not loaded " + d.conf.Config + ": start it with -f for that file"
	case d.stray.get() != "":
		result.LacksFile = true
		result.IncompleteReason = d.stray.get()
	case incomplete != "":
		result.IncompleteReason = incomplete
	case err != nil:
		result.IncompleteReason = err.Error()
	case len(withoutAddr) > 0:
		result.IncompleteReason = "HAProxy does not report where server " + withoutAddr[0].String() + " sends requests: give it an address and a port"
	}
}

// needsPass tells whether to carry out the plan: in the first pass if it has any changes, later only if it has required
// ones for a backend in which HAProxy has refused no command.
func (p plan) needsPass(pass int, refused []refusedChange) bool {
	if pass == 0 {
		return len(p.changes) > 0
	}
	return len(p.without(refused).required()) > 0
}

// compare reads the worker and makes a plan.
func (d *Driver) compare(ctx context.Context, r *haproxyapi.Round, want *parsedFile) (*runningWorker, plan, error) {
	d.outliers.beginRead()
	worker, err := readFor(ctx, r, want, d.cache.pid)
	if err != nil {
		return nil, plan{}, err
	}
	d.outliers.conceal(worker)
	if !worker.isPartial() || slices.ContainsFunc(want.backends, func(b *backend) bool { return len(b.static) > 0 }) {
		d.ownBackends = nil
	}
	if d.cache.pid != worker.pid {
		l := d.loading()
		d.cache.load(worker, want, l)
		d.resolver.load(l)
	}
	d.cache.update(worker)
	d.cache.reloadWait.observe(want.generation == worker.generation)
	return worker, newPlan(want, worker, d.cache, d.conf.Services), nil
}

// Plan returns what Sync would do.
func (d *Driver) Plan(ctx context.Context, file []byte) (lbsync.Plan, error) {
	if d.runtime == nil {
		return lbsync.Plan{ReloadReason: "required for every change because runtime_socket is not set in lbsync.yaml"}, nil
	}
	d.baseline = baseline{} // The cache may be that of another worker afterwards.
	want := d.renderer.parse(file)
	ctx, cancel := context.WithTimeout(ctx, syncTimeout)
	defer cancel()
	var p plan
	err := d.runtime.Run(ctx, func(r *haproxyapi.Round) (err error) {
		_, p, err = d.compare(ctx, r, want)
		return err
	})
	if errors.Is(err, haproxyapi.ErrNotRunning) {
		return lbsync.Plan{}, nil
	}
	if err != nil {
		return lbsync.Plan{Running: true}, err
	}
	if want.generation == "" {
		return lbsync.Plan{Running: true, ReloadReason: "required for every change because the template does not set the generation"}, nil
	}
	return lbsync.Plan{Running: true, Commands: p.commands(), ReloadReason: reasons(p.reload)}, nil
}
