package main

import (
	"github.com/spf13/cobra"

	"rollcall/internal/cli/overview"
	"rollcall/internal/fleet/snapshot"
)

func newHostsCommand(app *cli) *cobra.Command {
	var flags overviewFlags
	cmd := &cobra.Command{
		Use:        "hosts [SERVICE]",
		Aliases:    []string{"host", "instances", "ps"},
		SuggestFor: []string{"list", "endpoints", "servers", "targets", "pods"},
		Short:      "List hosts with their state and load balancers",
		Long:       "List the hosts of one or all services, including those whose heartbeats have stopped.",
		Example:    "  registry hosts web",
		Args:       keyArgs(0, 1),
		RunE: flags.withSource(app, func(cmd *cobra.Command, src snapshot.Source, args []string) error {
			snap, err := app.readServices(cmd.Context(), src)
			if err != nil {
				return err
			}
			hosts, err := overview.Hosts(snap, append(args, "")[0])
			if err != nil && isListWord(args) { // No service has this name.
				hosts, err = overview.Hosts(snap, "")
			}
			if err != nil {
				return err
			}
			return printResult(app.stdout, flags.json, hosts, overview.PrintHosts)
		}),
	}
	flags.register(cmd.Flags())
	cmd.ValidArgsFunction = completeKeys(app, &flags.keyFlags)
	return cmd
}
