package main

import (
	"log/slog"

	"github.com/spf13/cobra"

	"rollcall/internal/base/text"
	"rollcall/internal/cli/settings"
)

func newConfigCommand(app *cli) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "config",
		Short: "Print a node's effective configuration and the source of each setting",
		Long: `Print the settings that "registry serve" would use with the same flags, environment and
file, and the source of each. Without any setting, it reads /etc/rollcall/registry.yaml if
that exists. The output is a valid configuration file. Secrets are not shown.`,
		Example: "  registry config --config /etc/rollcall/registry.yaml",
		Args:    keyArgs(0, 0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if app.target.Unit() != "" {
				if err := app.target.Check(nodeNeeds(cmd.Flags()), app.log, func(*slog.Logger) error { return nil }); err != nil {
					app.log.Warn("the service would fail to start", "unit", app.target.Unit(), "error", err)
				}
			}
			return settings.Print(text.Redactor{Stream: app.stdout}, cmd.Flags(), app.origins)
		},
	}
	settings.AddFile(cmd)
	cmd.Flags().AddFlagSet(newServeCommand(app).Flags())
	return cmd
}
