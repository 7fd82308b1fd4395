// Package lbsyncd runs lbsync as a part of a process: it loads lbsync.yaml, and again at each reload, serves the port for
// probes and metrics, and sends the state of lbsync to systemd.
package lbsyncd

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"golang.org/x/sync/errgroup"

	"rollcall/internal/base/systemd"
	"rollcall/internal/base/yamlfile"
	"rollcall/internal/fleet/route"
	"rollcall/internal/security/enroll"
	"rollcall/internal/security/tlsfiles"
	"rollcall/lbsync"
	"rollcall/lbsync/balancers"
	"rollcall/lbsync/config"
	"rollcall/lbsync/follow"
	"rollcall/lbsync/pool"
	"rollcall/metrics"
	"rollcall/registry/client"
	"rollcall/registry/httpapi"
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
	// Version is that of the program, for its metrics.
	Version string
	Log     *slog.Logger
	// Collectors are further metrics for the port of lbsync.
	Collectors []prometheus.Collector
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

	renewer     *enroll.Renewer
	directories directories // the services of prefixes such as /services/*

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
}

// New loads the configuration and binds its port. Run or Close releases the port.
func New(ctx context.Context, o Options) (*Supervisor, error) {
	s := &Supervisor{options: o, log: o.Log, reloads: metrics.LbsyncReloads{LastOK: true}, reloadTLS: make(chan os.Signal, 1)}
	s.renewer = enroll.NewRenewer(o.Log, nil)
	s.directories = directories{log: o.Log, appeared: make(chan struct{}, 1), ignored: ignored{log: o.Log}, patience: presumedAge}
	s.directories.reviews.gap = reviewGap
	var err error
	templates := &templateCopies{log: o.Log, allowCopies: true}
	if s.current, err = s.load(ctx, templates); err != nil {
		return nil, err
	}
	yamlfile.Warn(s.log, s.current.cfg.Unset)
	s.reloads.LastOK = !templates.copyUsed
	return s, s.listen(ctx)
}

// listen binds the port for probes and metrics, if the configuration has one.
func (s *Supervisor) listen(ctx context.Context) (err error) {
	cfg := s.current.cfg
	if cfg.Listen == "" {
		return nil
	}
	files := cfg.ListenTLS
	s.tls, err = tlsfiles.New(tlsfiles.Config{
		Cert: files.Cert, Key: files.Key, ClientCA: files.ClientCA, YAMLKey: "listen_tls", Reload: s.reloadTLS,
	}, s.log.With("of", "lbsync"))
	if err != nil {
		return err
	}
	if files.ClientCA != "" {
		s.revoked = newRevocations(ctx, cfg.StateDir, s.log)
	}
	var lc net.ListenConfig
	if s.listener, err = lc.Listen(ctx, "tcp", cfg.Listen); err != nil {
		return fmt.Errorf("listen: %w", err)
	}
	return nil
}

// load makes an instance from the present files, and saves copies of the templates.
func (s *Supervisor) load(ctx context.Context, templates *templateCopies) (instance, error) {
	cfg, err := balancers.Load(s.options.Path, s.options.Config...)
	if err != nil {
		return instance{}, err
	}
	cfg.Endpoints = enroll.Endpoints(cfg.TLS.Cert, cfg.Endpoints)
	o := lbsync.Options{Adopt: s.options.Adopt, Closed: s.options.Closed, Logger: s.log}
	if s.options.Source != nil {
		o.Source = s.options.Source(cfg)
	}
	s.directories.load(cfg)
	expand := s.directories.expander(cfg)
	expanded := expand()
	cfg = expanded.cfg
	needsSource := len(expanded.prefixes) > 0 || cfg.ListenTLS.ClientCA != "" || s.revoked != nil
	if needsSource && o.Source == nil {
		if o.Source, err = follow.ConfiguredSource(cfg, s.log); err != nil {
			return instance{}, err
		}
	}
	o.Discovery, templates.dir = s.directories.discovery(o.Source, expanded.prefixes), cfg.StateDir
	syncer, err := newSyncer(ctx, cfg, templates, &o)
	if err != nil {
		return instance{}, err
	}
	return instance{expanded, expand, syncer, o.Targets, o.Source}, syncer.CheckFiles()
}

// loadAgain makes the next instance. A template must be good now; no copy stands in for it.
func (s *Supervisor) loadAgain(ctx context.Context) (instance, error) {
	next, err := s.load(ctx, &templateCopies{log: s.log})
	if err == nil && len(next.cfg.Targets) == 0 && len(s.current.cfg.Targets) > 0 {
		return instance{}, errLastTarget
	}
	return next, err
}

// errLastTarget keeps a truncated lbsync.yaml from ending the updates of all balancers.
var errLastTarget = errors.New("no load balancer is configured any more; to serve only the feeds, restart lbsync")

// Close releases the port of a supervisor that was never run.
func (s *Supervisor) Close() {
	if s.listener != nil {
		s.listener.Close()
	}
}

