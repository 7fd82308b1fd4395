package settings

import (
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// nearest returns the name of the flag that a word is probably a misspelling of; empty for none.
func nearest(flags *pflag.FlagSet, word string) string {
	var names []string
	flags.VisitAll(func(f *pflag.Flag) { names = append(names, f.Name) })
	return Nearest(names, strings.ToLower(strings.ReplaceAll(word, "_", "-")))
}

// Nearest returns the name that a word is probably a misspelling of; empty for none.
func Nearest(known []string, word string) string {
	var names cobra.Command // It knows which words are near.
	for _, name := range known {
		names.AddCommand(&cobra.Command{Use: name, Run: func(*cobra.Command, []string) {}})
	}
	for edits := 1; edits <= min(2, len(word)/3); edits++ {
		names.SuggestionsMinimumDistance = edits
		for _, name := range names.SuggestionsFor(word) {
			if len(name) <= len(word)+edits { // Others only begin with the word.
				return name
			}
		}
	}
	return ""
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
