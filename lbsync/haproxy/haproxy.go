// Package haproxy renders HAProxy's configuration from pools, has HAProxy check and load it, and changes the servers of
// a running HAProxy by commands.
//
// HAProxy loads the file after one of the operator's, or alone. It is made from the built-in template or from one of the operator's, and
// has two parts: the lines of servers, and the structure, which is everything else. The generation is a hash of the structure
// and the template. The file sets it as the variable proc.rollcall_gen, so that a running worker tells which generation
// it has loaded:
//
//   - If the worker has the file's generation, its servers are added, changed and deleted by commands at the stats socket (plan.go),
//     and then read back and compared. No reload is needed. This also undoes changes that somebody made by hand.
//   - If it has another one, or if HAProxy refuses a command or gives an unexpected answer, HAProxy has to load the file.
//     In master-worker mode reloads lose no connection.
//
// Commands are sent in rounds, such as one Sync or one poll of the checks. All commands of a round reach one worker. The round counts only
// if that worker still serves at its end, and is repeated otherwise.
//
// With the built-in template, a change of a few pools renders (template.go) and reads (limited.go) only their backends.
//
// A server that drains has weight 0, both in the file and by command, so that it still drains after a restart.
//
// A server that joins has to pass HAProxy's check first, which runs immediately on a temporary copy, NAME.check (firstcheck.go). When no
// server passes, the backend may fail open: the checks stay enabled and the driver overrides each failure, so HAProxy obeys them again if
// lbsync dies (health.go).
//
// An old worker can reach all its servers until each of its clients is a tunnel. It is asked in the background, and if it hangs, its last
// answer counts. All drains wait for one that has never answered.
//
// To find out whether a reload has worked, the driver asks the master's socket; without it, the worker at the stats
// socket for its generation; without both, it looks for a new worker in the process table. If it cannot see HAProxy's
// processes either, only the exit code of the reload command counts.
//
// Where to look:
//
//   - Package haproxyapi sends all commands, in rounds that each reach one worker.
//   - restart.go notices that HAProxy was reloaded, and stopped.go that it has ended. reload.go has lbsync's own reloads.
//   - serveroptions.go writes a server's options, for the file and for add server. backendlines.go writes the other lines of a backend.
//   - sync.go changes the servers that readservers.go has read, and routesync.go changes the routes.
//   - outliers.go lowers the weights of outliers, and reserves.go undoes that if lbsync dies.
//   - resolver.go says which settings a service runs, from what survey.go has found in the operator's files.
//   - oldworkers.go reads the workers that reloads have replaced.
//
// Limits:
//
//   - Some configurations need a reload for each new server: balance static-rr, source and others without hash-type
//     consistent; HAProxy 2.4 and 2.5 without experimental-mode; files with .if, or with variables in
//     the options of servers; backends with a line that is not known to be safe (traits.go).
//   - HAProxy reports a server's address, weight, maxconn, backup and whether it has a check. The other options of a
//     server that somebody else has added cannot be compared.
//   - HAProxy takes unchecked servers for healthy when it starts, when the operator reloads it, and when a reload brings a backend's first
//     servers or replaces them all.
//   - When all checks fail, requests can fail for a fraction of a second before the backend fails open: after a reload, with "fall 1" or
//     "on-error mark-down", above 1,000 servers, or if lbsync stalls. standins.go closes that gap for lbsync's own reloads.
//   - If lbsync is killed during a reload, new and failing servers stay in maintenance until it restarts, and stand-ins remain as backups.
//   - Changes of servers wait while HAProxy reloads, and up to 3 seconds for the first check of a last server's successor.
//   - HAProxy pauses for 2 seconds if a reload cannot bind an address, and its check does not find that.
//   - Without the master's socket, a reload by the operator can briefly bring back servers whose removal was confirmed. A change can
//     also reload an HAProxy that is finishing its requests after SIGUSR1, which then accepts visitors again.
//   - A client whose response outlasts a reload may send one more request to the old worker, which no drain waits for. It can reach a
//     drained host. If most of that worker's servers have left, the route rules redirect the client to the new worker.
//   - A retry avoids only the previous server, and never goes to a backup or to a route's other service. It takes a turn in the round
//     robin, so a broken host gets more of the POSTs. A request of over 16 kB is not repeated.
package haproxy

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"os"
	"os/user"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"rollcall/internal/model/pool"
	"rollcall/internal/model/traffic"
	"rollcall/lbsync"
	"rollcall/lbsync/config"
	"rollcall/lbsync/guard"
	"rollcall/lbsync/haproxy/launch"
	"rollcall/lbsync/internal/haproxyapi"
	"rollcall/lbsync/internal/haproxycerts"
	"rollcall/lbsync/internal/haproxyconf"
	"rollcall/lbsync/internal/ownrules"
	"rollcall/lbsync/internal/rejection"
	"rollcall/lbsync/lint"
	"rollcall/lbsync/timing"
)

