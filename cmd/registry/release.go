package main

import (
	"fmt"

	"github.com/spf13/cobra"

	"rollcall/internal/base/text"
)

func newReleaseCommand(app *cli) *cobra.Command {
	var flags statusFlags
	cmd := &cobra.Command{
		Use:     "release SERVICE",
		Short:   "Remove the held hosts of a service",
		Long:    "Remove the hosts that lbsync holds in the pool although they are no longer registered.",
		Example: "  registry lbsync release web",
		Args:    oneArg("service required"),
		RunE: func(cmd *cobra.Command, args []string) error {
			c, err := flags.client()
			if err != nil {
				return err
			}
			released, err := c.Release(cmd.Context(), args[0])
			if err != nil {
				return err
			}
			_, err = fmt.Fprintf(app.stdout, "%s: %s released\n", args[0], text.Count(released, "host"))
			return err
		},
	}
	flags.register(cmd.Flags())
	return cmd
}
