package main

import (
	"io"

	"github.com/spf13/cobra"

	"rollcall/internal/cli/overview"
	"rollcall/internal/fleet/snapshot"
	"rollcall/internal/fleet/status"
)

func newStatusCommand(app *cli) *cobra.Command {
	var flags overviewFlags
	var all bool
	cmd := &cobra.Command{
		Use:     "status",
		Aliases: []string{"health", "info"},
		Short:   "Show the health of the cluster, its problems and how to fix them",
		Long: `Show nodes, load balancers, routes, services and problems on one screen, the worst first.

Exit codes: 0 no problems; 3 degraded; 7 unknown, because a load balancer or node could not
be checked; 8 outage of a service or route; 2 no node is available.`,
		Example: `  registry status
  registry status --json | jq .problems`,
		Args: keyArgs(0, 0),
		RunE: flags.withSource(app, func(cmd *cobra.Command, src snapshot.Source, _ []string) error {
			verdict, err := overview.ReadStatus(cmd.Context(), src)
			if err == nil {
				err = printResult(app.stdout, flags.json, verdict, func(w io.Writer, s *status.Status) error { return overview.PrintStatus(w, s, all) })
			}
			if err != nil {
				return err
			}
			return healthError(verdict.Health)
		}),
	}
	flags.register(cmd.Flags())
	cmd.Flags().BoolVar(&all, "all", false, "show all routes, services and problems")
	return cmd
}

// healthError sets the exit code without a message: the output has the problems.
func healthError(health status.Health) error {
	codes := map[status.Health]programError{status.Degraded: exitDegraded, status.Unknown: exitUnknown, status.Outage: exitOutage}
	if code, fails := codes[health]; fails {
		return code
	}
	return nil
}