const (
	// checkTimeout is a hundred times what haproxy -c takes for a thousand servers.
	checkTimeout = 10 * time.Second
	// reloadTimeout is long enough for systemctl, which waits for a new worker.
	reloadTimeout = 20 * time.Second
	// deleteAfter is longer than requests wait to try a server again after failed connections: a second for each of 3 retries. HAProxy up
	// to 2.8 does not count such requests, and crashes if their server was deleted.
	deleteAfter = 5 * time.Second
)

// Options are the settings of a Driver that are not in lbsync.yaml. The zero value is ready for use.
type Options struct {
	// RunAs is the user and the group that HAProxy changes to by the built-in template; empty is none.
	RunAs string
	// Services are those of lbsync.yaml, by name, of which the balancing options are used; a service that is missing has none.
	Services map[string]config.Service
	// CheckTimeout and ReloadTimeout bound the commands; 0 means 10 and 20 seconds.
	CheckTimeout, ReloadTimeout time.Duration
	// DeleteAfter is how long a removed server stays in maintenance without a session before it is deleted; 0 means 5 seconds.
	DeleteAfter time.Duration
}

// ownFile matches the first line of the built-in template, and the generation in files of other templates.
var ownFile = regexp.MustCompile(`\A\s*# Written by registry lbsync\.|set-var proc\.rollcall_gen str\([0-9a-f]{16}\)`)

// DefaultRunAs returns "haproxy" if that user exists and this process is root, as HAProxy will be then. Otherwise it
// returns "".
func DefaultRunAs() string {
	if os.Geteuid() != 0 {
		return ""
	}
	if _, err := user.Lookup("haproxy"); err != nil {
		return ""
	}
	return "haproxy"
}

// Driver is HAProxy as an lbsync.Driver.
type Driver struct {
	naming   sync.Mutex // guards changes of conf.Services and renderer.source, see serviceNames
	conf     Settings
	options  Options
	renderer renderer
	resolver resolver
	// runtime leads to the worker that serves, and master to the master; nil if not configured.
	runtime *haproxyapi.Client
	master  haproxyapi.Sender
	cache   *workerCache
	// bare is the file for pools without servers.
	bare *parsedFile
	// lastSeen is the running worker after the latest Sync.
	lastSeen observation
	// baseline is set if the next Sync may be limited, and limit has the services to which it is.
	baseline baseline
	limit    []string
	// ownBackends is the latest result of backends; nil if that may have changed.
	ownBackends map[string]guard.Backend
	// servingPID is the process id of the worker that was seen last; 0 for none.
	servingPID int
	sighting   sighting
	stray      strayWatch
	rules      ownrules.Cache
	// reloadFailed is true after a reload command that failed.
	reloadFailed bool
	reloads      haproxycerts.Reloads
	old          oldWorkers
	busy         busyServers
	health       *healthKeeper
	outliers     *outlierKeeper
	routes       routes // only ReadTraffic uses them
	// frontends has the counters that the latest ReadTraffic has read.
	frontends map[string]traffic.Frontend
	// responseTimeouts are those that the operator has set, by service. naming guards them.
	responseTimeouts map[string]time.Duration
	// extraCheckTime prolongs the wait for first checks. Tests set it, so that a busy machine does not change their results.
	extraCheckTime time.Duration
}

