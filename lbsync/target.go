package lbsync

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"rollcall/internal/base/notify"
	"rollcall/internal/model/https"
	"rollcall/internal/model/reports"
	"rollcall/internal/model/route"
	"rollcall/lbsync/config"
	"rollcall/lbsync/configfile"
	"rollcall/lbsync/follow"
	"rollcall/lbsync/internal/certs"
	"rollcall/lbsync/internal/live"
	"rollcall/lbsync/internal/publish"
	"rollcall/lbsync/internal/rejection"
	"rollcall/lbsync/internal/routes"
	"rollcall/lbsync/refused"
)

// common is what the targets of one Syncer share.
type common struct {
	Options
	name     string // of this lbsync
	cfg      *config.Config
	follower *follow.Follower
	certs    *certs.Manager                         // nil without certificates
	expected func() (names []string, unlisted bool) // see [routes.Options].Expected
}

// A target keeps one file of one load balancer up to date. It only puts the parts together, and starts them: the loop makes the changes,
// and the others show its results to any goroutine.
type target struct {
	conf   Target // Its Services are those of the start, see [Syncer.SetServices].
	driver adapter
	log    *slog.Logger
	file   *targetFile
	router *routes.Router // nil without routes
	loop   *loop

	published *published
	reports   *hostReports
	readiness *readiness
	traffic   *targetTraffic
	disks     *disks
}

func newTarget(conf Target, services []*follow.Service, with common) *target {
	header := reports.Header{Name: with.name, Kind: conf.Driver.Kind(), Config: conf.Config}
	t := &target{conf: conf, log: with.Logger.With("balancer", header.Kind, "config", conf.Config)}
	t.driver = newAdapter(&t.conf)
	t.file = openTargetFile(&t.conf, t.driver, with.Options, t.log)
	t.published = newPublished(conf, services, with.servedChanged)
	t.readiness = &readiness{
		readinessHistory: &readinessHistory{}, configured: conf.Listeners, expected: with.expected,
		published: t.published,
	}
	t.traffic = &targetTraffic{
		trafficHistory: &trafficHistory{}, counter: t.driver.counter, header: header, published: t.published,
		log: t.log,
	}
	t.disks = &disks{file: t.file, published: t.published, log: t.log}
	t.reports = &hostReports{published: t.published, ignoredChecks: t.driver.IgnoredChecks}
	t.addLoop(services, header, with)
	if with.follower.Routes != nil && (conf.RouteMap != nil || conf.SetRoutes != nil) {
		t.addRouter(header, with)
	}
	if with.certs != nil && conf.Certificates != nil {
		t.addCertificates(header, with)
	}
	return t
}

func (t *target) addLoop(services []*follow.Service, header reports.Header, with common) {
	l := &loop{
		conf: &t.conf, log: t.log, file: t.file, published: t.published, readiness: t.readiness, disks: t.disks,
		poolChanged: make(chan struct{}, 1), serviceChanges: make(chan *serviceChange, 1), schedule: &schedule{Delays: with.Timing},
	}
	l.balancer = live.New(live.Options{Driver: t.driver, Disk: t.file.onDisk, Pace: t.conf.Pace, Delays: with.Timing, Log: t.log}, services)
	l.wanted = &wanted{services: services, zone: t.conf.Zone, applied: make([]uint64, len(services)), since: time.Now()}
	l.wanted.refused = refused.New(refused.Options{
		File: t.file.File, Render: t.conf.Driver.Render, Services: services, Retry: with.Timing.Retry, Publish: t.published.setRefused,
		Log: t.log,
	})
	for _, s := range services {
		s.Watch(l.poolChanged)
	}
	l.wanted.inform(t.conf)
	l.settings = newTargetSettings(&t.conf, header, with, l.poolChanged)
	l.certs = &targetCerts{driver: t.conf.Driver, file: t.file, balancer: l.balancer, schedule: l.schedule, published: t.published, log: t.log}
	l.renderer = &renderer{
		conf: &t.conf, driver: t.driver, wanted: l.wanted, settings: l.settings, file: t.file, balancer: l.balancer, log: t.log,
	}
	t.loop = l
}

// addRouter gives the routes to the load balancer's map, or else to the renderer.
func (t *target) addRouter(header reports.Header, with common) {
	options := routes.Options{
		Routes: with.follower.Routes, Expected: with.expected, Delays: with.Timing, Log: t.log,
		Observe: t.published.seen, Failing: t.conf.Failing, IsLoaded: t.readiness.isLoaded, Stray: t.conf.Stray,
		Report: route.Report{Header: header, Limits: with.cfg.Routes}, TookEffect: with.servedChanged,
	}
	l := t.loop
	if t.conf.RouteMap != nil {
		t.router = routes.ForMap(options, t.conf.RouteMap, configfile.Options{StateDir: with.StateDir, Adopt: with.Adopt, Log: t.log})
	} else {
		l.inFile = routes.ForFile(options, routes.Target{
			File: t.file.File, Changed: l.poolChanged, Failure: t.published.failure,
			SetRoutes: t.conf.SetRoutes, CheckRules: t.conf.CheckRouteRules, DirectServices: t.driver.DirectServices,
			NewTrial: l.renderer.newRouteTrial,
		})
		l.renderer.inFile = l.inFile
		t.router = l.inFile.Router
	}
	t.router.SetServices(l.wanted.services, t.conf.Clashes)
	l.router = t.router
	t.reports.router = t.router
	t.readiness.router = t.router
	t.disks.router = t.router
}

