package main

import (
	"time"

	"github.com/spf13/cobra"

	"rollcall/registry/client"
)

func newMkdirCommand(app *cli) *cobra.Command {
	var flags keyFlags
	cmd := &cobra.Command{
		Use:     "mkdir KEY",
		Short:   "Create a directory",
		Example: "  registry mkdir /web",
	}
	var ttl time.Duration
	ttlFlag(cmd.Flags(), &ttl)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		c, err := flags.client(app)
		if err != nil {
			return err
		}
		resp, err := c.Create(cmd.Context(), args[0], "", client.CreateOptions{TTL: ttl, Dir: true})
		if err != nil {
			return err
		}
		return flags.print(app.stdout, resp, printNothing)
	}
	return newKeyCommand(app, cmd, &flags, 1)
}
