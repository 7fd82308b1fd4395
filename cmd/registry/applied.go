package main

import (
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"rollcall/lbsync/applied"
	"rollcall/lbsync/config"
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
		Use:   "applied KEY",
		Short: "Wait until all load balancers serve a host, or have let it go",
		Long: `Wait until each load balancer of the service serves the host with the value that its key
has now, whatever its health. With --gone, wait until none sends it anything and its
sessions have ended, while the entry is gone, asks for drain or down, or was drained. Each
load balancer of a directory above the key must answer; "registry balancers" lists them.

Each load balancer that is done is printed, and each that cannot be seen. The exit code is
5 when the time is over, and the error says which load balancer is missing and why. It is 7
when one is silent or cannot be seen, and may still use the host: do not stop the host then.`,
		RunE: func(cmd *cobra.Command, args []string) error {
			w, err := opts.waiter(app, args[0])
			if err != nil {
				return &usageError{cmd: cmd, err: err}
			}
			return w.Wait(cmd.Context(), opts.limit)
		},
	}
	flags := cmd.Flags()
	flags.BoolVar(&opts.Gone, "gone", false, "wait until the host is gone and its sessions have ended")
	flags.BoolVar(&opts.Healthy, "healthy", false, "wait until the host also passes the load balancers' health checks")
	cmd.MarkFlagsMutuallyExclusive("gone", "healthy")
	flags.IntVar(&opts.Min, "min", 1, "how many load balancers have to report at least")
	flags.BoolVar(&opts.quiet, "quiet", false, "print no progress")
	flags.StringVar(&opts.Reports, "report", config.DefaultReport, "directory of the reports, as in lbsync.yaml")
	flags.StringSliceVar(&opts.endpoints, "endpoints", []string{defaultEndpoint}, "URLs of the nodes, in order of preference")
	flags.DurationVar(&opts.limit, "timeout", appliedTimeout, "how long to wait in all")
	registerCredentials(flags, &opts.tls, &opts.tokenFile)
	opts.timeout = attemptTimeout
	cmd.Args = keyArgs(1, 1)
	cmd.ValidArgsFunction = completeKeys(app, &opts.keyFlags)
	return cmd
}

func (o *appliedOptions) waiter(app *cli, key string) (*applied.Waiter, error) {
	switch {
	case o.limit <= 0:
		return nil, fmt.Errorf("--timeout %v: must be positive", o.limit)
	case o.Min < 1:
		return nil, errors.New("--min must be 1 or more")
	}
	c, err := o.client(app)
	if err != nil {
		return nil, err
	}
	o.Key, o.Progress = key, app.stdout
	if o.quiet {
		o.Progress = io.Discard
	}
	return applied.New(c, o.Options)
}
