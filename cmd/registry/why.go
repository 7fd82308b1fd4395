package main

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"rollcall/internal/base/text"
	"rollcall/internal/cli/overview"
	"rollcall/internal/fleet/snapshot"
	"rollcall/internal/ops/routes"
)

func newWhyCommand(app *cli) *cobra.Command {
	var flags overviewFlags
	cmd := &cobra.Command{
		Use:        "why {HOST | URL}",
		SuggestFor: []string{"describe", "inspect", "history", "events", "logs", "explain"},
		Short:      "Show the history of a host, or where a request goes",
		Long: `Show when and by whom a host was registered, changed, drained or removed, when its
heartbeats stopped, and when each load balancer started or stopped using it. All nodes are
queried. Their recent history survives a clean restart.

With an http:// or https:// URL, show which route matches on each load balancer, and which
services and hosts get the request, or why it gets 503. No request is sent.`,
		Example: `  registry why vm4
  registry why https://shop.example.com/api/x`,
		RunE: flags.withSource(app, func(cmd *cobra.Command, src snapshot.Source, args []string) error {
			if routes.IsURL(args[0]) {
				return app.explainRequest(cmd, src, args[0], flags.json)
			}
			return app.explainHost(cmd.Context(), src, snapshot.Name(args[0]), flags.json)
		}),
	}
	registerReports(cmd.Flags(), &flags.reports)
	return newHostCommand(app, cmd, &flags.keyFlags)
}

func (app *cli) explainRequest(cmd *cobra.Command, src snapshot.Source, url string, asJSON bool) error {
	request, err := routes.ParseRequest(url)
	if err != nil {
		return &usageError{cmd: cmd, err: err}
	}
	explanation, err := routes.Explain(cmd.Context(), src, request)
	if err != nil {
		return err
	}
	return printResult(app.stdout, asJSON, explanation, printLine)
}

func (app *cli) explainHost(ctx context.Context, src snapshot.Source, name snapshot.Name, asJSON bool) error {
	history, err := src.History(ctx, name)
	if history.IsEmpty() {
		if err == nil {
			const advice = `"registry hosts" lists the hosts of each service, and "registry why https://DOMAIN/" explains a domain`
			err = fmt.Errorf("no history found for %s; %s", text.Printable(string(name)), advice)
		}
		return err
	}
	if err != nil {
		fmt.Fprintf(app.stderr, "Warning:  %v\n", err)
	}
	return printResult(app.stdout, asJSON, history, overview.PrintHistory)
}
