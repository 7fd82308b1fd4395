package main

import (
	"time"

	"github.com/spf13/cobra"

	"rollcall/registry/client"
)

func newUpdateCommand(app *cli) *cobra.Command {
	var flags keyFlags
	cmd := &cobra.Command{
		Use:     "update KEY [VALUE]",
		Short:   "Set an existing key to VALUE or to standard input",
		Example: "  registry update /services/web/vm4 10.0.0.4:8081",
	}
	var ttl time.Duration
	ttlFlag(cmd.Flags(), &ttl)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		return flags.write(app, cmd, args, client.SetOptions{TTL: ttl, PrevExist: client.PrevPresent})
	}
	return newKeyCommand(app, cmd, &flags, 2)
}
