package main

import (
	"time"

	"github.com/spf13/cobra"

	"rollcall/registry/client"
)

func newMkCommand(app *cli) *cobra.Command {
	var flags keyFlags
	var inOrder bool
	cmd := &cobra.Command{
		Use:        "mk KEY [VALUE]",
		SuggestFor: []string{"create"},
		Short:      "Create a new key with VALUE or standard input",
		Example:    "  registry mk /config/db db1",
	}
	var ttl time.Duration
	ttlFlag(cmd.Flags(), &ttl)
	cmd.Flags().BoolVar(&inOrder, "in-order", false, "create an in-order key in the directory KEY")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if inOrder {
			return flags.send(app, cmd, args, func(c *client.Client, value string) (*client.Response, error) {
				return c.CreateInOrder(cmd.Context(), args[0], value, client.CreateOptions{TTL: ttl})
			})
		}
		return flags.write(app, cmd, args, client.SetOptions{TTL: ttl, PrevExist: client.PrevAbsent})
	}
	return newKeyCommand(app, cmd, &flags, 2)
}
