// Package nginx renders upstream blocks from pools and has nginx check and load them.
//
// The file is included inside nginx's http block, for example from /etc/nginx/conf.d; with mode: tcp it is included
// inside the stream block. nginx can only check a whole configuration. So the candidate is first checked inside a small temporary configuration. Then it is put in place, and
// the operator's command checks the real configuration. Only then nginx is reloaded. Every change of servers needs a
// reload.
//
// nginx confirms a reload before it tries it. Afterwards the driver looks at the process table: all workers must be new
// ones, so that removed servers get no new requests. If Verify is set, the file also makes nginx report the file's
// generation at that address; the driver asks for it after each reload and at each comparison. If a reload fails, the
// error quotes nginx's error log where that is readable.
//
// If neither nginx's processes nor its generation can be seen, only the exit code of the reload command counts. An
// nginx with hidden processes that does not report a generation yet is treated as not running.
//
// A drain waits for the old workers that can still reach its host. A worker with an idle client can reach all hosts of its file, one with an
// unanswered request those of that upstream, and one with only started responses and WebSockets none. Directives that can start further
// requests, such as http2, auth_request or mirror, widen that. With lbsync's own locations, the protocols do so only until
// the idle clients have closed. Modules other than Lua, njs and Perl are not recognized.
//
// With keepalive_min_timeout, a client whose download outlasts the reload may send one more request to the previous hosts.
//
// While a previous master accepts visitors, as during an upgrade on the fly, no change is confirmed (masters.go).
//
// The open source nginx has no slow start and no drain. Slow start is ignored. A server that drains is marked as down,
// which lets its open requests end.
package nginx

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"regexp"
	"text/template"
	"time"

	"rollcall/internal/base/smallfile"
	"rollcall/internal/model/route"
	"rollcall/lbsync"
	"rollcall/lbsync/config"
	"rollcall/lbsync/internal/nginxcerts"
	"rollcall/lbsync/internal/nginxconf"
	"rollcall/lbsync/internal/ownrules"
	"rollcall/lbsync/lint"
	"rollcall/lbsync/timing"
)

const (
	// checkTimeout is long enough for a large configuration whose host names have to be resolved.
	checkTimeout = 10 * time.Second
	// reloadTimeout is for a command that only sends a signal, perhaps through systemctl.
	reloadTimeout = 20 * time.Second
	// minGap is the default pause between two reloads. Even with the longest jitter and a slow reload, a change that
	// is not batched is served within about a second.
	minGap = 400 * time.Millisecond
	// perMinute is the default limit of reloads, which a stream of changes does not reach with that pause.
	perMinute = 100
)

// ownFile matches the generation at the end of every file that lbsync renders.
var ownFile = regexp.MustCompile(`map "" \$rollcall_gen_[0-9a-f]{8} \{ default "[0-9a-f]{16}"; \}`)

// Options are the settings of a Driver that are not in lbsync.yaml. The zero value is ready for use.
type Options struct {
	// Services are those of lbsync.yaml, by name, of which the balancing options are used; a service that is missing has none.
	Services map[string]config.Service
	// CheckTimeout and ReloadTimeout bound the commands; 0 means 10 and 20 seconds.
	CheckTimeout, ReloadTimeout time.Duration
}

// Driver is nginx as an lbsync.Driver.
type Driver struct {
	conf     Settings
	options  Options
	template *template.Template
	marker   marker
	main     string // main configuration file, as the commands name it by -c or the usual one
	prefix   string // what the commands name by -p, or empty
	nearby   bool   // whether its processes were visible once
	workers  workerTable
	routes   route.Table // for the next rendering
	reviewed review
	rules    ownrules.Cache
	keyLimit int // an index of keyLimits
	outlet   *nginxcerts.Outlet
	// knowsSticky is nil until nginx has been asked.
	knowsSticky *bool
}

