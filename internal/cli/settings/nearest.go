package settings

import (
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"rollcall/internal/base/spelling"
)

// nearest returns the name of the flag that a word is probably a misspelling of; empty for none.
func nearest(flags *pflag.FlagSet, word string) string {
	var names []string
	flags.VisitAll(func(f *pflag.Flag) { names = append(names, f.Name) })
	return spelling.Nearest(names, strings.ToLower(strings.ReplaceAll(word, "_", "-")))
}

// Misspelt returns the variables of an environment that no command knows, and that are near to one of this command, each with that one.
func Misspelt(cmd *cobra.Command, environ []string) map[string]string {
	found := map[string]string{}
	for _, variable := range environ {
		name, _, _ := strings.Cut(variable, "=")
		if word, ours := strings.CutPrefix(name, EnvName("")); ours && !knows(cmd.Root(), name) {
			if flag := nearest(cmd.Flags(), word); flag != "" {
				found[name] = EnvName(flag)
			}
		}
	}
	return found
}

// knows tells whether a command, or one below it, reads a variable.
func knows(cmd *cobra.Command, variable string) (known bool) {
	cmd.Flags().VisitAll(func(f *pflag.Flag) { known = known || EnvName(f.Name) == variable })
	return known || slices.ContainsFunc(cmd.Commands(), func(c *cobra.Command) bool { return knows(c, variable) })
}
