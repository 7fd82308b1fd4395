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

	"rollcall/internal/agent"
	"rollcall/internal/cloud"
	"rollcall/internal/docker"
	"rollcall/internal/faults"
	"rollcall/internal/settings"
	"rollcall/internal/systemd"
	"rollcall/internal/text"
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

	loaded map[string]agent.Settings // the services of dir that are in use, by their files
	faults *faults.Set

	defaults *clientDefaults
}

func newRegisterCommand(app *cli) *cobra.Command {
	f := registerFlags{Settings: agent.Defaults(), faults: &faults.Set{}}
	f.Endpoints = []string{defaultEndpoint}
	cmd := &cobra.Command{
		Use:   "register --key KEY --value VALUE [-- COMMAND ARGS...]",
		Short: "Keep this host in the registry for as long as it works",
		Long: `Register this host, send its heartbeats, and take it out of service when it stops. While
the registry is away, everything goes on.

In --key and --value, {hostname} is the host's name, and {ip} its address on the route
to the registry, or that of --interface. With --cloud there are {zone} and {instance_id},
which is the machine's id in AWS, and its name in GCP and Azure. GCP has {numeric_id}, too.

--check is an http or https URL, tcp://HOST:PORT, grpc://HOST:PORT[/SERVICE], or a
command without quotes. The host is registered after --rise good checks. After --fall bad
ones its entry says "state":"down" until the check is good again. So does that of a service
that accepts connections and whose check has never been good. Load balancers try such hosts
only if all are down and the service has fail_open. A check that cannot be made changes nothing.

SIGTERM has all load balancers drain the host, waits until none uses it any more, removes
the entry, and ends. Where no load balancer reports, or one has no other host, the entry is
removed, and the host goes on for 5 seconds. A second Ctrl-C ends the wait.

With --cloud, load balancers also let go of the host when the cloud ends its machine or
takes a spot machine back. The program goes on, and the host returns if the machine may
stay. With --lifecycle-hook, a group in AWS waits no longer than that takes.

A COMMAND is the service itself. It gets the signals, but is stopped only when no load
balancer uses it any more. The other processes of its group get SIGTERM when it has ended
or after 30 seconds, and another stop signal at once. SIGQUIT, --stop-signal and,
without a terminal, SIGWINCH stop it, too; --stop-signal follows if it goes on.
If it ends, the entry is removed at once. The
exit code is that of the COMMAND: 0 if the signal that stops it has ended it, 127 if it is
missing, 126 if it cannot be run.

--dir is a directory of YAML files, one for each service, with these flags as keys, such as
"drain_timeout: 1m". What a file does not have is taken from the command line. SIGHUP reads
the files again. A faulty file changes nothing, and the others count.

--docker registers containers by their labels: see docs/docker.md.`,
		Args: func(cmd *cobra.Command, args []string) error {
			if dash := cmd.ArgsLenAtDash(); len(args) > 0 && dash != 0 {
				return &usageError{cmd: cmd, err: fmt.Errorf("unexpected argument %q; a command stands behind --", args[0])}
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
			if err != nil {
				return &usageError{cmd: cmd, err: app.origins.Locate(err)}
			}
			return f.run(cmd.Context(), app, host, args)
		},
	}
	settings.DeferClient(cmd)
	registerService(cmd.Flags(), &f.Settings)
	cmd.Flags().StringVar(&f.dir, "dir", "", "directory of YAML files with services, such as /etc/rollcall/register.d (default none)")
	cmd.Flags().BoolVar(&f.docker, "docker", false, "register the containers with the label rollcall.service, of the engine at DOCKER_HOST or the usual socket")
	cmd.Flags().StringVar(&f.stopSignal, "stop-signal", "SIGTERM", "signal that stops the COMMAND, as STOPSIGNAL of its image")
	cmd.Flags().StringVar(&f.metricsListen, "metrics-listen", "", "HOST:PORT for /metrics and /status (default none)")
	cmd.Flags().StringVar(&f.Cloud, "cloud", "", "cloud that says when the machine has to leave: aws, gcp, azure, or auto (default none)")
	cmd.Flags().StringVar(&f.hook, "lifecycle-hook", "", "hook of the AWS autoscaling group to complete when the host has left (default none)")
	cmd.Flags().StringVar(&f.identity, "identity", "", "where the token is from that proves who the host is: aws, gcp, auto, or file:PATH (default none)")
	cmd.Flags().StringVar(&f.audience, "audience", "rollcall", "audience of a token from aws or gcp, as in the rules of the nodes")
	return cmd
}

// newHost returns a host that knows its cloud. It has yet to get a way to reload.
func (f *registerFlags) newHost(log *slog.Logger) (*agent.Host, error) {
	host := &agent.Host{Load: func() ([]agent.Settings, error) { return f.load(log) }, Log: log, Faults: f.faults}
	switch {
	case f.hook != "" && f.Cloud == "":
		return nil, errors.New("--lifecycle-hook needs --cloud")
	case f.identity != "" && f.TokenFile != "":
		return nil, errors.New("--identity and --token-file exclude each other")
	}
	if path, ok := strings.CutPrefix(f.identity, "file:"); ok && path != "" {
		f.identity, f.TokenFile = "", path
	}
	if f.Cloud == cloud.Auto {
		if f.Cloud = cloud.Detect(); f.Cloud == "" {
			log.Info("this machine is not in AWS, GCP or Azure: nothing says when it has to leave")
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
	flags.StringSliceVar(&s.Endpoints, "endpoints", s.Endpoints, "URLs of the nodes, in order of preference")
	flags.StringVar(&s.Key, "key", s.Key, "key of the entry, such as /frontends/{hostname}")
	flags.StringVar(&s.Value, "value", s.Value, "value of the entry: an address such as {ip}:8080, or JSON")
	flags.StringVar(&s.Interface, "interface", s.Interface, "network interface with the address for {ip} (default that of the route to the registry)")
	flags.DurationVar(&s.TTL, "ttl", s.TTL, "time after which the entry of a dead host ends; there are three heartbeats in it")
	flags.StringVar(&s.Check.Target, "check", s.Check.Target, "what shows that the service works (default none: it always does)")
	flags.StringVar(&s.Check.Host, "check-host", s.Check.Host, "header Host of an HTTP check (default that of its URL)")
	flags.IntVar(&s.Check.Rise, "rise", s.Check.Rise, "good checks in a row that bring the service up")
	flags.IntVar(&s.Check.Fall, "fall", s.Check.Fall, "bad checks in a row that take it down")
	flags.DurationVar(&s.Check.Interval, "check-interval", s.Check.Interval, "time between two checks")
	flags.DurationVar(&s.Check.Timeout, "check-timeout", s.Check.Timeout, "time limit of a check")
	flags.DurationVar(&s.DrainTimeout, "drain-timeout", s.DrainTimeout, "how long the end may wait for the load balancers")
	flags.StringVar(&s.Reports, "report", s.Reports, "directory of the load balancers' reports, as in lbsync.yaml")
	flags.StringVar(&s.TLS.CACert, "cacert", s.TLS.CACert, "PEM file with the authorities to trust for https nodes (default the system's)")
	flags.StringVar(&s.TLS.Cert, "cert", s.TLS.Cert, "PEM file with the certificate to show nodes that ask for one")
	flags.StringVar(&s.TLS.Key, "cert-key", s.TLS.Key, "PEM file with the key of --cert")
	flags.StringVar(&s.TokenFile, "token-file", s.TokenFile, "file with the token to show nodes that ask who calls; read for each request")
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
	host.Checks = metrics.NewHostChecks()
	if err := app.serveMetrics(patience, f.metricsListen, host.Checks, f.faults); err != nil {
		return err
	}
	if f.docker {
		address, _ := app.lookup("DOCKER_HOST")
		engine, err := docker.New(address, f.Settings, app.log)
		if err != nil {
			return err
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