// NewTarget makes a target for the syncer. It reads the template and renders samples with it, and returns an error if
// the template cannot work.
func NewTarget(conf Settings, o Options) (lbsync.Target, error) {
	o.CheckTimeout, o.ReloadTimeout = cmp.Or(o.CheckTimeout, checkTimeout), cmp.Or(o.ReloadTimeout, reloadTimeout)
	d := &Driver{conf: conf, options: o, cache: newWorkerCache(cmp.Or(o.DeleteAfter, deleteAfter))}
	if conf.Bind == "" {
		files := d.loading().before()
		defaults := readDefaults(files)
		d.renderer.defaults, d.renderer.defaultCheck = readDefaultServers(files).latest, lastCheck(defaults)
		d.renderer.defaultsBarRetry = slices.ContainsFunc(defaults, barsRetry)
		d.renderer.quickConnect = quickConnectLines(defaults)
		d.renderer.defaultStates = readStateSettings(files).defaults
	}
	if err := d.open(); err != nil {
		return lbsync.Target{}, err
	}
	d.readOwnBackends()
	target := lbsync.Target{
		Config: conf.Config, Services: conf.Services, Driver: d, Base: d, Zone: conf.Zone, Pace: timing.NewPace(conf.Pace, timing.Pace{}),
		NeededAtStart: len(d.loading().others()) > 0,
		Signature:     ownFile,
		Backends:      d.backends,
		Failing:       d.health.failing,
		Enabled:       d.enabled,
		SetStandings:  d.setStandings,
		LimitSync:     d.limitSync,
		FindClashes:   d.findClashes,
		SetServices:   d.setServices,
		Settings:      &d.resolver,
		Certificates:  d.newOutlet(),
		ForReload:     d.forReload,
		OwnRules:      d.ownRules,
		Listeners:     d.listeners,
		Stray:         d.stray.get,
		OperatorFiles: d.operatorFilesOnDisk(),
		IncludeHint:   "make HAProxy load both (haproxy -f haproxy.cfg -f pools.cfg)",
		Hints:         lint.Hints{ServerLine: "server {{.Line}} check", Check: d.checkGeneration},
	}
	if conf.RoutesMap != "" && d.runtime != nil {
		target.RouteMap = &routeMap{
			path: conf.RoutesMap, runtime: d.runtime, master: d.master, old: d.old.watch, workers: map[int]*workerMap{},
			operators: d.operatorSections, loading: d.loading, hasTemplate: conf.Template != "",
		}
	}
	return target, nil
}

// open reads and checks the files and addresses of the configuration.
func (d *Driver) open() error {
	f := &d.renderer
	f.conf, f.options, f.cache, f.lines = &d.conf, &d.options, d.cache, lineCache{}
	var err error
	if d.conf.Bind != "" {
		if f.bind, err = ParseBind(d.conf.Bind); err != nil {
			return fmt.Errorf("bind %q: %w", d.conf.Bind, err)
		}
	}
	if err := checkSocketPath(d.conf.RuntimeSocket); err != nil {
		return fmt.Errorf("runtime_socket: %w", err)
	}
	if err := checkSocketPath(d.conf.MasterSocket); err != nil {
		return fmt.Errorf("master_socket: %w", err)
	}
	if d.conf.MasterSocket != "" {
		d.master = haproxyapi.NewSocket(d.conf.MasterSocket)
	}
	keepAlive := func() time.Duration { return keepAliveTime(haproxyconf.Read(d.loading().all()).Sections) }
	d.old = oldWorkers{master: d.master, watch: newOldWatch(haproxyapi.Socket{Path: d.conf.MasterSocket, Timeout: oldReplyTimeout}, keepAlive)}
	if d.conf.RuntimeSocket != "" {
		d.runtime = &haproxyapi.Client{Stats: haproxyapi.NewSocket(d.conf.RuntimeSocket).NewConnection, Master: d.master}
	}
	if f.template, f.source, err = loadTemplate(d.conf.Template, f.builtInText()); err != nil {
		return err
	}
	files := d.loading().readOperatorFiles()
	f.firstSurvey = f.survey(files)
	d.resolver = resolver{renderer: f, files: files, survey: f.firstSurvey}
	d.health = newHealthKeeper(d.runtime, d.conf.RoutesMap, d.options.Services)
	d.outliers = newOutlierKeeper(d.runtime)
	d.outliers.isStrict = d.conf.StrictProbation
	d.setResponseTimeouts(d.options.Services)
	return lint.Try(d, d.conf.Services)
}

// checkSocketPath accepts an empty path. Any other is written into HAProxy's file, so it may have plain characters only.
func checkSocketPath(path string) error {
	if path != "" && (!filepath.IsAbs(path) || strings.ContainsFunc(path, notPlain)) {
		return fmt.Errorf("%q is not an absolute path without special characters", path)
	}
	return nil
}

// Kind is "haproxy".
func (d *Driver) Kind() string { return "haproxy" }

// Render renders the file. Running servers keep their ids, as seen by the latest Sync.
func (d *Driver) Render(pools []pool.Pool) ([]byte, error) { return d.renderer.render(pools) }

