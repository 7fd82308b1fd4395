package main

import (
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"rollcall/internal/cli/settings"
)

// valuesOf are values that flags of a type accept.
var valuesOf = map[string]string{
	"bool": "true", "string": "x", "stringSlice": "x,y", "stringArray": "x",
	"duration": "7s", "uint16": "7", "uint64": "7", "int64": "7", "int": "7", "float64": "7.5",
}

// TestEveryFlagFromTheEnvironment goes through all flags of all subcommands, also of those to come.
func TestEveryFlagFromTheEnvironment(t *testing.T) {
	t.Parallel()
	for _, name := range subcommands() {
		eachFlag(name, func(cmd *cobra.Command, f *pflag.Flag) {
			value, known := valuesOf[f.Value.Type()]
			if !known {
				t.Fatalf("%s --%s: add a value for the type %s to this test", name, f.Name, f.Value.Type())
			}
			lookup := func(n string) (string, bool) { return value, n == settings.EnvName(f.Name) }
			if err := settings.FromEnvironment(cmd, lookup); err != nil || !f.Changed {
				t.Errorf("%s: %s does not set --%s: %v", name, settings.EnvName(f.Name), f.Name, err)
			}
			if err := settings.FromEnvironment(cmd, func(n string) (string, bool) { return "!", n == settings.EnvName(f.Name) }); err != nil {
				t.Errorf("%s --%s: a flag that is set is read again: %v", name, f.Name, err)
			}
		})
	}
}

func TestEnvName(t *testing.T) {
	t.Parallel()
	if got := settings.EnvName("gossip-key-file"); got != "ROLLCALL_GOSSIP_KEY_FILE" {
		t.Errorf("envName = %q", got)
	}
}

// subcommands are the names of our own: cobra's help and completion have no settings.
func subcommands() []string {
	var names []string
	for _, c := range newRootCommand(&cli{}).Commands() {
		names = append(names, c.Name())
	}
	return names
}

// eachFlag visits the flags of a subcommand, each in a fresh tree of commands: a flag that is set may override another's variable.
func eachFlag(name string, visit func(*cobra.Command, *pflag.Flag)) {
	freshCommand(name).Flags().VisitAll(func(f *pflag.Flag) {
		cmd := freshCommand(name)
		visit(cmd, cmd.Flag(f.Name))
		if cmd.Flags().NFlag() > 1 {
			panic("another flag was set with --" + f.Name)
		}
	})
}

func freshCommand(name string) *cobra.Command {
	cmd, _, err := newRootCommand(&cli{}).Find([]string{name})
	if err != nil || !strings.HasPrefix(cmd.Use, name) {
		panic("no subcommand " + name)
	}
	cmd.InheritedFlags() // Adds the root's flags to the command's own, as parsing does.
	return cmd
}
