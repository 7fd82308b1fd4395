package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"rollcall/internal/cloud"
	"rollcall/internal/faults"
	"rollcall/internal/hooks"
	"rollcall/internal/kubernetes"
	"rollcall/internal/machines"
	"rollcall/internal/node"
	"rollcall/internal/roster"
	"rollcall/internal/whereami"
	"rollcall/lbsync/config"
	"rollcall/lbsync/pool"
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

	faults faults.Set
}

func newHooksCommand(app *cli) *cobra.Command {
	var f hooksFlags
	cmd := &cobra.Command{
		Use:   "hooks {--queue URL | --kubernetes NAMESPACE | --balancers WHERE | {--group NAME | --command COMMAND} --service DIRECTORY --port PORT}",
		Short: "Have groups of machines and the load balancers wait for each other",
		Long: `With --queue, read an SQS queue with the messages of lifecycle hooks. A machine that is to
end is drained; when no load balancer uses it any more, its entries are removed and the group
goes on. A new machine is in service for its group when all load balancers serve it. Machines
are found by the instance_id in their entries, or by the name of the key.

With --group, keep the members of an autoscaling group in the registry. Those that leave the
group are drained and removed. Nothing runs on the machines.

With --command, the group is what a shell command prints: a line "NAME ADDRESS" for each
machine, or JSON. A failure or an empty list changes nothing, and a list that has lost half of
its machines takes effect late.

With --kubernetes, in a pod, keep the pods of each Service with the label rollcall.service
in the registry: see docs/kubernetes.md.

With --balancers, forget silent load balancers that have ended: "ec2" for instances that are
terminated or stopped, which --queue and --group include, or, in a pod, "deployment/NAME"
for deleted pods of that Deployment in the same namespace.

Several processes may do the same. docs/autoscaling.md has the set-up and examples.`,
		Args: keyArgs(0, 0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := f.validate(); err != nil {
				return &usageError{cmd: cmd, err: err}
			}
			return f.run(cmd.Context(), app)
		},
	}
	flags := cmd.Flags()
	flags.StringVar(&f.queue, "queue", "", "URL of the SQS queue (default none)")
	flags.StringVar(&f.group, "group", "", "name of the autoscaling group to keep in the registry; with --command any name; with --kubernetes a name for the cluster, which begins its keys (default none)")
	flags.StringVar(&f.command, "command", "", "shell command that prints the members of a group, run every 10 seconds (default none)")
	flags.StringVar(&f.namespace, "kubernetes", "", "namespace whose labelled Services to keep in the registry, or * for all (default none)")
	flags.StringVar(&f.metricsListen, "metrics-listen", "", "HOST:PORT for /metrics and /status (default none)")
	flags.StringVar(&f.balancers, "balancers", "", "where the load balancers run, to forget those that have ended: ec2 or deployment/NAME (default none)")
	flags.StringVar(&f.service, "service", "", "directory for the members of the group, such as frontends")
	flags.Uint16Var(&f.port, "port", 0, "port of the service on the members of the group")
	flags.DurationVar(&f.drainTimeout, "drain-timeout", machines.DrainTimeout, "how long the end of a machine may wait for the load balancers")
	flags.DurationVar(&f.launchTimeout, "launch-timeout", machines.LaunchTimeout, "how long a new machine may take until all load balancers serve it; then its group replaces it")
	flags.StringVar(&f.reports, "report", config.DefaultReport, "directory of the load balancers' reports, as in lbsync.yaml")
	flags.StringSliceVar(&f.endpoints, "endpoints", []string{defaultEndpoint}, "URLs of the nodes, in order of preference")
	registerCredentials(flags, &f.tls, &f.tokenFile)
	f.timeout = attemptTimeout
	return cmd
}

func (f *hooksFlags) validate() error {
	switch isOfAWS := f.command == "" && f.namespace == ""; {
	case isOfAWS && f.queue == "" && f.group == "" && f.balancers == "":
		return errors.New("--queue, --group, --command, --kubernetes or --balancers is required")
	case f.balancers != "" && f.balancers != onEC2 && !pool.IsWord(f.deployment()):
		return fmt.Errorf("invalid --balancers %q: must be ec2 or deployment/NAME", f.balancers)
	case f.balancers != "" && (!isOfAWS || f.queue != "" || f.group != ""):
		return errors.New("--balancers does not go with --queue, --group, --command and --kubernetes")
	case f.namespace != "" && (f.queue != "" || f.command != "" || f.service != "" || f.port != 0):
		return errors.New("--kubernetes does not go with --queue, --command, --service and --port")
	case f.command != "" && strings.Trim(f.service, "/") == "":
		return errors.New("--command needs --service")
	case !isOfAWS && f.group != "" && !pool.IsWord(f.group):
		return errors.New("--group: a name has letters, digits and ._-")
	case isOfAWS && f.group != "" && (f.service == "" || f.port == 0):
		return errors.New("--group needs --service and --port")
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
	if err := app.serveMetrics(ctx, f.metricsListen, requests, &f.faults); err != nil {
		return err
	}
	q := newQueue(app, f.queue, &machines.Machines{Client: c, Reports: f.reports, Log: app.log})
	q.DrainTimeout, q.LaunchTimeout = f.drainTimeout, f.launchTimeout
	if f.namespace != "" {
		return f.syncPods(ctx, app, q.Machines)
	}
	if f.deployment() != "" {
		return f.forgetPods(ctx, app, q.Machines)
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

func (f *hooksFlags) syncPods(ctx context.Context, app *cli, all *machines.Machines) error {
	api, err := kubernetes.InCluster(app.lookup)
	if err != nil {
		return fmt.Errorf("--kubernetes: %w", err)
	}
	(&kubernetes.Sync{API: api, Namespace: f.namespace, Group: f.group, Machines: all, DrainTimeout: f.drainTimeout, Log: app.log, Faults: &f.faults}).Run(ctx)
	return nil
}

func (f *hooksFlags) forgetPods(ctx context.Context, app *cli, all *machines.Machines) error {
	api, err := kubernetes.InCluster(app.lookup)
	if err != nil {
		return fmt.Errorf("--balancers: %w", err)
	}
	namespace, suffix := whereami.PodSuffix(os.DirFS("/"))
	if namespace == "" {
		return errors.New(`--balancers: the pod's service account directory has no file "namespace"; mount it beside the token`)
	}
	forgetEnded(ctx, app, all, &f.faults, kubernetes.Pods{API: api, Namespace: namespace, Deployment: f.deployment(), Suffix: suffix})
	return nil
}

// forgetEnded forgets silent balancers that have ended, until ctx ends.
func forgetEnded(ctx context.Context, app *cli, all *machines.Machines, set *faults.Set, source hooks.EndSource) {
	registry := roster.Registry{Client: all.Client, Root: all.Reports}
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
			cfg.Faults.Note(faults.Source, queueSubject, errors.New("no region and credentials of AWS yet; see the log"))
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
