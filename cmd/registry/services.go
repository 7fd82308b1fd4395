package main

import (
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"rollcall/internal/base/text"
	"rollcall/internal/cli/overview"
	"rollcall/internal/fleet/roster"
)

func newServicesCommand(app *cli) *cobra.Command {
	var flags overviewFlags
	cmd := &cobra.Command{
		Use:        "services",
		Aliases:    []string{"service", "svc"},
		SuggestFor: []string{"list", "catalog", "backends", "upstreams", "pools"},
		Short:      "List services with their health and host counts",
		Long: `List services with their health, traffic and host counts. A service is a directory that a
load balancer follows, or that contains IP addresses.`,
		Example: "  registry services",
		Args:    listArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			snapshot, err := flags.read(cmd.Context(), app)
			if err != nil {
				return err
			}
			if flags.json {
				return printJSON(app.stdout, snapshot.Services())
			}
			return overview.PrintServices(app.stdout, snapshot.Services())
		},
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

func (f *overviewFlags) registry(app *cli) (roster.Registry, error) {
	c, err := f.client(app)
	return roster.Registry{Client: c, Root: "/" + strings.Trim(f.reports, "/")}, err
}

// read returns all services, and warns of what could not be read.
func (f *overviewFlags) read(ctx context.Context, app *cli) (*overview.Snapshot, error) {
	registry, err := f.registry(app)
	if err != nil {
		return nil, err
	}
	snapshot, err := overview.Read(ctx, registry)
	if err != nil {
		return nil, err
	}
	for _, warning := range snapshot.Warnings() {
		fmt.Fprintf(app.stderr, "Warning:  %s\n", text.Printable(warning))
	}
	return snapshot, nil
}
