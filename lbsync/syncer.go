package lbsync

import (
	"cmp"
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"rollcall/internal/base/notify"
	"rollcall/internal/base/stall"
	"rollcall/internal/model/pool"
	"rollcall/lbsync/config"
	"rollcall/lbsync/configfile"
	"rollcall/lbsync/follow"
	"rollcall/lbsync/internal/certs"
	"rollcall/lbsync/internal/routes"
	"rollcall/lbsync/timing"
)

// ErrNoServers is returned by Once if a target has no server at all. Nothing is written then, but for a first file that the balancer
// needs to start.
var ErrNoServers = errors.New("no servers in the registry yet")

// Options are what a Syncer needs besides its configuration.
type Options struct {
	// Targets are the files to keep, made from the configuration by the drivers' packages. At least one, unless it has Listen.
	Targets []Target
	// Source is the registry; nil means the configuration's endpoints.
	Source follow.Source
	// Resolver looks up host names; nil means the system's.
	Resolver pool.Resolver
	// Dial connects to hosts for probes; nil means the network.
	Dial func(ctx context.Context, network, address string) (net.Conn, error)
	// Timing holds the delays; a zero field means the configuration's, else the default.
	Timing timing.Delays
	// StateDir is where the last good state is kept; empty means the configuration's.
	StateDir string
	// IndexTime returns when the registry made the change with an index. nil uses the time when the change arrives.
	IndexTime func(index uint64) time.Time
	// Adopt permits to replace files that lbsync did not write. A copy is kept next to each.
	Adopt bool
	// EndsForGood is true if the balancers usually end when this lbsync does, as in a pod. Then nobody waits for them afterwards, unless
	// they still answer.
	EndsForGood bool
	// InstanceID is that of the pod, or of the machine in a cloud; empty for unknown.
	InstanceID string
	// Closed are addresses that no entry can name, besides those of the configuration: where the registry listens for others than
	// clients. Empty ones are none.
	Closed []string
	// Discovery finds the directories of wildcards while the Syncer runs.
	Discovery follow.Discovery
	// Logger is nil to discard.
	Logger *slog.Logger

	servedChanged chan struct{} // one slot: what a target serves has changed
}

// A Syncer keeps targets up to date with the registry.
type Syncer struct {
	name      string
	stateDir  string
	follower  *follow.Follower
	targets   []*target
	routers   []*routes.Router
	certs     *certs.Manager // nil unless the follower has certificates
	feeds     feeds
	reporting reporting
	// configured are the services that all routers have been given.
	configured atomic.Pointer[map[string]config.Service]
}

// New makes a Syncer. It starts nothing and touches no file.
func New(cfg *config.Config, o Options) (*Syncer, error) {
	o, err := o.withDefaults(cfg)
	if err != nil {
		return nil, err
	}
	s := &Syncer{name: instanceName(cfg), stateDir: cmp.Or(o.StateDir, cfg.SharedStateDir())}
	s.configured.Store(new(cfg.Services))
	followed := follow.Options{
		Source: o.Source, Resolver: o.Resolver, Timing: o.Timing, IndexTime: o.IndexTime, Closed: o.Closed, Logger: o.Logger,
		Discovery: o.Discovery, Dial: o.Dial,
	}
	for _, conf := range o.Targets {
		if conf.Listeners != nil {
			followed.Balancers = append(followed.Balancers, conf.Listeners)
		}
	}
	if s.follower, err = follow.New(cfg, followed); err != nil {
		return nil, err
	}
	s.certs, err = s.newCertificates(cfg, o)
	if err != nil {
		return nil, err
	}
	with := common{Options: o, name: s.name, cfg: cfg, follower: s.follower, certs: s.certs, expected: s.expectedServices}
	for _, conf := range o.Targets {
		var services []*follow.Service
		for _, name := range conf.Services {
			svc := s.follower.Service(name)
			if svc == nil {
				return nil, fmt.Errorf("target %s: unknown service %q", conf.Config, name)
			}
			services = append(services, svc)
		}
		t := newTarget(conf, services, with)
		s.targets = append(s.targets, t)
		if t.router != nil {
			s.routers = append(s.routers, t.router)
		}
	}
	s.feeds = s.newFeeds(cfg, o)
	s.reporting = s.newReporting(cfg, o)
	return s, nil
}

