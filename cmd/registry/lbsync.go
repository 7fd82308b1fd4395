package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os/signal"
	"syscall"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/spf13/cobra"

	"rollcall/docs"
	"rollcall/internal/base/systemd"
	"rollcall/internal/base/text"
	"rollcall/internal/cli/explain"
	"rollcall/internal/cli/preflight"
	"rollcall/internal/lbsyncd"
	"rollcall/lbsync"
	"rollcall/lbsync/balancers"
	"rollcall/lbsync/config"
	"rollcall/registry/client"
)

// lbsyncFlags are the flags of `registry lbsync`.
type lbsyncFlags struct {
	config      string // path of lbsync.yaml
	adopt       bool
	once        bool
	dryRun      bool
	checkOnly   bool
	printSchema bool
	color       string // auto, always or never
	tls         client.TLSFiles
	tokenFile   string
	monitoring  string
}

func newLbsyncCommand(app *cli) *cobra.Command {
	var f lbsyncFlags
	cmd := &cobra.Command{
		Use:        "lbsync",
		SuggestFor: []string{"sync", "haproxy", "nginx", "template"},
		Short:      "Keep HAProxy and nginx in sync with the registry",
		Long: `Watch services in the registry and update the configuration of HAProxy and nginx. The load
balancer validates each file first, and lbsync rolls back if the reload fails. It removes no
host while the registry is unreachable, and keeps the last ones while they accept connections.

lbsync refuses to overwrite a file that it did not write, unless you pass --adopt. SIGHUP
reloads lbsync.yaml and the templates; if they are invalid, the previous ones stay in use.

--dry-run exits with code 0 unless a file would be refused. --check-config has HAProxy or
nginx validate the templates with sample hosts. It contacts no running load balancer, and
the registry only for prefixes such as /services/*.`,
		Example: "  registry lbsync --config /etc/rollcall/lbsync.yaml --dry-run",
		Args:    keyArgs(0, 0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := f.validate(); err != nil {
				return &usageError{cmd: cmd, err: err}
			}
			if f.checkOnly {
				check := func(log *slog.Logger) error { return lbsyncd.Check(f.config, log, f.overrides()...) }
				return app.reportCheck(preflight.Needs{}, check)
			}
			// HAProxy's image, and so each one built on it, stops its containers with SIGUSR1.
			ctx, stop := signal.NotifyContext(cmd.Context(), syscall.SIGUSR1)
			defer stop()
			return f.run(ctx, app)
		},
	}
	flags := cmd.Flags()
	flags.StringVar(&f.config, "config", "", "path of lbsync.yaml")
	flags.BoolVar(&f.adopt, "adopt", false, "take over files that lbsync did not write, and keep a copy beside each")
	flags.BoolVar(&f.once, "once", false, "update all files once and exit; fails if an update fails")
	flags.BoolVar(&f.dryRun, "dry-run", false, "print the diffs and planned actions, change nothing, and exit")
	flags.BoolVar(&f.checkOnly, "check-config", false, "validate the configuration, templates and TLS files, and exit")
	flags.StringVar(&f.color, "color", "auto", "colors of --dry-run: always, never, or auto: on a terminal, unless NO_COLOR is set")
	flags.BoolVar(&f.printSchema, "print-schema", false, "print the JSON schema of lbsync.yaml and exit")
	flags.StringVar(&f.monitoring, "monitoring-listen", "", "serve only /metrics and /readyz at this [IP]:PORT; overrides monitoring.yaml")
	registerCredentials(flags, &f.tls, &f.tokenFile)
	cmd.AddCommand(newInitCommand(app), newLbsyncStatusCommand(app), newExplainCommand(app), newReleaseCommand(app))
	for _, c := range cmd.Commands() {
		c.ValidArgsFunction = cobra.NoFileCompletions
	}
	return cmd
}

func (f *lbsyncFlags) validate() error {
	modes := 0
	for _, set := range []bool{f.once, f.dryRun, f.checkOnly, f.printSchema} {
		if set {
			modes++
		}
	}
	switch {
	case modes > 1:
		return errors.New("--once, --dry-run, --check-config and --print-schema are mutually exclusive")
	case f.config == "" && !f.printSchema:
		return errors.New("--config is required")
	case f.color != "auto" && f.color != "always" && f.color != "never":
		return fmt.Errorf("--color %q: must be auto, always or never", f.color)
	}
	return nil
}

func (f *lbsyncFlags) run(ctx context.Context, app *cli) error {
	switch {
	case f.printSchema:
		_, err := io.WriteString(app.stdout, docs.LbsyncSchema)
		return err
	case f.once, f.dryRun:
		return f.runRound(ctx, app)
	default:
		return f.follow(ctx, app)
	}
}

// colored reports whether --dry-run prints with colors.
func (f *lbsyncFlags) colored(app *cli) bool {
	noColor, _ := app.lookup("NO_COLOR")
	return f.color == "always" || f.color == "auto" && noColor == "" && isTerminal(app.stdout)
}

// follow keeps the targets until ctx ends.
func (f *lbsyncFlags) follow(ctx context.Context, app *cli) error {
	reload, stop := hangups()
	defer stop()
	notify := systemd.New(app.lookup, app.log)
	s, err := lbsyncd.New(ctx, lbsyncd.Options{
		Path: f.config, Config: f.overrides(), Adopt: f.adopt, Version: app.build.Version, Log: app.log, Notify: notify, NotifyTicks: notify.C(),
		Collectors: []prometheus.Collector{app.logCollector()}, ShowsCertificates: true, MonitoringListen: f.monitoring,
	})
	if err != nil {
		return err
	}
	context.AfterFunc(ctx, notify.Stopping)
	defer notify.Stopping()
	return s.Run(ctx, reload)
}

// overrides are the flags that win over the file.
func (f *lbsyncFlags) overrides() []config.Option {
	return []config.Option{config.OverrideTLS(config.TLS(f.tls)), config.OverrideTokenFile(f.tokenFile)}
}

// runRound updates the targets once, or prints what that would do.
func (f *lbsyncFlags) runRound(ctx context.Context, app *cli) error {
	cfg, err := balancers.Load(f.config, append(f.overrides(), lbsyncd.SavedState(f.config))...)
	if err != nil {
		return err
	}
	s, err := lbsyncd.NewSyncer(ctx, cfg, lbsync.Options{Adopt: f.adopt, Logger: app.log})
	if err != nil {
		return err
	}
	if f.once {
		return s.Once(ctx)
	}
	previews, err := s.DryRun(ctx)
	return errors.Join(err, explain.PrintPreviews(text.Raw(app.stdout), previews, f.colored(app)))
}
