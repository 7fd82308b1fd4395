package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"rollcall/internal/base/faults"
	"rollcall/internal/base/text"
	"rollcall/internal/cli/settings"
	"rollcall/internal/ops/machines"
	"rollcall/internal/register/cloud"
	"rollcall/internal/register/hooks"
	"rollcall/internal/server/node"
	"rollcall/metrics"
)

// hooksFlags are the flags of `registry hooks`.
type hooksFlags struct {
	keyFlags
	reports                           string
	command, namespace, metricsListen string
	queue, balancers                  string
	group, service                    string
	port                              uint16
	drainTimeout, launchTimeout       time.Duration
	metricsOnly                       bool

	faults faults.Set
}

func newHooksCommand(app *cli) *cobra.Command {
	var f hooksFlags
	cmd := &cobra.Command{
		Use:   "hooks {--queue URL | --kubernetes NAMESPACE | --balancers WHERE | {--group NAME | --command COMMAND} --service SERVICE --port PORT}",
		Short: "Sync autoscaling groups and Kubernetes pods with the registry",
		Long: `--queue handles AWS lifecycle hooks from SQS. A terminating instance is drained and
deregistered before its hook completes. A launch completes when all load balancers serve the
instance. Instances are matched by instance_id or by the last part of the key.

--group registers the machines of an Auto Scaling group without an agent, and drains and
removes those that leave. --command takes the machines from a shell command: one
"NAME ADDRESS" per line, or JSON. A failure or empty list changes nothing, and the loss of
half the machines is applied with a delay.

--kubernetes runs in a pod and registers the pods of Services labelled rollcall.service.

--balancers forgets silent load balancers that no longer exist: "ec2" for terminated or
stopped instances (implied by --queue and --group), or "deployment/NAME" for deleted pods
in the same namespace.

Replicas can run in parallel. See docs/guides/cloud-hooks.md and docs/guides/kubernetes-pods.md.`,
		Example: "  registry hooks --group web-asg --service web --port 8080",
		Args:    keyArgs(0, 0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			f.dropUnusedVariables(app.origins)
			if err := f.validate(); err != nil {
				return &usageError{cmd: cmd, err: err}
			}
			return f.run(cmd.Context(), app)
		},
	}
	flags := cmd.Flags()
	flags.StringVar(&f.queue, "queue", "", "URL of the SQS queue")
	flags.StringVar(&f.group, "group", "", "Auto Scaling group; with --command any name; with --kubernetes a cluster name that prefixes the keys")
	flags.StringVar(&f.command, "command", "", "shell command that lists the machines, run every 10 seconds")
	flags.StringVar(&f.namespace, "kubernetes", "", "namespace to watch, or * for all")
	flags.StringVar(&f.metricsListen, "metrics-listen", "", "HOST:PORT for /metrics and /status")
	flags.BoolVar(&f.metricsOnly, "metrics-only", false, "do not serve /status, whose errors name services and keys")
	flags.StringVar(&f.balancers, "balancers", "", "where the load balancers run: ec2 or deployment/NAME")
	flags.StringVar(&f.service, "service", "", "service to register the machines in: a name such as web, or a directory")
	flags.Uint16Var(&f.port, "port", 0, "port of the service on the machines")
	flags.DurationVar(&f.drainTimeout, "drain-timeout", machines.DrainTimeout, "maximum time to wait for the load balancers on termination")
	flags.DurationVar(&f.launchTimeout, "launch-timeout", machines.LaunchTimeout, "maximum time until a new instance is served; then its group replaces it")
	registerReports(flags, &f.reports)
	registerEndpoints(flags, &f.endpoints)
	registerCredentials(flags, &f.tls, &f.tokenFile)
	f.timeout = attemptTimeout
	return cmd
}

// dropUnusedVariables lets --queue run beside the variables of a group that it does not have.
func (f *hooksFlags) dropUnusedVariables(origins settings.Origins) {
	if origins["queue"].Source != settings.Flag || f.group != "" || f.command != "" {
		return
	}
	if origins["service"].Source == settings.Environment {
		f.service = ""
	}
	if origins["port"].Source == settings.Environment {
		f.port = 0
	}
}

func (f *hooksFlags) validate() error {
	switch isOfAWS := f.command == "" && f.namespace == ""; {
	case isOfAWS && f.queue == "" && f.group == "" && f.balancers == "":
		return errors.New("--queue, --group, --command, --kubernetes or --balancers is required")
	case f.balancers != "" && f.balancers != onEC2 && !text.IsWord(f.deployment()):
		return fmt.Errorf("invalid --balancers %q: must be ec2 or deployment/NAME", f.balancers)
	case f.balancers != "" && (!isOfAWS || f.queue != "" || f.group != ""):
		return errors.New("--balancers cannot be combined with --queue, --group, --command or --kubernetes")
	case f.namespace != "" && (f.queue != "" || f.command != "" || f.service != "" || f.port != 0):
		return errors.New("--kubernetes cannot be combined with --queue, --command, --service or --port")
	case f.command != "" && strings.Trim(f.service, "/") == "":
		return errors.New("--command requires --service")
	case !isOfAWS && f.group != "" && !text.IsWord(f.group):
		return errors.New("invalid --group: use only letters, digits and ._-")
	case isOfAWS && f.group != "" && (f.service == "" || f.port == 0):
		return errors.New("--group requires --service and --port")
	case isOfAWS && f.group == "" && (f.service != "" || f.port != 0):
		return errors.New("--service and --port have no effect without --group or --command")
	case f.drainTimeout <= 0 || f.launchTimeout <= 0:
		return errors.New("--drain-timeout and --launch-timeout must be positive")
	}
	return nil
}

