package main

import (
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"rollcall/internal/cli/settings"
	"rollcall/internal/register/agent"
)

// clientDefaults applies the client settings to each service separately, because a file of --dir can name another cluster.
// A nil value applies nothing.
type clientDefaults struct {
	// given are the settings of the command line and the environment alone.
	given agent.Settings
	app   *cli
}

// useClientSettings completes the service of the command line and those of containers, if there are any.
func (f *registerFlags) useClientSettings(app *cli, cmd *cobra.Command) error {
	f.defaults = &clientDefaults{given: f.Settings, app: app}
	if f.Key == "" && !f.docker {
		return nil
	}
	return f.defaults.apply(cmd.Flags())
}

// givenSettings are those that the files of --dir start from.
func (f *registerFlags) givenSettings() agent.Settings {
	if f.defaults == nil {
		return f.Settings
	}
	return f.defaults.given
}

// apply does not probe: an agent's credentials must not depend on which nodes are up when it starts.
func (d *clientDefaults) apply(flags *pflag.FlagSet) error {
	if d == nil {
		return nil
	}
	_, err := settings.Client{Flags: flags, Inherited: d.app.origins, Lookup: d.app.lookup}.Apply()
	return err
}
