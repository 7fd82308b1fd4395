package main

import (
	"context"
	"fmt"
	"path"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"rollcall/internal/base/text"
	"rollcall/internal/cli/overview"
	"rollcall/internal/fleet/snapshot"
)

func newServicesCommand(app *cli) *cobra.Command {
	var flags overviewFlags
	cmd := &cobra.Command{
		Use:        "services",
		SuggestFor: []string{"list", "catalog", "backends", "upstreams", "pools"},
		Short:      "List services with their health and host counts",
		Long: `List services with their health, traffic and host counts. A service is a directory that a
load balancer follows, or that contains IP addresses. Outside /services, addresses without a TTL
count only if they outnumber its other values ten to one. For a service's settings, see
"registry service".`,
		Example: "  registry services",
		Args:    listArgs,
		RunE: flags.withSource(app, func(cmd *cobra.Command, src snapshot.Source, _ []string) error {
			snap, err := app.readServices(cmd.Context(), src)
			if err != nil {
				return err
			}
			services, err := overview.JudgeServices(cmd.Context(), src, snap)
			if err != nil {
				return err
			}
			return printResult(app.stdout, flags.json, services, overview.PrintServices)
		}),
	}
	flags.register(cmd.Flags())
	return cmd
}

// overviewFlags are the flags of the commands that read services and the reports of their load balancers.
type overviewFlags struct {
	keyFlags
	reports string
}

func (f *overviewFlags) register(flags *pflag.FlagSet) {
	f.keyFlags.register(flags)
	registerReports(flags, &f.reports)
}

func (f *overviewFlags) source(app *cli) (snapshot.Source, error) {
	c, err := f.client(app)
	return snapshot.Source{Client: c, Reports: path.Clean("/" + f.reports), FullNames: f.json}, err
}

// withSource returns the action of a command that reads the cluster.
func (f *overviewFlags) withSource(app *cli, run func(*cobra.Command, snapshot.Source, []string) error) func(*cobra.Command, []string) error {
	return func(cmd *cobra.Command, args []string) error {
		src, err := f.source(app)
		if err != nil {
			return err
		}
		return run(cmd, src, args)
	}
}

// readServices returns all services, and warns of what could not be read.
func (app *cli) readServices(ctx context.Context, src snapshot.Source) (*snapshot.Snapshot, error) {
	snap, err := src.Read(ctx)
	if err != nil {
		return nil, err
	}
	for _, warning := range overview.Warnings(snap) {
		fmt.Fprintf(app.stderr, "Warning:  %s\n", text.Printable(warning))
	}
	return snap, nil
}