// RequestFailed implements [client.FailureObserver].
func (f *hooksFlags) RequestFailed(err error) {
	f.faults.NoteFor(registryFaultTime, faults.Register, "entries", err)
}

// onEC2 is the value of --balancers for EC2 instances.
const onEC2 = "ec2"

// deployment returns the name of the Deployment in --balancers; empty for none.
func (f *hooksFlags) deployment() string {
	if name, is := strings.CutPrefix(f.balancers, "deployment/"); is {
		return name
	}
	return ""
}

func (f *hooksFlags) run(ctx context.Context, app *cli) error {
	f.onFailure = f
	c, err := f.client(app)
	if err != nil {
		return err
	}
	requests := metrics.NewAWSRequests()
	shown := &f.faults
	if f.metricsOnly {
		shown = nil
	}
	if _, err := app.serveMetrics(ctx, f.metricsListen, app.metricsHandler(requests, &f.faults), shown); err != nil {
		return err
	}
	q := newQueue(app, f.queue, &machines.Machines{Client: c, Reports: f.reports, Log: app.log})
	q.DrainTimeout, q.LaunchTimeout = f.drainTimeout, f.launchTimeout
	if f.namespace != "" {
		return f.runInPod(ctx, app, f.syncPods)
	}
	if f.deployment() != "" {
		return f.runInPod(ctx, app, f.forgetPods)
	}
	var group sync.WaitGroup
	defer group.Wait()
	if f.queue != "" || f.command == "" {
		if q.AWS, err = cloud.LoadAWS(ctx); err != nil {
			return err
		}
		hooks.CountRequests(&q.AWS, requests)
		watchQueue(&q.AWS, &f.faults)
		group.Go(func() { forgetEnded(ctx, app, q.Machines, &f.faults, hooks.EC2{AWS: q.AWS}) })
	}
	if f.queue != "" {
		group.Go(func() { q.Run(ctx) })
	}
	g := &hooks.Group{Name: cmp.Or(f.group, "command"), Service: f.service, Machines: q.Machines, DrainTimeout: f.drainTimeout, Period: hooks.SyncPeriod, Log: app.log}
	switch {
	case f.command != "":
		g.Source = &hooks.Command{Line: f.command, Port: f.port, Log: app.log}
	case f.group != "":
		g.Source, g.EndsMachines = &hooks.AutoScalingGroup{Name: f.group, Port: f.port, AWS: q.AWS}, true
	default:
		return nil
	}
	g.Source = watchedSource{g.Source, "group " + g.Name, &f.faults}
	g.Run(ctx)
	return nil
}

// forgetEnded forgets silent balancers that have ended, until ctx ends.
func forgetEnded(ctx context.Context, app *cli, all *machines.Machines, set *faults.Set, source hooks.EndSource) {
	registry := all.Source()
	(&hooks.Balancers{Registry: registry, Source: source, Period: hooks.SyncPeriod, Faults: set, Log: app.log}).Run(ctx)
}

// newQueue returns a queue with the usual settings. It has yet to get its AWS.
func newQueue(app *cli, url string, all *machines.Machines) *hooks.Queue {
	return &hooks.Queue{
		URL: url, Machines: all, DrainTimeout: machines.DrainTimeout, LaunchTimeout: machines.LaunchTimeout, Lock: hooks.LockTime, Places: hooks.Places, Log: app.log,
	}
}

// runNode runs a node, and reads its queue meanwhile, if it has one. The node does not wait for AWS.
func runNode(ctx context.Context, app *cli, cfg node.Config, queueURL string) error {
	requests := metrics.NewAWSRequests()
	cfg.Faults = &faults.Set{}
	cfg.Collectors = append(cfg.Collectors, requests, app.logCollector())
	n, err := node.New(ctx, cfg, app.build.Version, app.log)
	if err != nil {
		return err
	}
	var group sync.WaitGroup
	defer group.Wait()
	reading, stop := context.WithCancel(ctx)
	defer stop()
	if queueURL != "" {
		q := newQueue(app, queueURL, n.Machines())
		group.Go(func() {
			cfg.Faults.Note(faults.Source, queueSubject, errors.New("waiting for an AWS region and credentials; see the log"))
			if conf, err := hooks.AwaitAWS(reading, app.log); err == nil {
				q.AWS = conf
				hooks.CountRequests(&q.AWS, requests)
				cfg.Faults.Note(faults.Source, queueSubject, nil)
				watchQueue(&q.AWS, cfg.Faults)
				group.Go(func() { forgetEnded(reading, app, q.Machines, cfg.Faults, hooks.EC2{AWS: q.AWS}) })
				q.Run(reading)
			}
		})
	}
	return n.Run(ctx)
}
