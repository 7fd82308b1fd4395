package setup

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/aymanbagabas/go-udiff"

	"rollcall/internal/base/smallfile"
	"rollcall/internal/base/text"
	"rollcall/lbsync/balancers"
	"rollcall/lbsync/config"
	"rollcall/lbsync/haproxy"
	"rollcall/lbsync/internal/nginxconf"
	"rollcall/lbsync/internal/paths"
	"rollcall/lbsync/nginx"
)

// A laterRouting is what a load balancer lacks for routes if it has an lbsync.yaml. That file is the operator's now, so all changes are
// only shown. The template reads the exported fields.
type laterRouting struct {
	*routing
	// Kind is "haproxy" or "nginx", and File the target's.
	Kind, File string
	// Which keys lbsync.yaml lacks.
	NeedsLimits, NeedsKey, NeedsSocket bool

	// await is the command that waits until lbsync has written what the rules need; empty if there is nothing to wait for.
	await   string
	sources []*ownFile
	notes   []string
}

// explainRoutes shows the steps that turn routes on for the load balancer of o.File.
func explainRoutes(ctx context.Context, o Options) error {
	isNginx, err := looksLikeNginx(o.File)
	if err != nil {
		return err
	}
	cfg, err := balancers.Load(o.Config)
	if err != nil {
		return err
	}
	l := &laterRouting{NeedsLimits: len(cfg.Routes) == 0}
	if isNginx {
		err = l.readNginx(o, cfg)
	} else {
		err = l.readHAProxy(ctx, o, cfg)
	}
	if err != nil {
		return err
	}
	text, err := l.text(o.Config)
	if err != nil {
		return err
	}
	return say(o.Out, text)
}

// missingServices returns the services that routes need, unless lbsync.yaml follows /services/* already.
func missingServices(cfg *config.Config) *routing {
	prefixes := map[string]string{}
	for name, s := range cfg.Services {
		if s.Prefix == servicesDir+config.AnyDirectory {
			return &routing{}
		}
		prefixes[name] = s.Prefix
	}
	return newRouting(prefixes)
}

func errNotServed(o Options) error {
	return fmt.Errorf("%s manages no file with HTTP services that is loaded with %s: pass the load balancer's main file", o.Config, o.File)
}

func (l *laterRouting) readHAProxy(ctx context.Context, o Options, cfg *config.Config) error {
	site, err := readHAProxy(o)
	if err != nil {
		return err
	}
	var target *haproxy.Settings
	for _, t := range cfg.Targets {
		one, ok := t.(*haproxy.Settings)
		if !ok {
			continue
		}
		isOwn := func(f *ownFile) bool { return paths.AreSame(f.path, one.Config) }
		if target == nil && (one.Config == poolsPath(o.File) || slices.ContainsFunc(site.files, isOwn)) {
			target = one
		}
		site.files = slices.DeleteFunc(site.files, isOwn)
	}
	if target == nil {
		return errNotServed(o)
	}
	all := sectionsOf(site.files)
	l.routing = missingServices(cfg)
	l.Kind, l.File, l.NeedsKey, l.NeedsSocket = "haproxy", target.Config, target.RoutesMap == "", target.RuntimeSocket == ""
	l.Map, l.sources = cmp.Or(target.RoutesMap, routesMapOf(site.files...), routesMapPath(target.Config)), site.files
	if i := slices.IndexFunc(target.Services, func(name string) bool { return cfg.Services[name].Mode != config.ModeTCP }); i >= 0 {
		l.From = cfg.Services[target.Services[i]].From
	}
	if target.Bind != "" && target.Template == "" { // The built-in template has the rules.
		return nil
	}
	l.notes, err = site.addRoutes(ctx, all, l.routing)
	return err
}

func (l *laterRouting) readNginx(o Options, cfg *config.Config) error {
	conf, err := nginxconf.Read(o.File)
	if err != nil {
		return err
	}
	site := &nginxSite{Config: conf, edits: map[*nginxconf.File][]nginxEdit{}}
	for _, t := range cfg.Targets {
		target, ok := t.(*nginx.Settings)
		if !ok {
			continue
		}
		if upstreams := site.upstreamNames(func(path string) bool { return paths.AreSame(path, target.Config) }); upstreams != nil {
			l.routing = missingServices(cfg)
			l.Kind, l.File, l.NeedsKey = "nginx", target.Config, !target.Routes
			if written, _ := smallfile.ReadBalancer(target.Config); !strings.Contains(string(written), "$rollcall_route") {
				l.await = "until grep -q rollcall_route " + text.ShellWord(target.Config) + "; do sleep 1; done"
			}
			l.notes, err = site.addRoutes(upstreams)
			l.notes = append(l.notes, site.lackNotes(upstreams)...)
			l.sources = site.ownFiles()
			return err
		}
	}
	return errNotServed(o)
}

// text has lbsync.yaml first: the load balancer refuses the rules until lbsync has written the map or the variable.
func (l *laterRouting) text(configPath string) (string, error) {
	var keys, diffs strings.Builder
	if err := configTemplate.ExecuteTemplate(&keys, "later routes", l); err != nil {
		return "", err
	}
	for _, f := range l.sources {
		diffs.WriteString(udiff.Unified(f.path, f.path, f.text, f.changed()))
	}
	var steps []string
	if added := strings.TrimLeft(keys.String(), "\n"); added != "" {
		steps = append(steps, "Add these lines to "+configPath+":\n\n"+indent(added))
	}
	if steps != nil || l.await != "" {
		steps = append(steps, l.reloadStep(configPath))
	}
	if diffs.Len() > 0 {
		steps = append(steps, "Make these changes:\n\n"+indent(diffs.String()), "Reload the load balancer.\n"+commands("", []string{"systemctl reload " + l.Kind}))
	}
	var b strings.Builder
	if steps == nil {
		b.WriteString("Routes are already on.\n")
	} else {
		fmt.Fprintf(&b, "%s exists, so no files are written. To turn routes on:\n", configPath)
	}
	for i, step := range steps {
		fmt.Fprintf(&b, "\n  %d. %s", i+1, step)
	}
	b.WriteString(publishStep)
	if diffs.Len() > 0 {
		b.WriteString("\nNotes:\n  * " + strings.Join(l.notes, ".\n  * ") + ".\n")
	}
	return b.String(), nil
}

func (l *laterRouting) reloadStep(configPath string) string {
	step := "Reload lbsync. It writes the routes, which the load balancer's rules need.\n" + commands("", []string{reloadCommand(configPath)})
	if l.await == "" {
		return step
	}
	return step + "     Wait for them. If this takes more than a few seconds, \"registry lbsync status\" says why.\n" + commands("", []string{l.await})
}

// reloadCommand has lbsync reread an lbsync.yaml.
func reloadCommand(config string) string {
	if config == usualConfig {
		return "systemctl reload rollcall-lbsync"
	}
	return "kill -HUP PID   # of " + startCommand(config)
}