func (t *target) addCertificates(header reports.Header, with common) {
	report := https.Report{Header: header}
	if t.router != nil {
		report.Limits = with.cfg.Routes
	}
	installer := with.certs.Add(certs.BalancerOptions{
		Outlet: t.conf.Certificates, Report: report, Log: t.log, OpenPorts: t.readiness.openPorts, Stray: t.conf.Stray,
		IsStopped:   func() bool { return t.published.latestStatus().Stopped },
		OnReloadDue: t.wake,
	})
	t.loop.certs.installer = installer
	t.readiness.certs = installer
}

// wake starts a round.
func (t *target) wake() { notify.Wake(t.loop.poolChanged) }

// inherit takes over what the target of the previous configuration knows.
func (t *target) inherit(previous *target) {
	t.traffic.trafficHistory = previous.traffic.trafficHistory
	t.readiness.readinessHistory = previous.readiness.readinessHistory
	t.loop.inherit(previous.loop)
}

// start locks the file, and takes what an earlier run has saved.
func (t *target) start(ctx context.Context) (release func(), err error) {
	saved, release, err := t.file.start()
	enabled := t.enabledServers(ctx, saved)
	t.loop.wanted.savedIsBehind = t.file.isAheadOf(saved, enabled)
	drainWithdrawn(saved, enabled)
	t.useSaved(saved)
	t.router.SetNew(t.isNew(saved))
	t.readiness.noteStart(t.file.Text(), saved)
	return release, err
}

func (t *target) useSaved(saved map[string]configfile.SavedPool) {
	t.loop.settings.useSaved(saved)
	t.loop.wanted.useSaved(saved)
}

// isNew reports whether no earlier run has saved a host, and requests without a route may go to one of lbsync's services. That is possible
// if lbsync.yaml names one, or if lbsync's file is the whole configuration.
func (t *target) isNew(saved map[string]configfile.SavedPool) bool {
	for _, p := range saved {
		if len(p.Hosts) > 0 {
			return false
		}
	}
	return len(t.loop.wanted.services) > 0 || !t.conf.NeededAtStart
}

// run works until ctx ends and the last round is over. The reporter may be nil.
func (t *target) run(ctx context.Context, to *publish.Reporter) {
	var group sync.WaitGroup
	defer group.Wait()
	group.Go(func() { t.loop.settings.reporter.Run(ctx, to) })
	group.Go(func() { t.traffic.count(ctx, to) })
	if t.conf.Probed != nil {
		group.Go(func() { t.published.probes.Run(ctx, t.published.changed) })
	}
	if t.router != nil {
		group.Go(func() { t.router.Run(ctx, to) })
	}
	if t.conf.OperatorFiles.Check != nil {
		watch := rejection.Watch{Files: t.conf.OperatorFiles, Own: t.conf.Config, IsReady: t.published.wasInSync, Publish: t.noteCheck}
		group.Go(func() { watch.Run(ctx, t.loop.schedule.Drift) })
	}
	t.loop.run(ctx)
}

// noteCheck takes the result of a check of the operator's files.
func (t *target) noteCheck(rejected rejection.Place, err error) {
	isNew := t.published.setRejectedOnDisk(rejected)
	if isNew && rejected != (rejection.Place{}) {
		t.log.Error("the load balancer rejects one of its files", "file", rejected.Path, "line", rejected.Line, "error", err)
	}
	if err == nil && t.published.failure() != "" { // The round need not wait for its retry.
		t.wake()
	}
}

// keep watches the disks and the load balancer's checks until ctx ends. It has to outlast run.
func (t *target) keep(ctx context.Context, stateDir string) {
	var group sync.WaitGroup
	defer group.Wait()
	group.Go(func() { t.disks.watch(ctx, stateDir) })
	t.driver.KeepServing(ctx, t.log)
}

// hasEnded reports whether the load balancer has ended together with lbsync, and publishes that. Call it when run has returned.
func (t *target) hasEnded(ctx context.Context, since time.Time, endsForGood bool) bool {
	hasEnded := t.loop.balancer.HasEnded(ctx, since, endsForGood)
	if hasEnded {
		t.published.setBalancer(t.loop.balancer, live.Outcome{}, nil)
	}
	return hasEnded
}
