// Package lbsyncd runs lbsync as a part of a process: it loads lbsync.yaml, and again at each reload, serves the port for
// probes and metrics, and sends the state of lbsync to systemd.
package lbsyncd

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"maps"
	"net"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"golang.org/x/sync/errgroup"

	"rollcall/internal/base/systemd"
	"rollcall/internal/lbsyncd/sitecerts"
	"rollcall/internal/model/pool"
	"rollcall/internal/model/route"
	"rollcall/internal/model/setting"
	"rollcall/internal/security/enroll"
	"rollcall/internal/security/tlsfiles"
	"rollcall/lbsync"
	"rollcall/lbsync/config"
	"rollcall/lbsync/follow"
	"rollcall/metrics"
	"rollcall/registry/client"
)

// Options configure a supervisor.
type Options struct {
	// Path is that of lbsync.yaml.
	Path string
	// Config has values that replace or complete those of the file.
	Config []config.Option
	// Source returns the registry for a configuration. If Source or its result is nil, the configuration's endpoints
	// are used.
	Source func(*config.Config) follow.Source
	// Adopt is as in [lbsync.Options].
	Adopt bool
	// Closed are addresses that no entry can name, see [lbsync.Options].
	Closed []string
	// Connections limits those of its port. Default: what the file descriptors of the process permit.
	Connections int
	// MonitoringListen replaces the address in monitoring.yaml, as in a pod. The nodes do not list that port.
	MonitoringListen string
	// Version is the program's version, for its metrics and check-ins.
	Version string
	Log     *slog.Logger
	// Collectors are further metrics for the port of lbsync.
	Collectors []prometheus.Collector
	// ShowsCertificates adds the dates of the certificates for visitors to them.
	ShowsCertificates bool
	// Notify sends the state of lbsync to systemd. Default: systemd gets no messages.
	Notify *systemd.Notifier
	// NotifyTicks says when to send it; nil if another part of the process does that.
	NotifyTicks <-chan time.Time
}

// A Supervisor runs lbsync in this process. At a reload it reads lbsync.yaml and the templates again and replaces the running lbsync. If
// they cannot be used, it logs and counts that, and the running one goes on. The port for probes and metrics stays open all the time.
type Supervisor struct {
	options   Options
	log       *slog.Logger
	listener  net.Listener     // nil: none is wanted
	tls       *tlsfiles.Keeper // of the listener; nil for plain HTTP
	revoked   *revocations     // nil unless the listener asks for certificates
	reloadTLS chan os.Signal   // has the Keeper read its files; one slot
	listening chan struct{}    // closed when listener, tls and revoked are set

	settings   settings
	unlockHome func()
	fault      error // why the files on the disk cannot be used
	portFault  error // why the port is not open yet
	// isProvisional is true from a start in spite of faults, or from a [removalError], until the faults have ended. Meanwhile,
	// changed files need no reload.
	isProvisional bool

	renewer     *enroll.Renewer
	directories directories // the services of prefixes such as /services/*
	isFirst     atomic.Bool // see [Supervisor.awaitServing]

	mu      sync.Mutex // guards what follows; held for copying only
	current instance
	reloads metrics.LbsyncReloads
}

// An instance is one loaded configuration with its syncer.
type instance struct {
	expansion
	expand  func() expansion // makes the next one
	syncer  *lbsync.Syncer
	targets []lbsync.Target
	// source is where directories become services that are below prefixes, and where revocations come from.
	source follow.Source
	text   []byte // of lbsync.yaml
}