// NewTarget makes a target for the syncer. It reads the template and returns an error if it cannot work.
func NewTarget(conf Settings, o Options) (lbsync.Target, error) {
	o.CheckTimeout, o.ReloadTimeout = cmp.Or(o.CheckTimeout, checkTimeout), cmp.Or(o.ReloadTimeout, reloadTimeout)
	if _, err := netip.ParseAddrPort(conf.Verify); conf.Verify != "" && err != nil {
		return lbsync.Target{}, fmt.Errorf("verify: %w", err)
	}
	d := &Driver{
		conf: conf, options: o,
		marker: newMarker(conf.Config, conf.Verify, isStream(conf.Services, o.Services)),
		main:   cmp.Or(flagValue("-c", conf.Check, conf.Reload), defaultMain),
		prefix: flagValue("-p", conf.Check, conf.Reload),
	}
	settings := &resolver{driver: d}
	d.workers = workerTable{main: d.main, config: conf.Config, variable: d.marker.Variable, onLoad: settings.setFiles}
	d.workers.masters = masterTable{main: d.main, config: conf.Config}
	var err error
	if d.template, err = loadTemplate(conf.Template); err != nil {
		return lbsync.Target{}, err
	}
	if err := lint.Try(d, conf.Services); err != nil {
		return lbsync.Target{}, err
	}
	pace := timing.Pace{MinGap: minGap, PerMinute: perMinute, Hurry: true}
	pace.Batch = !d.marker.Stream // A reload closes no connection of a stream.
	target := lbsync.Target{
		Config: conf.Config, Services: conf.Services, Driver: d, Base: d, Zone: conf.Zone, Pace: timing.NewPace(conf.Pace, pace),
		NeededAtStart: true,
		Signature:     ownFile,
		Backends:      d.backends,
		Probed:        d.probed,
		Users:         d.users,
		FindClashes:   d.findClashes,
		SetServices:   d.setServices,
		Settings:      settings,
		OwnRules:      d.ownRules,
		Listeners:     d.listeners,
		OperatorFiles: d.operatorFiles(),
		Stray:         d.workers.masters.strayReason,
		IncludeHint:   d.marker.includeHint(),
		Hints:         templateHints,
	}
	d.outlet = d.newOutlet()
	if !d.marker.Stream {
		target.Certificates = d.outlet
	}
	if conf.Routes {
		target.Base = routedDriver{d}
		target.SetRoutes = func(table route.Table) { d.routes = table }
		target.CheckRouteRules = d.checkRouteRules
	}
	return target, nil
}

// isStream reports whether a file with these services belongs in the stream block.
func isStream(names []string, options map[string]config.Service) bool {
	return len(names) > 0 && isTCP(options[names[0]].Balancing)
}

// setServices implements [lbsync.Target].SetServices.
func (d *Driver) setServices(names []string, options map[string]config.Service) error {
	if isStream(names, options) != d.marker.Stream {
		return lbsync.ErrNeedsSuccessor
	}
	previous := d.options.Services
	d.options.Services = options
	if err := lint.Try(d, names); err != nil {
		d.options.Services = previous
		return err
	}
	d.conf.Services = names
	return nil
}

// Kind is "nginx".
func (d *Driver) Kind() string { return "nginx" }

// CheckCandidate runs the check command on the candidate if the command takes a file. Otherwise it has nginx check the
// candidate in a temporary configuration.
func (d *Driver) CheckCandidate(ctx context.Context, path string) error {
	if d.conf.Check.HasFile() {
		return d.conf.Check.WithFile(path).Run(ctx, d.options.CheckTimeout)
	}
	return d.checkWrapped(ctx, path)
}

// CheckInstalled runs the check command if it checks the whole configuration.
func (d *Driver) CheckInstalled(ctx context.Context) error {
	d.workers.noteFile() // Somebody else may have nginx load it.
	if err := d.writeLocations(); err != nil {
		return err
	}
	if d.conf.Check.HasFile() {
		return nil
	}
	err := d.conf.Check.Run(ctx, d.options.CheckTimeout)
	if err == nil || config.Refused(err) && readOnlyPath.MatchString(err.Error()) {
		return nil
	}
	if !config.Refused(err) { // nginx crashes at an include loop, without a message.
		if _, why := nginxconf.Read(d.main); errors.Is(why, nginxconf.ErrEndless) {
			return errors.Join(err, why)
		}
	}
	return err
}

// readOnlyPath matches the error with which "nginx -t" stops after it has accepted all directives, if it cannot write its pid file, a log,
// a directory for buffers or caches, or a socket. The file system may be read-only for lbsync alone, as under systemd, so the reload decides.
var readOnlyPath = regexp.MustCompile(`\[emerg\] (?:\d+#\d+: )?(?:open|mkdir|chown|chmod|bind)\([^[]* failed \(30: Read-only file system\)(?:\\n|"$)`)

// Reload runs the reload command. The returned function waits until all workers are new ones and, if Verify is set,
// serve the generation of the file in place.
func (d *Driver) Reload(ctx context.Context) (lbsync.Verify, error) {
	file, err := smallfile.ReadBalancer(d.conf.Config)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, fmt.Errorf("read installed file: %w", err)
	}
	if err := d.writeLocations(); err != nil {
		return nil, err
	}
	r := &reload{main: d.main, before: findProcesses(d.main), marker: d.marker, log: openErrorLog(d.main, d.prefix)}
	d.workers.update(r.before)
	if d.conf.Verify != "" {
		r.wanted = d.marker.generationOf(file)
	}
	confirm := d.outlet.BeginReload()
	if err := d.conf.Reload.WithFile(d.conf.Config).Run(ctx, d.options.ReloadTimeout); err != nil {
		return nil, err
	}
	return func(ctx context.Context) error {
		err := r.wait(ctx)
		if err == nil && len(r.before.workers) > 0 {
			now := findProcesses(d.main)
			d.workers.masters.reloaded(r.before, now)
			d.workers.reloaded(file, now)
		}
		if err == nil {
			confirm() // By now, the certificates can know of a master that has missed the reload.
		}
		return err
	}, nil
}