// Addr returns the address for probes and metrics; empty if there is none.
func (s *Supervisor) Addr() string {
	if s.listener == nil {
		return ""
	}
	return s.listener.Addr().String()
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
	defer s.renewer.Start(ctx)()
	group, ctx := errgroup.WithContext(ctx)
	if s.listener != nil {
		group.Go(func() error { return s.serve(ctx) })
		group.Go(func() error { s.tls.Run(ctx); return nil })
	}
	s.log.InfoContext(ctx, "lbsync is up", "endpoints", s.current.cfg.Endpoints, "listen", s.Addr())
	group.Go(func() error { return s.runInstances(ctx, reload) })
	err := group.Wait()
	s.log.InfoContext(ctx, "lbsync stopped")
	return err
}

// serve answers on the port for probes and metrics until ctx ends.
func (s *Supervisor) serve(ctx context.Context) error {
	collectors := append([]prometheus.Collector{metrics.NewLbsyncReloadsCollector(s.Reloads)}, s.options.Collectors...)
	if s.tls != nil {
		collectors = append(collectors, metrics.NewTLSCollector(s.tls.Stats))
	}
	handler := httpapi.KeepLocal(s.listener, nil, Handler(s, s.options.Version, collectors...))
	server := httpapi.NewServer(s.tls.Protect(s.revoked.protect(handler), refuseClient), s.log)
	listener := httpapi.NewClientLimits(httpapi.ClientLimitOptions{Connections: s.options.Connections}).Bound(server, s.listener)
	return httpapi.ServeWith(ctx, server, s.tls.Listen(server, listener), s.log)
}

// runInstances runs one instance after the other.
func (s *Supervisor) runInstances(ctx context.Context, reload <-chan os.Signal) error {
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
	if source := s.current.source; s.revoked != nil {
		following.Go(func() { s.revoked.follow(running, source) })
	}
	ended := make(chan error, 1)
	s.directories.ignored.use(s.current.cfg, s.current.targets)
	go func() { ended <- s.Syncer().Run(running); stop(nil) }()
	s.renewer.Use(map[client.TLSFiles][]string{client.TLSFiles(s.current.cfg.TLS): s.current.cfg.Endpoints})
	began := time.Now()
	for {
		select {
		case err := <-ended:
			return instance{}, err
		case <-s.options.NotifyTicks:
			s.notify(began)
		case <-s.directories.appeared:
			s.retireServices(running)
			if next = s.addServices(running); next.syncer != nil {
				stop(lbsync.ErrSucceeded)
				return next, <-ended
			}
		case <-s.renewer.NewNodes():
			if next, err = s.loadAgain(ctx); err != nil {
				s.log.Error("failed to load the configuration; new registry nodes are not used", "error", err)
				continue
			}
			s.log.Info("new registry nodes", "endpoints", next.cfg.Endpoints)
			stop(lbsync.ErrSucceeded)
			return next, <-ended
		case sig := <-reload:
			select {
			case s.reloadTLS <- sig:
			default: // A reload is waiting already.
			}
			s.options.Notify.Reload(func() {
				next, err = s.loadAgain(ctx)
				s.recordReload(next, err)
			})
			if err != nil {
				continue
			}
			stop(lbsync.ErrSucceeded)
			return next, <-ended
		}
	}
}

// addServices serves new directories. It returns an instance only if the running one cannot do that.
func (s *Supervisor) addServices(ctx context.Context) instance {
	err := s.updateServices(ctx)
	if errors.Is(err, lbsync.ErrNeedsSuccessor) {
		var next instance
		if next, err = s.loadAgain(ctx); err == nil {
			s.log.InfoContext(ctx, "new services", "services", slices.Sorted(maps.Keys(next.cfg.Services)))
			return next
		}
	}
	if err != nil && ctx.Err() == nil {
		s.log.ErrorContext(ctx, "failed to add new service", "error", err)
	}
	return instance{}
}

// recordReload counts and logs the result of a reload.
func (s *Supervisor) recordReload(next instance, err error) {
	s.mu.Lock()
	s.reloads.LastOK = err == nil
	if err == nil {
		s.reloads.Success++
	} else {
		s.reloads.Failure++
	}
	former := s.current.cfg
	s.mu.Unlock()
	if err != nil {
		s.log.Error("failed to reload configuration; keeping the previous one", "config", s.options.Path, "error", err)
		return
	}
	s.log.Info("configuration reloaded", "config", s.options.Path, "endpoints", next.cfg.Endpoints)
	yamlfile.Warn(s.log, next.cfg.Unset)
	if next.cfg.Listen != former.Listen {
		s.log.Warn("changing listen requires a restart", "listen", next.cfg.Listen, "still", s.Addr())
	}
	if next.cfg.ListenTLS != former.ListenTLS {
		s.log.Warn("changing listen_tls requires a restart; replacing the files at the same paths does not")
	}
}