// New loads the configuration and binds its port. Run or Close releases the port.
func New(ctx context.Context, o Options) (*Supervisor, error) {
	s := &Supervisor{options: o, log: o.Log, reloads: metrics.LbsyncReloads{LastOK: true}, reloadTLS: make(chan os.Signal, 1)}
	if o.ShowsCertificates {
		served := func() sitecerts.Certificates { return sitecerts.OrScripts(s.Syncer().Certificates()) }
		s.options.Collectors = append(slices.Clone(o.Collectors), sitecerts.Collector(served))
	}
	s.listening = make(chan struct{})
	s.renewer = enroll.NewRenewer(o.Log, nil)
	s.renewer.Version = o.Version
	s.renewer.WillReturn = systemd.WillReturn
	s.directories = directories{log: o.Log, appeared: make(chan struct{}, 1), ignored: ignored{log: o.Log}, patience: presumedAge}
	s.directories.reviews.gap = reviewGap
	s.settings = settings{path: o.Path, options: o.Config, adopt: o.Adopt}
	s.settings.home, s.unlockHome = openHome(o.Path, o.Log)
	if err := s.start(ctx); err != nil {
		s.Close()
		s.announce(ctx, "lbsync cannot start: "+s.settings.describe(err))
		return nil, err
	}
	if len(s.current.cfg.Targets) == 0 && s.settings.hadTargets() { // A truncated file is valid for serving only the feeds.
		s.log.WarnContext(ctx, "no load balancer is configured any more; serving only the feeds", "config", o.Path)
		s.announce(ctx, o.Path+" names no load balancer any more")
	}
	s.current.cfg.Warn(s.log)
	s.reloads.LastOK = s.fault == nil
	s.isProvisional = cmp.Or(s.fault, s.portFault) != nil
	s.saveLastGood()
	return s, nil
}

// Close releases the port and the home of a supervisor that was never run.
func (s *Supervisor) Close() {
	s.unlockHome()
	if s.listener != nil {
		s.listener.Close()
	}
}

// Syncer returns the running syncer. Each reload replaces it.
func (s *Supervisor) Syncer() *lbsync.Syncer {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.current.syncer
}

// Stats returns those of the running syncer.
func (s *Supervisor) Stats() lbsync.Stats {
	syncer, complete := s.syncerForFeeds()
	stats := syncer.Stats()
	stats.FeedsLoading = stats.FeedsLoading || len(stats.Targets) == 0 && !complete
	return stats
}

// Status returns that of the running syncer, with the directories that it does not serve.
func (s *Supervisor) Status() lbsync.Status {
	syncer, complete := s.syncerForFeeds()
	status := syncer.Status()
	status.FeedsLoading = status.FeedsLoading || len(status.Targets) == 0 && !complete
	status.Ignored = s.directories.ignored.status()
	return status
}

// IsLoading calls [lbsync.Syncer.IsLoading] of the running syncer.
func (s *Supervisor) IsLoading(ctx context.Context) bool { return s.Syncer().IsLoading(ctx) }

// Release calls [lbsync.Syncer.Release] of the running syncer.
func (s *Supervisor) Release(service string) (int, error) { return s.Syncer().Release(service) }

// Pools returns those of the running syncer.
func (s *Supervisor) Pools() (pools []pool.Pool, known bool) {
	syncer, complete := s.syncerForFeeds()
	pools, known = syncer.Pools()
	return pools, known && complete
}

// Routes returns those of the running syncer for the feeds.
func (s *Supervisor) Routes() (routes route.Table, known bool) { return s.Syncer().Routes() }

// TraefikSettings calls [lbsync.Syncer.TraefikSettings] of the running syncer.
func (s *Supervisor) TraefikSettings() map[string]setting.Values { return s.Syncer().TraefikSettings() }

// NoteEnvoy calls [lbsync.Syncer.NoteEnvoy] of the running syncer.
func (s *Supervisor) NoteEnvoy() { s.Syncer().NoteEnvoy() }

// syncerForFeeds returns the running syncer. complete is false while it may lack all services of a prefix such as /services/*,
// and that would empty the feeds or give their routes 503.
func (s *Supervisor) syncerForFeeds() (syncer *lbsync.Syncer, complete bool) {
	s.mu.Lock()
	current := s.current
	s.mu.Unlock()
	matters := len(current.cfg.Targets) == 0 || len(current.cfg.Routes) > 0
	return current.syncer, !matters && s.directories.wereListed(current.unlisted) || s.directories.areEmpty(current.unlisted)
}

// Reloads returns how many reloads succeeded and failed.
func (s *Supervisor) Reloads() metrics.LbsyncReloads {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.reloads
}

// Collectors returns the metrics for a process that serves its own. Without keys they have no names of keys, see [lbsync.Stats.WithoutKeys].
func (s *Supervisor) Collectors(keys bool) []prometheus.Collector {
	stats := s.Stats
	if !keys {
		stats = withoutKeys(stats)
	}
	return []prometheus.Collector{metrics.NewLbsyncCollector(stats), metrics.NewLbsyncReloadsCollector(s.Reloads)}
}

