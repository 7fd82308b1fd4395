package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"os"
	"os/exec"
	"os/signal"
	"slices"
	"strings"
	"syscall"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"rollcall/internal/base/faults"
	"rollcall/internal/base/systemd"
	"rollcall/internal/base/text"
	"rollcall/internal/cli/settings"
	"rollcall/internal/register/agent"
	"rollcall/internal/register/cloud"
	"rollcall/internal/register/docker"
	"rollcall/metrics"
)

// registerFlags are the flags of `registry register`.
type registerFlags struct {
	agent.Settings
	dir           string
	metricsListen string // HOST:PORT for metrics
	hook          string // the lifecycle hook to complete
	identity      string // the cloud that gives the token, or file:PATH
	audience      string // of that token
	docker        bool
	stopSignal    string
	checkOnly     bool

	loaded  map[string]serviceFile // the files of dir that are in use, by their paths
	invalid []invalidFile          // those that the latest load could not use
	faults  *faults.Set
	// engine is the address of Docker in a file of dir, and engineBase the rest of that file. They count at the start only.
	engine     string
	engineBase agent.Settings

	// The client settings apply to each service separately, because a file of dir can name another cluster. So the files start from
	// given, the settings of the command line and the environment alone.
	given  agent.Settings
	client settings.Client // without its flags
}

func newRegisterCommand(app *cli) *cobra.Command {
	f := registerFlags{Settings: agent.Defaults(), faults: &faults.Set{}}
	f.Endpoints = []string{defaultEndpoint}
	cmd := &cobra.Command{
		Use:        "register --key KEY --value VALUE [-- COMMAND ARGS...]",
		SuggestFor: []string{"agent"},
		Short:      "Register this host, with heartbeats and health checks",
		Long: `Register this host, send heartbeats, and drain it on shutdown. The service keeps running
while the registry is unavailable.

--key and --value expand {hostname} and {ip}. --cloud adds {zone}, {instance_id} (the ID in
AWS, the name in GCP and Azure) and, in GCP, {numeric_id}.

--check is an http(s) URL, tcp://HOST:PORT, grpc://HOST:PORT[/SERVICE], or a command without
quotes. The host registers after --rise passed checks. It is marked "state":"down" after
--fall failures, or if it accepts connections but has never passed. Down hosts get traffic
only while their service fails open. A check that cannot run changes nothing.

SIGTERM drains the host, waits until no load balancer uses it, deregisters it and exits. If
no load balancer reports, or one has no other host, it deregisters and waits 5 seconds.
A second Ctrl-C skips the wait. With --cloud, a termination or spot notice also drains the
host; it returns if the machine stays.

COMMAND is the service itself. It receives signals, but is stopped only after the drain.
SIGQUIT, --stop-signal and, without a terminal, SIGWINCH also stop it; --stop-signal follows
if it keeps running. The rest of its process group gets SIGTERM when it exits or after 30
seconds, and other stop signals immediately. If it exits, the host is deregistered
immediately. The exit code is COMMAND's: 0 if the stop signal ended it, 127 if it is not
found, 126 if it is not executable.

--dir has one YAML file per service, with these flags as keys ("drain_timeout: 1m") and the
command line as defaults. SIGHUP reloads the files; an invalid one changes nothing.
Below /etc/rollcall, that also holds for a restart.`,
		Example: "  registry register --key '/services/web/{hostname}' --value '{ip}:8080' --check http://127.0.0.1:8080/health",
		Args: func(cmd *cobra.Command, args []string) error {
			if dash := cmd.ArgsLenAtDash(); len(args) > 0 && dash != 0 {
				return &usageError{cmd: cmd, err: fmt.Errorf("unexpected argument %q; put the command after --", args[0])}
			}
			return nil
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			host, err := f.newHost(app.log)
			if err == nil {
				err = f.useClientSettings(app, cmd)
			}
			if err == nil {
				_, err = f.load(slog.New(slog.DiscardHandler))
			}
			if f.checkOnly {
				return f.reportCheck(app, cmd, err)
			}
			if err != nil {
				agentHomeOf(f.dir).announce(cmd.Context(), f.dir, f.describeInvalid())
				return &usageError{cmd: cmd, err: app.origins.Locate(err)}
			}
			return f.run(cmd.Context(), app, host, args)
		},
	}
	settings.DeferClient(cmd)
	registerService(cmd.Flags(), &f.Settings)
	cmd.Flags().StringVar(&f.dir, "dir", "", "directory of service files, such as /etc/rollcall/register.d")
	cmd.Flags().BoolVar(&f.checkOnly, "check-config", false, "validate the flags and the files of --dir, and exit")
	cmd.Flags().BoolVar(&f.docker, "docker", false,
		"register containers labelled rollcall.service, from DOCKER_HOST or the default socket; see docs/guides/docker.md")
	cmd.Flags().StringVar(&f.stopSignal, "stop-signal", "SIGTERM", "signal that stops COMMAND, like STOPSIGNAL of its image")
	cmd.Flags().StringVar(&f.metricsListen, "metrics-listen", "", "HOST:PORT for /metrics and /status")
	cmd.Flags().StringVar(&f.Cloud, "cloud", "", "cloud to watch for termination notices: aws, gcp, azure or auto")
	cmd.Flags().StringVar(&f.hook, "lifecycle-hook", "", "AWS Auto Scaling lifecycle hook to complete after the drain")
	cmd.Flags().StringVar(&f.identity, "identity", "", "source of the host's identity token: aws, gcp, auto or file:PATH")
	cmd.Flags().StringVar(&f.audience, "audience", "rollcall", "audience of an aws or gcp token, as in the access rules")
	return cmd
}

