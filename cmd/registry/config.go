package main

import (
	"fmt"

	"github.com/spf13/cobra"

	"rollcall/internal/settings"
)

func newConfigCommand(app *cli) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "config",
		Short: "Print the configuration of a node, and where each setting is from",
		Long: `Print the settings that "registry serve" would have with the same flags, environment and
file, and where each is from. The output is a configuration file itself. Secrets are not
shown.`,
		Example: "  registry config --config /etc/rollcall/registry.yaml",
		Args:    keyArgs(0, 0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			return settings.Print(app.stdout, cmd.Flags(), app.origins)
		},
	}
	settings.AddFile(cmd)
	cmd.Flags().AddFlagSet(newServeCommand(app).Flags())
	return cmd
}

// reportCheck prints that a configuration is good, or returns the error with the origin of the wrong setting.
func (app *cli) reportCheck(err error) error {
	if err != nil {
		return app.origins.Locate(err)
	}
	_, err = fmt.Fprintln(app.stdout, "the configuration is good")
	return err
}
