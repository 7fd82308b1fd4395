package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"rollcall/internal/explain"
	"rollcall/internal/hostname"
	"rollcall/internal/overview"
	"rollcall/internal/roster"
	"rollcall/internal/text"
	"rollcall/lbsync/config"
	"rollcall/registry/client"
)

func newWhyCommand(app *cli) *cobra.Command {
	var flags keyFlags
	cmd := &cobra.Command{
		Use:        "why HOST",
		SuggestFor: []string{"describe", "inspect", "history", "events", "logs", "explain"},
		Short:      "Show the history of a host",
		Long: `Show when and by whom a host was registered, changed, drained or removed, when its
heartbeats stopped, and when each load balancer started or stopped using it. All nodes are
queried. Their recent history survives a clean restart.`,
		Example: "  registry why fe1",
		RunE: func(cmd *cobra.Command, args []string) error {
			c, err := flags.client(app)
			if err != nil {
				return err
			}
			notes, err := app.history(cmd.Context(), c, hostname.Name(args[0]))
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
			return explain.PrintNotes(app.stdout, notes)
		},
	}
	return newHostCommand(app, cmd, &flags)
}

// history returns that of the host with a name. Unless exactly one host has it, the name is a top-level key or a drained machine.
func (app *cli) history(ctx context.Context, c *client.Client, name hostname.Name) ([]client.Note, error) {
	key, unresolved := overview.Resolve(ctx, roster.Registry{Client: c, Root: config.DefaultReport}, name)
	if unresolved != nil {
		key, _ = name.Key()
	}
	notes, err := c.Why(ctx, key)
	switch {
	case unresolved == nil, errors.Is(unresolved, overview.ErrNoHost):
	case len(notes) == 0:
		return nil, unresolved
	default:
		fmt.Fprintf(app.stderr, "Warning:  showing only %s: %s\n", text.Printable(key), text.Printable(unresolved.Error()))
	}
	return notes, err
}