// reportCheck ends --check-config, given the error of the first load.
func (f *registerFlags) reportCheck(app *cli, cmd *cobra.Command, err error) error {
	if f.invalid != nil {
		return f.invalidError()
	}
	if err != nil {
		return &usageError{cmd: cmd, err: app.origins.Locate(err)}
	}
	_, err = fmt.Fprintln(app.stdout, "the configuration is valid")
	return err
}

// newHost returns a host that knows its cloud. It has yet to get a way to reload.
func (f *registerFlags) newHost(log *slog.Logger) (*agent.Host, error) {
	host := &agent.Host{Dir: f.dir, Invalid: f.describeInvalid, Log: log, Faults: f.faults}
	host.Load = func() ([]agent.Settings, error) { return f.loadAndSave(log) }
	switch {
	case f.hook != "" && f.Cloud == "":
		return nil, errors.New("--lifecycle-hook requires --cloud")
	case len(f.Routes) > 0 && f.Key == "":
		return nil, errors.New("--route requires --key; with --dir put route in the service's file, with --docker use the label rollcall.route")
	case f.identity != "" && f.TokenFile != "":
		return nil, errors.New("--identity and --token-file are mutually exclusive")
	}
	if path, ok := strings.CutPrefix(f.identity, "file:"); ok && path != "" {
		f.identity, f.TokenFile = "", path
	}
	if f.Cloud == cloud.Auto {
		if f.Cloud = cloud.Detect(); f.Cloud == "" {
			log.Info("AWS, GCP or Azure not detected; termination notices are disabled")
		}
	}
	var err error
	if f.Cloud != "" {
		host.Machine, err = cloud.New(f.Cloud)
	}
	if f.identity != "" && err == nil {
		host.Token, err = cloud.NewToken(f.identity, f.audience, log)
	}
	if f.hook != "" && f.Cloud == cloud.AWS {
		host.Left = func(ctx context.Context) error { return cloud.CompleteHook(ctx, f.hook) }
	}
	return host, err
}

// registerService adds the flags of one service. They fill its settings, whose values are the defaults.
func registerService(flags *pflag.FlagSet, s *agent.Settings) {
	flags.StringSliceVar(&s.Endpoints, "endpoints", s.Endpoints, usageEndpoints)
	flags.StringVar(&s.Key, "key", s.Key, "key of the host, such as /services/web/{hostname}")
	flags.StringVar(&s.Value, "value", s.Value, "an address such as {ip}:8080, or JSON")
	flags.StringSliceVar(&s.Routes, "route", s.Routes, "routes to create for this service if they are missing, such as shop.example.com/api")
	flags.StringVar(&s.Interface, "interface", s.Interface, "network interface for {ip} (default that of the route to the registry)")
	flags.DurationVar(&s.TTL, "ttl", s.TTL, "time until a dead host expires; three heartbeats are sent per TTL")
	flags.StringVar(&s.Check.Target, "check", s.Check.Target, "health check")
	flags.StringVar(&s.Check.Host, "check-host", s.Check.Host, "Host header of an HTTP check (default from the URL)")
	flags.StringArrayVar(&s.Check.Headers, "check-header", s.Check.Headers, `header of an HTTP check, such as "X-Forwarded-Proto: https"; repeat it for more`)
	flags.IntVar(&s.Check.Rise, "rise", s.Check.Rise, "consecutive passed checks that mark the host up")
	flags.IntVar(&s.Check.Fall, "fall", s.Check.Fall, "consecutive failed checks that mark it down")
	flags.DurationVar(&s.Check.Interval, "check-interval", s.Check.Interval, "time between checks")
	flags.DurationVar(&s.Check.Timeout, "check-timeout", s.Check.Timeout, "timeout of a check")
	flags.BoolVar(&s.Check.Fast, "fast-check", s.Check.Fast, "check a URL twice a second and confirm failures immediately, unless you change --check-interval or --fall, or raise --rise")
	flags.DurationVar(&s.DrainTimeout, "drain-timeout", s.DrainTimeout, "maximum time to wait for the load balancers on shutdown")
	flags.StringVar(&s.Reports, "report", s.Reports, usageReports)
	flags.StringVar(&s.TLS.CACert, "cacert", s.TLS.CACert, usageCACert)
	flags.StringVar(&s.TLS.Cert, "cert", s.TLS.Cert, usageCert)
	flags.StringVar(&s.TLS.Key, "cert-key", s.TLS.Key, usageKey)
	flags.StringVar(&s.TokenFile, "token-file", s.TokenFile, usageTokenFile)
}

