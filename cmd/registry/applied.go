package main

import (
	"errors"
	"fmt"
	"io"
	"path"
	"time"

	"github.com/spf13/cobra"

	"rollcall/internal/cli/overview"
	"rollcall/internal/fleet/hostname"
	"rollcall/internal/fleet/roster"
	"rollcall/lbsync/applied"
)

const (
	// appliedTimeout is longer than a registration, a reload and a slow health check take together.
	appliedTimeout = time.Minute
	// attemptTimeout bounds one attempt at one node, for which the other commands have --timeout.
	attemptTimeout = 5 * time.Second
)

// appliedOptions are the flags of `registry applied`.
type appliedOptions struct {
	keyFlags
	applied.Options
	limit time.Duration
	quiet bool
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
		Example: `  registry applied /services/web/fe1 --healthy
  registry applied fe1 --gone --timeout 5m`,
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := opts.validate(); err != nil {
				return &usageError{cmd: cmd, err: err}
			}
			return opts.run(cmd, app, hostname.Name(args[0]))
		},
	}
	flags := cmd.Flags()
	flags.BoolVar(&opts.Gone, "gone", false, "wait until the host is safe to stop")
	flags.BoolVar(&opts.Healthy, "healthy", false, "also wait for the load balancers' health checks to pass")
	cmd.MarkFlagsMutuallyExclusive("gone", "healthy")
	flags.IntVar(&opts.Min, "min", 1, "minimum number of load balancers that must report")
	flags.BoolVar(&opts.quiet, "quiet", false, "do not print progress")
	registerReports(flags, &opts.Reports)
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
	case o.Min < 1:
		return errors.New("--min must be 1 or more")
	}
	return nil
}

func (o *appliedOptions) run(cmd *cobra.Command, app *cli, name hostname.Name) error {
	c, err := o.client(app)
	if err != nil {
		return &usageError{cmd: cmd, err: err}
	}
	registry := roster.Registry{Client: c, Root: path.Clean("/" + o.Reports)}
	if o.Key, err = overview.Resolve(cmd.Context(), registry, name); err != nil {
		return err
	}
	if o.Progress = app.stdout; o.quiet {
		o.Progress = io.Discard
	}
	w, err := applied.New(c, o.Options)
	if err != nil {
		return &usageError{cmd: cmd, err: err}
	}
	if err := w.Wait(cmd.Context(), o.limit); err != nil || !o.Gone {
		return err
	}
	return overview.ConfirmGone(cmd.Context(), registry, name, o.Key)
}
