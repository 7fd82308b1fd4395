package main

import (
	"fmt"

	"github.com/spf13/cobra"

	"rollcall/internal/cli/explain"
)

func newExplainCommand(app *cli) *cobra.Command {
	var flags statusFlags
	cmd := &cobra.Command{
		Use:   "explain HOST",
		Short: "Explain why a host is in or out of a pool",
		Long: `Show for each service the state of the host, why and since when it has that, and what each
load balancer does with it.`,
		Example: "  registry lbsync explain vm4",
		Args:    hostArg,
		RunE: func(cmd *cobra.Command, args []string) error {
			status, err := flags.status(cmd.Context(), cmd)
			if err != nil {
				return err
			}
			found := explain.Host(status, args[0])
			if len(found) == 0 {
				return fmt.Errorf("%s: host not found in any service or load balancer of this lbsync", args[0])
			}
			if flags.isJSON() {
				return printJSON(app.stdout, found)
			}
			return explain.PrintHosts(app.stdout, status.Time, found)
		},
	}
	flags.register(cmd.Flags())
	flags.registerOutput(cmd.Flags())
	return cmd
}
