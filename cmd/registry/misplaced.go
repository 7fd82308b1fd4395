package main

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"rollcall/internal/base/text"
)

// Names and addresses are stored for all readers, or sent to a DNS server. These flags, and the arguments of these commands, have them.
var (
	namingFlags    = []string{"address", "endpoints", "name", "service"}
	namingCommands = []string{"registry drain", "registry join", "registry route set", "registry service set", "registry https add"}
)

// checkNoToken refuses a token in the place of a name or an address, before anything is done with it.
func (app *cli) checkNoToken(cmd *cobra.Command) error {
	for _, name := range namingFlags {
		flag := cmd.Flag(name)
		if flag != nil && listsToken(app.given(flag)) {
			return fmt.Errorf("--%s: the value is a token, and not a name or an address", name)
		}
	}
	args := cmd.Flags().Args()
	i := slices.IndexFunc(args, listsToken)
	if i >= 0 && slices.Contains(namingCommands, cmd.CommandPath()) {
		return fmt.Errorf("the argument %q is a token, and not a name or an address", args[i])
	}
	return nil
}

// listsToken reports whether a value, or an element of a list as a flag prints it, is a token.
func listsToken(value string) bool {
	return slices.ContainsFunc(strings.Split(strings.TrimPrefix(value, "["), ","), text.IsToken)
}