// Run keeps the targets up to date until ctx ends. It also serves probes and metrics if the configuration has an address for them. Each
// value from reload makes it load the configuration again.
func (s *Supervisor) Run(ctx context.Context, reload <-chan os.Signal) error {
	group, ctx := errgroup.WithContext(ctx)
	if err := s.openMonitoring(ctx); err != nil {
		s.Close()
		return err
	}
	defer s.renewer.Start(ctx)()
	defer s.Close()
	group.Go(func() error {
		select {
		case <-s.listening:
			group.Go(func() error { s.tls.Run(ctx); return nil })
			return s.serve(ctx)
		case <-ctx.Done():
			return nil
		}
	})
	s.log.InfoContext(ctx, "lbsync is up", "endpoints", s.current.cfg.Endpoints, "listen", s.Addr())
	group.Go(func() error { return s.runInstances(ctx, reload) })
	err := group.Wait()
	s.log.InfoContext(ctx, "lbsync stopped")
	return err
}

// runInstances runs one instance after the other.
func (s *Supervisor) runInstances(ctx context.Context, reload <-chan os.Signal) error {
	if s.settings.home != "" {
		s.settings.ticks = time.Tick(settingsInterval)
	}
	for ctx.Err() == nil {
		next, err := s.runCurrent(ctx, reload)
		if err != nil {
			return err
		}
		if next.syncer != nil {
			next.syncer.Succeed(s.Syncer())
			s.mu.Lock()
			s.current = next
			s.mu.Unlock()
			s.saveLastGood()
		}
	}
	return nil
}

// runCurrent runs the current instance until a reload or the end of ctx. After a reload it stops the instance first and
// then returns the next one, so that two never write the same files.
func (s *Supervisor) runCurrent(ctx context.Context, reload <-chan os.Signal) (next instance, err error) {
	running, stop := context.WithCancelCause(ctx)
	var following sync.WaitGroup
	defer following.Wait()
	defer stop(nil)
	s.followRevocations(running, &following)
	s.publishFault()
	ended := make(chan error, 1)
	s.directories.ignored.use(s.current.cfg, s.current.targets)
	go func() { ended <- s.Syncer().Run(running); stop(nil) }()
	s.renewer.Use(map[client.TLSFiles][]string{client.TLSFiles(s.current.cfg.TLS): s.current.cfg.Endpoints})
	began := time.Now()
	for {
		s.publishFault()
		select {
		case <-s.settings.ticks:
			if s.retryPort(ctx) {
				s.followRevocations(running, &following)
			}
			next = s.reviewSettings(ctx)
		case err := <-ended:
			return instance{}, err
		case <-s.options.NotifyTicks:
			s.notify(began)
		case <-s.directories.appeared:
			s.retireServices(running)
			next = s.addServices(running)
		case <-s.renewer.NewNodes():
			next = s.addNodes(ctx)
		case sig := <-reload:
			next = s.reload(ctx, sig)
		}
		if next.syncer != nil {
			stop(lbsync.ErrSucceeded)
			return next, <-ended
		}
	}
}

// addNodes returns an instance that uses the new nodes of the registry; none if that fails.
func (s *Supervisor) addNodes(ctx context.Context) instance {
	next, err := s.loadSuccessor(ctx)
	if err != nil {
		s.log.Error("failed to load the configuration; new registry nodes are not used", "error", err)
		return instance{}
	}
	s.log.Info("new registry nodes", "endpoints", next.cfg.Endpoints)
	return next
}

// addServices serves new directories. It returns an instance only if the running one cannot do that.
func (s *Supervisor) addServices(ctx context.Context) instance {
	err := s.updateServices(ctx)
	if errors.Is(err, lbsync.ErrNeedsSuccessor) {
		var next instance
		next, err = s.loadSuccessor(ctx)
		if err == nil {
			s.log.InfoContext(ctx, "new services", "services", slices.Sorted(maps.Keys(next.cfg.Services)))
			return next
		}
	}
	if err != nil && ctx.Err() == nil {
		s.log.ErrorContext(ctx, "failed to add new service", "error", err)
	}
	return instance{}
}
