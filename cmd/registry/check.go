package main

import (
	"fmt"
	"log/slog"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"rollcall/internal/cli/preflight"
	"rollcall/internal/cli/settings"
)

// checkedServices are those whose configuration a command checks or prints, by the command's path.
var checkedServices = map[string]preflight.Service{
	"registry serve": preflight.Node, "registry config": preflight.Node, "registry lbsync": preflight.Lbsync,
}

// serviceLookup returns the variables for a command. One that checks or prints a configuration gets the packaged file if it has no
// settings at all, and the variables of the service that runs its file.
func (app *cli) serviceLookup(cmd *cobra.Command) settings.Lookup {
	service, ok := checkedServices[cmd.CommandPath()]
	if !ok {
		return app.lookup
	}
	if checks, _ := strconv.ParseBool(app.given(cmd.Flag("check-config"))); !checks && cmd.Name() != "config" {
		return app.lookup
	}
	config := cmd.Flag("config")
	path, isPackaged := app.given(config), app.usesPackaged(cmd, service)
	if isPackaged {
		path = service.Config
		_ = config.Value.Set(path) // A string accepts every value.
	}
	app.target = service.Target(cmd.Context(), path)
	if unit := app.target.Unit(); unit != "" {
		fmt.Fprintf(app.stderr, "Using %s, as %s does.\n", path, unit)
	} else if isPackaged {
		fmt.Fprintf(app.stderr, "Using %s.\n", path)
	}
	return app.target.Lookup(app.lookup)
}

// given returns the value that the command line or the environment gives a flag, or "".
func (app *cli) given(f *pflag.Flag) string {
	if f.Changed {
		return f.Value.String()
	}
	value, _ := app.lookup(settings.EnvName(f.Name))
	return value
}

// usesPackaged reports whether the service's file exists and nothing else describes a configuration. An empty --config turns it off.
func (app *cli) usesPackaged(cmd *cobra.Command, service preflight.Service) bool {
	_, hasVariable := app.lookup(settings.EnvName("config"))
	if _, err := os.Stat(service.Config); err != nil || hasVariable || cmd.Flags().Changed("config") {
		return false
	}
	var setting string
	cmd.LocalFlags().VisitAll(func(f *pflag.Flag) {
		if app.given(f) != "" && !slices.Contains([]string{"check-config", "json", "output"}, f.Name) {
			setting = f.Name
		}
	})
	if setting == "" || cmd.Name() == "lbsync" { // lbsync cannot run without a file.
		return true
	}
	fmt.Fprintf(app.stderr, "Not using %s, because --%s or its variable is set. Add --config to include the file.\n", service.Config, setting)
	return false
}

// nodeNeeds returns what the flags of a node need from the machine. Every other absolute path is a file to read.
func nodeNeeds(flags *pflag.FlagSet) (n preflight.Needs) {
	flags.VisitAll(func(f *pflag.Flag) {
		s := preflight.Setting{Flag: "--" + f.Name, Value: f.Value.String()}
		switch {
		case s.Value == "":
		case f.Name == "data-dir":
			n.Dirs = append(n.Dirs, s)
		case f.Name == "audit-log":
			n.Logs = append(n.Logs, s)
		case strings.HasSuffix(f.Name, "listen"):
			n.Listens = append(n.Listens, s)
		case strings.HasPrefix(s.Value, "/"):
			n.Reads = append(n.Reads, s)
		}
	})
	return n
}

// reportCheck runs a check as the service would, and prints that the configuration is good. An error has the origin of the wrong setting.
func (app *cli) reportCheck(needs preflight.Needs, check func(*slog.Logger) error) error {
	err := app.origins.Locate(app.target.Check(needs, app.log, check))
	if err == nil {
		_, err = fmt.Fprintln(app.stdout, "the configuration is valid")
	}
	return err
}
