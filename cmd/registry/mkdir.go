package main

import (
	"context"
	"time"

	"github.com/spf13/cobra"

	"rollcall/registry/client"
)

func newMkdirCommand(app *cli) *cobra.Command {
	var flags keyFlags
	cmd := &cobra.Command{
		Use:     "mkdir KEY",
		Short:   "Create a directory",
		Example: "  registry mkdir /services/web",
	}
	var ttl time.Duration
	ttlFlag(cmd.Flags(), &ttl)
	cmd.RunE = flags.withClient(app, func(ctx context.Context, c *client.Client, args []string) error {
		resp, err := c.Create(ctx, args[0], "", client.CreateOptions{TTL: ttl, Dir: true})
		if err != nil {
			return err
		}
		return flags.print(app.stdout, resp, printNothing)
	})
	return newKeyCommand(app, cmd, &flags, 1)
}
