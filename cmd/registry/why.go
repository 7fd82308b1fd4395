package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"rollcall/internal/base/text"
	"rollcall/internal/cli/overview"
	"rollcall/internal/fleet/snapshot"
	"rollcall/internal/ops/routes"
	"rollcall/registry/client"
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
			notes, err := app.history(cmd.Context(), src, snapshot.Name(args[0]))
			if len(notes) == 0 {
				if err == nil {
					err = fmt.Errorf(`no history found for %s; run "registry hosts" for a list`, text.Printable(args[0]))
				}
				return err
			}
			if err != nil {
				fmt.Fprintf(app.stderr, "Warning:  %v\n", err)
			}
			if flags.json {
				return json.NewEncoder(app.stdout).Encode(client.History{Notes: notes})
			}
			return overview.PrintNotes(app.stdout, notes)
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

// history returns that of the host with a name. Unless exactly one host has it, the name is a top-level key or a drained machine.
func (app *cli) history(ctx context.Context, src snapshot.Source, name snapshot.Name) ([]client.Note, error) {
	key, unresolved := src.Resolve(ctx, name)
	if unresolved != nil {
		key, _ = name.Key()
	}
	notes, err := src.Client.Why(ctx, key)
	switch {
	case unresolved == nil, errors.Is(unresolved, snapshot.ErrNoHost):
	case len(notes) == 0:
		return nil, unresolved
	default:
		fmt.Fprintf(app.stderr, "Warning:  showing only %s: %s\n", text.Printable(key), text.Printable(unresolved.Error()))
	}
	return notes, err
}
