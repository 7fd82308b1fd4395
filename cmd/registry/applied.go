package main

import (
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"rollcall/internal/fleet/snapshot"
	"rollcall/internal/fleet/wait"
	"rollcall/internal/model/hoststate"
)

const (
	// appliedTimeout is longer than a registration, a reload and a slow health check take together.
	appliedTimeout = time.Minute
	// attemptTimeout bounds one attempt at one node, for which the other commands have --timeout.
	attemptTimeout = 5 * time.Second
)

// appliedOptions are the flags of `registry applied`.
type appliedOptions struct {
	overviewFlags
	min                  int
	limit                time.Duration
	gone, healthy, quiet bool
}

func newAppliedCommand(app *cli) *cobra.Command {
	var opts appliedOptions
	cmd := &cobra.Command{
		Use:        "applied HOST",
		SuggestFor: []string{"wait", "rollout"},
		Short:      "Wait until all load balancers serve a host, or have removed it",
		Long: `Wait until every load balancer of the service serves the host with its current value,
healthy or not. With --gone, wait until it is deregistered, down or drained, gets no
requests and has no open sessions. Use the key for a host that is not registered yet.

Exit code 5 is a timeout; the error names the load balancers and the reasons. Exit code 7
means that a load balancer may still use the host: do not stop it.`,
		Example: `  registry applied /services/web/vm4 --healthy
  registry applied vm4 --gone --timeout 5m`,
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := opts.validate(); err != nil {
				return &usageError{cmd: cmd, err: err}
			}
			return opts.run(cmd, app, snapshot.Name(args[0]))
		},
	}
	flags := cmd.Flags()
	flags.BoolVar(&opts.gone, "gone", false, "wait until the host is safe to stop")
	flags.BoolVar(&opts.healthy, "healthy", false, "also wait until it passes a new health check of its agent, and those of the load balancers")
	cmd.MarkFlagsMutuallyExclusive("gone", "healthy")
	flags.IntVar(&opts.min, "min", 1, "minimum number of load balancers that must report")
	flags.BoolVar(&opts.quiet, "quiet", false, "do not print progress")
	registerReports(flags, &opts.reports)
	registerEndpoints(flags, &opts.endpoints)
	flags.DurationVar(&opts.limit, "timeout", appliedTimeout, "maximum time to wait")
	registerCredentials(flags, &opts.tls, &opts.tokenFile)
	opts.timeout = attemptTimeout
	cmd.Args = hostArg
	cmd.ValidArgsFunction = completeKeys(app, &opts.keyFlags)
	return cmd
}

func (o *appliedOptions) validate() error {
	switch {
	case o.limit <= 0:
		return fmt.Errorf("--timeout %v: must be positive", o.limit)
	case o.min < 1:
		return errors.New("--min must be 1 or more")
	}
	return nil
}

func (o *appliedOptions) run(cmd *cobra.Command, app *cli, name snapshot.Name) error {
	src, err := o.source(app)
	if err != nil {
		return &usageError{cmd: cmd, err: err}
	}
	key, err := src.Resolve(cmd.Context(), name)
	if err != nil {
		return err
	}
	w, err := wait.ForHost(src, o.options(key, app))
	if err != nil {
		return &usageError{cmd: cmd, err: err}
	}
	if err := w.Wait(cmd.Context(), o.limit); err != nil || !o.gone {
		return err
	}
	return wait.ConfirmGone(cmd.Context(), src, name, key)
}

func (o *appliedOptions) options(key string, app *cli) wait.Options {
	options := wait.Options{Key: key, Min: o.min}
	switch {
	case o.gone:
		options.Goal = hoststate.Gone
	case o.healthy:
		options.Goal = hoststate.Healthy
	}
	if !o.quiet {
		options.Progress = app.stdout
	}
	return options
}