// KeepServing polls HAProxy's checks and counters until ctx ends.
func (d *Driver) KeepServing(ctx context.Context, log *slog.Logger) {
	var outliers sync.WaitGroup
	defer outliers.Wait()
	outliers.Go(func() { d.outliers.run(ctx, log) })
	d.health.run(ctx, log, d.serviceNames)
}

func (d *Driver) setStandings(standings map[string]guard.Standing) {
	d.health.setStandings(standings)
	d.outliers.setStandings(standings)
}

// wantsOutlierDetection is false for a backend that is not named as a service: the status could not show its outliers.
func (d *Driver) wantsOutlierDetection(backend string) bool {
	service, isService := d.options.Services[backend]
	return isService && d.conf.wantsOutlierDetection(service)
}

// IgnoredChecks returns the services whose checks are ignored now, and why.
func (d *Driver) IgnoredChecks() map[string]string { return d.health.ignoredChecks() }

// HealthChanged implements [lbsync.HealthKeeper].
func (d *Driver) HealthChanged() bool {
	hasVerdict := d.outliers.takeChanged()
	return d.health.takeChanged() || hasVerdict
}

// loading returns what HAProxy loads now.
func (d *Driver) loading() loading { return findLoading(d.conf.Config, d.conf.Check) }

// CheckCandidate runs the check command on the candidate, beside all that the running HAProxy loads and with its variables.
func (d *Driver) CheckCandidate(ctx context.Context, path string) error {
	l := d.loading()
	variables, unknown := l.variables(path)
	err := l.command(path).Run(ctx, d.options.CheckTimeout+d.reloads.ExtraTime(), variables...)
	if err != nil && unknown != nil {
		return fmt.Errorf("%w; %w", err, unknown)
	}
	return err
}

// operatorFilesOnDisk implements [lbsync.Target].OperatorFiles.
func (d *Driver) operatorFilesOnDisk() rejection.Files {
	return rejection.Files{
		List: func() []string {
			l := d.loading()
			return slices.DeleteFunc(slices.Concat(l.others(), l.launch.Configs), func(path string) bool { return launch.RealPath(path) == l.own })
		},
		Check: func(ctx context.Context) error { return d.CheckCandidate(ctx, d.conf.Config) },
	}
}

// CheckInstalled returns nil: CheckCandidate has checked the whole configuration.
func (d *Driver) CheckInstalled(context.Context) error { return nil }

// checkGeneration returns an error if a file has no generation although lbsync could ask HAProxy for it.
func (d *Driver) checkGeneration(file []byte) error {
	if d.runtime == nil || parseFile(file).generation != "" {
		return nil
	}
	return errors.New("the file does not set its generation, so every change needs a reload and lbsync cannot inspect HAProxy's servers; " +
		"add the line \"set-var proc.rollcall_gen str({{.Generation}})\" to the global section")
}

// setServices implements [lbsync.Target].SetServices. What is known of the running worker and of its checks stays.
func (d *Driver) setServices(names []string, options map[string]config.Service) error {
	previousNames, previousOptions := d.conf.Services, d.options.Services
	if err := d.renderFor(names, options); err != nil {
		_ = d.renderFor(previousNames, previousOptions) // They have worked before.
		return err
	}
	d.health.setServices(options)
	d.setResponseTimeouts(options)
	switch {
	case d.cache.pid == 0: // No worker has been seen, and perhaps none can be.
		d.resolver.load(d.loading())
	case d.conf.Template != "": // It may treat each service differently.
		d.resolver.update()
	}
	running := d.cache.traits
	d.readOwnBackends()
	maps.Copy(d.cache.traits, running)
	d.baseline, d.ownBackends = baseline{}, nil
	return nil
}

// renderFor sets the services of the next renderings, and tries the template with them.
func (d *Driver) renderFor(names []string, options map[string]config.Service) error {
	d.naming.Lock()
	d.conf.Services = names
	d.naming.Unlock()
	d.options.Services, d.renderer.latest = options, rendering{}
	if d.conf.Template == "" { // Its text depends on the services.
		template, source, err := loadTemplate("", d.renderer.builtInText())
		if err != nil {
			return err
		}
		d.naming.Lock()
		d.renderer.template, d.renderer.source = template, source
		d.naming.Unlock()
	}
	return lint.Try(d, names)
}

// serviceNames returns those of the file, for the goroutines that run beside the commands.
func (d *Driver) serviceNames() []string {
	d.naming.Lock()
	defer d.naming.Unlock()
	return d.conf.Services
}
