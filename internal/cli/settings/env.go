package settings

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"rollcall/internal/base/spelling"
)

// EnvName is the variable that stands in for a flag: data-dir becomes ROLLCALL_DATA_DIR.
func EnvName(flag string) string {
	return "ROLLCALL_" + strings.ToUpper(strings.ReplaceAll(flag, "-", "_"))
}

// A VariableError says that a variable has a value that its flag does not take.
type VariableError struct{ err error }

func (e *VariableError) Error() string { return e.err.Error() }

func (e *VariableError) Unwrap() error { return e.err }

const commandLineOnly = "command-line-only"

// CommandLineOnly keeps the environment from setting the flags that are defined so far. It is for flags whose values a command stores.
func CommandLineOnly(flags *pflag.FlagSet) {
	flags.VisitAll(func(f *pflag.Flag) { _ = flags.SetAnnotation(f.Name, commandLineOnly, []string{"true"}) })
}

func hasVariable(f *pflag.Flag) bool { return f.Annotations[commandLineOnly] == nil }

const overriddenBy = "overridden-by"

// Override keeps the environment from setting some flags if the command line has an order that contradicts them. The order is
// "NAME=VALUE", or "NAME" for any value but the default. Flags that do not exist are left out.
func Override(flags *pflag.FlagSet, order string, contrary ...string) {
	for _, name := range contrary {
		if f := flags.Lookup(name); f != nil {
			_ = flags.SetAnnotation(name, overriddenBy, append(f.Annotations[overriddenBy], order)) // The flag exists.
		}
	}
}

// ordersOf returns the flags that are set, in both forms of [Override].
func ordersOf(flags *pflag.FlagSet) map[string]bool {
	orders := map[string]bool{}
	flags.Visit(func(f *pflag.Flag) {
		orders[f.Name+"="+f.Value.String()] = true
		orders[f.Name] = f.Value.String() != f.DefValue
	})
	return orders
}

// FromEnvironment sets the flags that the command line neither has nor overrides. An empty variable counts as none.
// Variables that name no flag are left alone: Kubernetes sets a dozen of its own, like ROLLCALL_PORT, for a service called rollcall.
func FromEnvironment(cmd *cobra.Command, lookup func(string) (string, bool)) error {
	var err error
	orders := ordersOf(cmd.Flags())
	cmd.Flags().VisitAll(func(f *pflag.Flag) {
		value, ok := lookup(EnvName(f.Name))
		if err != nil || f.Changed || !ok || value == "" || f.Name == "help" || !hasVariable(f) {
			return
		}
		if slices.ContainsFunc(f.Annotations[overriddenBy], func(order string) bool { return orders[order] }) {
			return
		}
		if e := cmd.Flags().Set(f.Name, value); e != nil {
			err = &VariableError{fmt.Errorf("%s=%q: %w", EnvName(f.Name), value, e)}
		}
	})
	return err
}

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
			if flag := nearest(cmd.Flags(), word); flag != "" && hasVariable(cmd.Flag(flag)) {
				found[name] = EnvName(flag)
			}
		}
	}
	return found
}

// knows reports whether a command, or one below it, reads a variable.
func knows(cmd *cobra.Command, variable string) (known bool) {
	cmd.Flags().VisitAll(func(f *pflag.Flag) { known = known || hasVariable(f) && EnvName(f.Name) == variable })
	return known || slices.ContainsFunc(cmd.Commands(), func(c *cobra.Command) bool { return knows(c, variable) })
}