// newCertificates returns nil unless the load balancer has joined, and some target takes certificates for visitors.
func (s *Syncer) newCertificates(cfg *config.Config, o Options) (*certs.Manager, error) {
	if s.follower.Certificates == nil || !slices.ContainsFunc(o.Targets, func(t Target) bool { return t.Certificates != nil }) {
		return nil, nil
	}
	dir, err := filepath.Abs(string(certs.DirBeside(cfg.TLS.CACert)))
	if err != nil {
		return nil, err
	}
	isOff := cfg.HTTPS != nil && !*cfg.HTTPS
	return certs.NewManager(certs.Options{
		Dir: certs.Dir(dir), Registry: s.follower.Certificates, IsOff: isOff, Delays: o.Timing, Log: o.Logger,
	}), nil
}

// expectedServices implements [routes.Options].Expected.
func (s *Syncer) expectedServices() (names []string, unlisted bool) {
	configured := *s.configured.Load()
	directories, isComplete := s.follower.Directories()
	for _, name := range directories {
		if _, isService := configured[name]; !isService {
			names = append(names, name)
		}
	}
	return names, !isComplete
}

// instanceName returns the configured name, or the host's name if it is valid in a key, or "lbsync".
func instanceName(cfg *config.Config) string {
	if cfg.Name != "" {
		return cfg.Name
	}
	host, err := os.Hostname()
	if err != nil || pool.CheckKey(host) != nil {
		return "lbsync"
	}
	return host
}

func (o Options) withDefaults(cfg *config.Config) (Options, error) {
	if len(o.Targets) == 0 && cfg.Listen == "" {
		return o, errors.New("lbsync: no targets")
	}
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	if o.Timing == (timing.Delays{}) {
		o.Timing = timing.Of(cfg.Timing)
	}
	o.Timing = o.Timing.WithDefaults()
	o.StateDir = cmp.Or(o.StateDir, cfg.StateDir)
	o.servedChanged = make(chan struct{}, 1)
	return o, nil
}

// start locks the files of all targets. If one is refused, it locks none.
func (s *Syncer) start(ctx context.Context) (release func(), err error) {
	if err := s.CheckFiles(); err != nil {
		return nil, err
	}
	s.follower.Settings.UseSaved(s.settingsFiles())
	s.follower.Settings.SaveTo(s.settingsFiles())
	var releases []func()
	release = func() {
		for _, r := range releases {
			r()
		}
	}
	for _, t := range s.targets {
		r, err := t.start(ctx)
		if err != nil {
			release()
			return nil, err
		}
		releases = append(releases, r)
	}
	for _, one := range s.routers {
		r, err := one.Start()
		if err != nil {
			release()
			return nil, err
		}
		releases = append(releases, r)
	}
	return release, nil
}

// settingsFiles returns where the settings are saved: with each copy of the pools, so that no restart has one without the other.
func (s *Syncer) settingsFiles() (paths []string) {
	for _, t := range s.targets {
		paths = append(paths, t.file.SettingsPaths()...)
	}
	if s.feeds.saver != nil {
		paths = append(paths, s.feeds.saver.file.SettingsPath())
	}
	return paths
}

// Errors for files that lbsync leaves alone.
var (
	// ErrForeign is returned for a file that lbsync did not write. lbsync leaves the file and its balancer as they are.
	ErrForeign = configfile.ErrForeign
	// ErrLocked is returned if another lbsync uses a target's file.
	ErrLocked = configfile.ErrLocked
)

// CheckFiles returns an error for each file that Run and Once would refuse: with [ErrForeign], or because it cannot be
// read. It changes nothing. Call it only before the Syncer runs.
func (s *Syncer) CheckFiles() error {
	var errs []error
	for _, t := range s.targets {
		errs = append(errs, t.file.checkOwner())
	}
	for _, r := range s.routers {
		errs = append(errs, r.CheckOwner())
	}
	return errors.Join(errs...)
}

