package lbsyncd

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"os"
	"slices"
	"strings"
	"time"

	"rollcall/internal/base/whereami"
	"rollcall/internal/model/pool"
	"rollcall/internal/security/tlsfiles"
	"rollcall/lbsync"
	"rollcall/lbsync/balancers"
	"rollcall/lbsync/config"
	"rollcall/lbsync/lint"
	"rollcall/registry"
	"rollcall/registry/client"
)

// Check reads lbsync.yaml, the templates and the files for TLS, and has the balancers check what the templates make of sample servers.
// It uses no copies of templates. It only logs files that lbsync would refuse to replace, because lbsync may run with --adopt, balancers that
// are not installed here, and those that refuse their configuration already.
func Check(path string, log *slog.Logger, options ...config.Option) error {
	cfg, err := balancers.Load(path, options...)
	if err != nil {
		return err
	}
	cfg.Warn(log)
	for _, name := range slices.Sorted(maps.Keys(cfg.Services)) {
		if s := cfg.Services[name]; s.TLS.TakesAnyName() && !strings.Contains(s.Extra["haproxy"], "sni ") {
			log.Warn("tls.name is not set, so certificates for any host name are accepted; set it to the name in the servers' certificates", "service", name)
		}
	}
	if err := checkCredentials(cfg, log); err != nil {
		return err
	}
	ctx, o := context.Background(), lbsync.Options{Logger: log}
	logIgnored, err := findServices(ctx, cfg, &o)
	if err != nil {
		return err
	}
	var faults []error
	if o.Targets, faults, err = openTargets(ctx, cfg, nil, log); err != nil {
		return err
	}
	logIgnored()
	for _, t := range o.Targets {
		if err := lint.Present(ctx, t.Driver, t.Config); err != nil {
			log.Warn("the load balancer rejects its current configuration", "config", t.Config, "error", err)
		}
	}
	syncer, err := lbsync.New(cfg, o)
	if err != nil {
		return err
	}
	if err := syncer.CheckFiles(); err != nil {
		log.Warn("lbsync would fail to start", "error", err)
	}
	return errors.Join(faults...)
}

// NewSyncer makes the targets of a configuration and what keeps them. If the configuration has services such as /services/*, it asks
// the registry for them.
func NewSyncer(ctx context.Context, cfg *config.Config, o lbsync.Options) (*lbsync.Syncer, error) {
	logIgnored, err := findServices(ctx, cfg, &o)
	if err != nil {
		return nil, err
	}
	defer logIgnored()
	cfg.Warn(o.Logger)
	if len(cfg.Targets) == 0 {
		o.Logger.Info("no files to write: lbsync.yaml has only feeds, which need a running lbsync")
	}
	return newSyncer(ctx, cfg, nil, &o)
}

// findServices asks the registry for the services of prefixes such as /services/*. Call logIgnored when o has the targets.
func findServices(ctx context.Context, cfg *config.Config, o *lbsync.Options) (logIgnored func(), err error) {
	found, listed := &directories{log: o.Logger, ignored: ignored{log: o.Logger}}, map[string][]pool.Entry{}
	found.load(cfg)
	prefixes := cfg.Expand(func(prefix string) []string {
		entries, listErr := found.list(ctx, cfg, o, prefix)
		listed[prefix], err = entries, errors.Join(err, listErr)
		return found.of(prefix)
	})
	return func() {
		found.ignored.use(cfg, o.Targets)
		for _, prefix := range prefixes {
			found.ignored.see(prefix, listed[prefix], true, found.has(prefix))
		}
	}, err
}

// newSyncer is [NewSyncer] with copies of the templates, and completes o. It only logs the faults of templates: earlier versions took them.
func newSyncer(ctx context.Context, cfg *config.Config, templates *templateCopies, o *lbsync.Options) (*lbsync.Syncer, error) {
	targets, faults, err := openTargets(ctx, cfg, templates, o.Logger)
	if err != nil {
		return nil, err
	}
	for _, fault := range faults {
		o.Logger.Warn("template check failed", "error", fault)
	}
	o.Targets = targets
	o.IndexTime = changeTime
	o.EndsForGood = isPod()
	hostname, _ := os.Hostname() // Without one, a pod has no id.
	o.InstanceID = whereami.ID(os.DirFS("/"), hostname)
	return lbsync.New(cfg, *o)
}

// openTargets makes the targets of a configuration. The faults are what [lint.Template.Check] finds in the operator's templates.
func openTargets(ctx context.Context, cfg *config.Config, templates *templateCopies, log *slog.Logger) (targets []lbsync.Target, faults []error, err error) {
	for _, conf := range cfg.Targets {
		file, template := conf.Paths()
		t, err := templates.target(file, template, func(template string) (lbsync.Target, error) {
			return openTarget(ctx, cfg, conf, template)
		})
		if err != nil {
			return nil, nil, fmt.Errorf("%s: %w", file, err)
		}
		targets = append(targets, t)
		if template == "" {
			continue
		}
		found, asked := lint.Template{Balancer: t.Driver, Config: t.Config, Services: t.Services, Hints: t.Hints}.Check(ctx)
		if !asked {
			log.Warn("load balancer not installed; skipping its check of the template", "template", template)
		}
		for _, fault := range found {
			faults = append(faults, fmt.Errorf("%s: %w", template, fault))
		}
	}
	return targets, faults, nil
}

// openTarget makes a target without the directories whose names its load balancer has already.
func openTarget(ctx context.Context, cfg *config.Config, conf config.Target, template string) (lbsync.Target, error) {
	opener := conf.(lbsync.Opener)
	t, err := opener.Open(template, cfg.Services)
	if err != nil {
		return t, err
	}
	kept, clashes := t.WithoutClashes(ctx, cfg)
	if len(kept) < len(t.Services) {
		*conf.ServiceNames() = kept
		t, err = opener.Open(template, cfg.Services)
	}
	t.Clashes = clashes
	return t, err
}

// checkCredentials reads the files of lbsync's own port, and its token. lbsync starts without the token, which may arrive later.
func checkCredentials(cfg *config.Config, log *slog.Logger) error {
	if token := client.TokenFile(cfg.TokenFile); token != nil {
		if _, err := token(); err != nil {
			log.Warn("failed to read token_file; requests to the registry would fail", "error", err)
		}
	}
	if cfg.Listen == "" {
		return nil
	}
	files := cfg.ListenTLS
	_, err := tlsfiles.New(tlsfiles.Config{Cert: files.Cert, Key: files.Key, ClientCA: files.ClientCA, YAMLKey: "listen_tls"}, log)
	return err
}

// maxChangeAge is the highest age of a change that has just arrived. An index with a higher age is from a registry whose indexes are not
// times, such as etcd.
const maxChangeAge = time.Minute

// changeTime returns the time of a change from its index. If the index is not a time, it returns the current time.
func changeTime(index uint64) time.Time {
	now := time.Now()
	ahead, tag := registry.IndexAhead(index, now)
	if tag > registry.MaxTag || ahead > 0 || ahead < -maxChangeAge {
		return now
	}
	return now.Add(ahead)
}
