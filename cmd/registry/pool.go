package main

import (
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"rollcall/internal/explain"
	"rollcall/lbsync/config"
	"rollcall/registry/client"
)

// poolPeriod is how often pool --watch reads the registry.
const poolPeriod = time.Second

func newPoolCommand(app *cli) *cobra.Command {
	var opts keyFlags
	var reports, then string
	var watch bool
	cmd := &cobra.Command{
		Use:   "pool SERVICE",
		Short: "List the hosts of a service and the load balancers that serve them",
		Long: `List the hosts of a service: what their entries ask for, how long these live without a
heartbeat, who has drained them, and which load balancers send them requests. SERVICE is
a directory such as /frontends, or a name of lbsync.yaml. Load balancers are those whose
lbsync reports. "registry lbsync explain" says why one of them has a host or not. With --at
the hosts are listed as they were then, as far as the node remembers.`,
		RunE: func(cmd *cobra.Command, args []string) error {
			at, err := parseTime(then, time.Now())
			if err != nil {
				return &usageError{cmd: cmd, err: fmt.Errorf("--at: %w", err)}
			}
			c, err := opts.client(app)
			if err != nil {
				return err
			}
			table := explain.NewPoolTable(app.stdout)
			for first := true; ; first = false {
				members, err := explain.Pool(cmd.Context(), c, reports, args[0], at)
				if err == nil {
					err = table.Print(members)
					table.PrintHelp(app.stderr, members)
				}
				if !watch || err != nil && (first || !client.IsUnavailable(err)) {
					return err
				}
				select {
				case <-time.After(poolPeriod):
				case <-cmd.Context().Done():
					return cmd.Context().Err()
				}
			}
		},
	}
	flags := cmd.Flags()
	flags.BoolVarP(&watch, "watch", "w", false, "go on, and print each host that changes")
	flags.StringVar(&then, "at", "", "time in UTC: 14:02:10 is the latest one, 2026-01-02T14:02:10Z any")
	cmd.MarkFlagsMutuallyExclusive("watch", "at")
	flags.StringVar(&reports, "report", config.DefaultReport, "directory of the reports, as in lbsync.yaml")
	flags.StringSliceVar(&opts.endpoints, "endpoints", []string{defaultEndpoint}, "URLs of the nodes, in order of preference")
	flags.DurationVar(&opts.timeout, "timeout", attemptTimeout, "time-out of one attempt at one node")
	registerCredentials(flags, &opts.tls, &opts.tokenFile)
	cmd.Args = func(cmd *cobra.Command, args []string) error {
		if len(args) == 0 {
			return &usageError{cmd: cmd, err: errors.New("service required, such as /frontends")}
		}
		return keyArgs(1, 1)(cmd, args)
	}
	cmd.ValidArgsFunction = completeKeys(app, &opts)
	return cmd
}

// parseTime reads a time in the past, or a time of the day: the latest one in UTC. Empty is the zero time.
func parseTime(s string, now time.Time) (time.Time, error) {
	if s == "" {
		return time.Time{}, nil
	}
	if clock, err := time.Parse(time.TimeOnly, s); err == nil {
		at := now.UTC().Truncate(24 * time.Hour).Add(clock.Sub(clock.Truncate(24 * time.Hour)))
		if at.After(now) {
			at = at.Add(-24 * time.Hour)
		}
		return at, nil
	}
	at, err := time.Parse(time.RFC3339, s)
	if err != nil || at.After(now) {
		return time.Time{}, fmt.Errorf("%.50q is no time in the past, such as 14:02:10 or 2026-01-02T14:02:10Z", s)
	}
	return at, nil
}