// Run keeps the targets up to date until ctx ends, and then returns nil. It returns [ErrLocked] or [ErrForeign] at
// once. When ctx ends, a running round is finished first; its commands have time limits. Failures of the registry or of
// a balancer are logged, counted and tried again. It also fails if only a restart can bring back the certificates' directory.
func (s *Syncer) Run(ctx context.Context) error {
	defer stall.Enable()()
	release, err := s.start(ctx)
	if err != nil {
		return err
	}
	defer release()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	s.feeds.start()
	var group, keepers sync.WaitGroup
	defer keepers.Wait()
	keeping, stop := context.WithCancel(context.WithoutCancel(ctx)) // until the last round has ended
	defer stop()
	for _, t := range s.targets {
		group.Go(func() { t.run(ctx, s.reporting.own()) })
		keepers.Go(func() { t.keep(keeping, s.stateDir) })
	}
	if s.certs != nil {
		group.Go(func() {
			err = s.certs.Run(ctx, s.reporting.own())
			cancel()
		})
	}
	group.Go(func() { s.feeds.run(ctx, s.reporting.own()) })
	group.Go(func() { s.follower.Run(ctx) })
	group.Go(func() { s.reporting.run(ctx) })
	group.Wait()
	s.reporting.leave(ctx, s.targets)
	s.flush(ctx)
	return err
}

// flush lets a slow disk finish before the process exits.
func (s *Syncer) flush(ctx context.Context) {
	dirs := []string{s.stateDir}
	for _, t := range s.targets {
		dirs = append(dirs, t.disks.directories()...)
	}
	stall.Await(flushDeadline(ctx), dirs...)
}

// Once lists every prefix once, updates every target, and returns all errors, [ErrNoServers] included. An error of one
// service or target does not stop the others.
func (s *Syncer) Once(ctx context.Context) error {
	release, err := s.start(ctx)
	if err != nil {
		return err
	}
	defer release()
	errs := s.follower.List(ctx)
	if s.certs != nil {
		s.certs.Once(ctx)
	}
	for _, t := range s.targets {
		errs = append(errs, t.loop.once(ctx))
	}
	return errors.Join(append(errs, ctx.Err())...)
}

// SetSettingsFault tells the registry what is wrong with the settings on the disk; empty for nothing. Any goroutine may call it.
func (s *Syncer) SetSettingsFault(fault string) {
	if own := s.reporting.own(); own != nil && own.SetSettingsFault(fault) {
		notify.Wake(s.reporting.changed)
	}
}

// ErrUnknownService is returned by Release for a name that is not in the configuration.
var ErrUnknownService = errors.New("unknown service")

// Release drops the held hosts of a service from its pool, and returns how many these were. It is for operators.
func (s *Syncer) Release(service string) (int, error) {
	if svc := s.follower.Service(service); svc != nil {
		return svc.Release(), nil
	}
	return 0, ErrUnknownService
}

// Pools returns the present pools, sorted by name. known is true if all of them come from the registry or, while the
// registry does not answer, from an earlier run.
func (s *Syncer) Pools() (pools []pool.Pool, known bool) {
	s.feeds.outlet.NoteReader()
	s.feeds.settings.NoteReader()
	pools, known = s.pools()
	return s.feeds.reachable(pools), known
}

func (s *Syncer) pools() (pools []pool.Pool, known bool) {
	known = true
	for _, svc := range s.follower.All() {
		snap := svc.Snapshot()
		pools = append(pools, snap.PoolIn(""))
		known = known && (snap.Known || s.feeds.saver.wasEmpty(svc.Name))
	}
	return pools, known
}

// Certificates returns the certificates that visitors get, by name. It returns nil unless lbsync installs them on this machine.
// Each is a copy of the leaf, whose NotAfter is the end of the whole chain.
func (s *Syncer) Certificates() map[string]*x509.Certificate {
	if s.certs == nil {
		return nil
	}
	return s.certs.Served()
}

// Succeed makes a Syncer go on where a previous one has stopped, as far as both have the same services and files: pools are known at
// once, a balancer that runs the right file is left alone, and held hosts stay as long as they would have. Call it when the previous
// one's Run has returned, and before that of this one. The previous one can still be asked for what it knows.
func (s *Syncer) Succeed(previous *Syncer) {
	s.follower.Succeed(previous.follower)
	var added []*target
	for _, t := range s.targets {
		i := slices.IndexFunc(previous.targets, func(f *target) bool { return f.file.Is(t.file.File) && f.conf.Driver.Kind() == t.conf.Driver.Kind() })
		if i >= 0 {
			t.inherit(previous.targets[i])
		} else {
			added = append(added, t)
		}
		t.wake() // The pools may be known already.
	}
	for _, t := range added {
		t.readiness.isExtra = len(added) < len(s.targets)
	}
	if s.certs != nil && previous.certs != nil {
		s.certs.Inherit(previous.certs)
	}
	s.feeds.router.Succeed(previous.feeds.router)
	s.feeds.settings.Inherit(previous.feeds.settings)
	s.reporting.succeed(previous.reporting)
}