// run keeps the services in the registry until ctx ends, beside a command if there is one.
func (f *registerFlags) run(ctx context.Context, app *cli, host *agent.Host, command []string) error {
	reload, stop := hangups()
	defer stop()
	patience, hurry := context.WithCancel(context.WithoutCancel(ctx))
	defer hurry()
	context.AfterFunc(ctx, func() {
		interrupts := make(chan os.Signal, 1)
		signal.Notify(interrupts, os.Interrupt)
		defer signal.Stop(interrupts)
		select {
		case <-interrupts:
			hurry()
		case <-patience.Done():
		}
	})
	host.Reload, host.Notify = reload, systemd.New(app.lookup, app.log)
	host.Version = app.build.Version
	host.Checks = metrics.NewHostChecks()
	if err := f.openMetrics(patience, app, host); err != nil {
		return err
	}
	if f.docker || f.engine != "" {
		address, _ := app.lookup("DOCKER_HOST")
		if host.FindBase = f.Settings; f.engine != "" {
			address, host.FindBase = f.engine, f.engineBase
		}
		engine, err := docker.New(address, host.FindBase, app.log)
		if err != nil {
			return err
		}
		if f.engine != "" {
			engine.AsJoined()
		}
		host.Find, engine.Faults = engine.Follow, f.faults
		if len(command) == 0 && f.dir == "" && f.Key == "" { // An exit interrupts no other service.
			return runRestartable(ctx, patience, host, engine)
		}
	}
	if len(command) == 0 {
		return host.Run(ctx, patience)
	}
	return f.runProgram(ctx, patience, app, host, command)
}

// runRestartable runs the host until ctx ends or the engine needs a restart of the agent, which is an error.
func runRestartable(ctx, shutdownCtx context.Context, host *agent.Host, engine *docker.Engine) error {
	running, exit := context.WithCancelCause(ctx)
	defer exit(nil)
	engine.Exit = exit
	if err := host.Run(running, shutdownCtx); err != nil || ctx.Err() != nil {
		return err
	}
	return fmt.Errorf("exiting so that Docker restarts the agent: %w", context.Cause(running))
}

// stopSignals are those that --stop-signal can name.
var stopSignals = map[string]syscall.Signal{
	"TERM": syscall.SIGTERM, "INT": syscall.SIGINT, "QUIT": syscall.SIGQUIT, "HUP": syscall.SIGHUP, "USR1": syscall.SIGUSR1, "USR2": syscall.SIGUSR2, "WINCH": syscall.SIGWINCH,
}

// runProgram runs the service, and the host beside it.
func (f *registerFlags) runProgram(ctx, patience context.Context, app *cli, host *agent.Host, command []string) error {
	stop, known := stopSignals[strings.TrimPrefix(strings.ToUpper(f.stopSignal), "SIG")]
	if !known {
		return fmt.Errorf("--stop-signal %s: must be one of %s", f.stopSignal, strings.Join(slices.Sorted(maps.Keys(stopSignals)), ", "))
	}
	signals := make(chan os.Signal, 16)
	signal.Notify(signals, syscall.SIGHUP, syscall.SIGQUIT, syscall.SIGUSR1, syscall.SIGUSR2, stop)
	defer signal.Stop(signals)
	if terminal, err := os.Open("/dev/tty"); err == nil { // There SIGWINCH says that the window has another size.
		terminal.Close()
	} else {
		signal.Notify(signals, syscall.SIGWINCH)
	}
	p := agent.Program{Signals: signals, Stop: stop, Stops: []syscall.Signal{stop, syscall.SIGQUIT, syscall.SIGWINCH}, Log: app.log}
	p.Cmd = exec.Command(command[0], command[1:]...) //nolint:noctx // It is stopped by a signal, when no balancer uses it any more.
	p.Cmd.Stdin, p.Cmd.Stdout, p.Cmd.Stderr = app.stdin, text.Raw(app.stdout), text.Raw(app.stderr)
	switch code, err := p.Run(ctx, patience, host.Run); {
	case code == 0:
		return err
	case err != nil:
		return &codeError{code: code, err: err}
	default:
		return programError(code)
	}
}
