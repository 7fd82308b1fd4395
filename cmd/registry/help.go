package main

import (
	"fmt"
	"io"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// firstCommands lists what a site needs, in the order of use. They fill one screen of help, so a new command must replace another.
var firstCommands = []struct {
	title string
	names []string
}{
	{"Set up a site:", []string{"init", "join", "https", "route", "service"}},
	{"Look at it:", []string{"status", "hosts", "why"}},
	{"Deploy and maintain it:", []string{"drain", "undrain", "token", "backup"}},
}

const (
	helpHead = `Rollcall keeps HAProxy and nginx up to date with the hosts of your services.

Usage: registry COMMAND [flags]

`
	helpFoot = `
Run "registry help all" for all commands, or "registry COMMAND --help" for one.
"registry demo" runs a whole site on this machine.
The manual is in /usr/share/doc/rollcall/docs/.
`
)

// shortenHelp gives the root a help of one screen, and moves its full help to "registry help all".
func shortenHelp(root *cobra.Command) {
	cobraHelp := root.HelpFunc()
	fullHelp := func(cmd *cobra.Command, args []string) {
		cmd.Flags().VisitAll(hideBoolValues)
		cobraHelp(cmd, args)
	}
	root.SetHelpFunc(func(cmd *cobra.Command, args []string) {
		if cmd == root {
			printFirstCommands(cmd.OutOrStdout(), root)
			return
		}
		fullHelp(cmd, args)
	})
	all := &cobra.Command{Use: "all", Hidden: true}
	all.SetHelpFunc(func(_ *cobra.Command, args []string) {
		root.InitDefaultHelpFlag()
		fullHelp(root, args)
	})
	root.AddCommand(all)
}

// hideBoolValues has the help print "--json" in place of "--json[=true|false]". pflag adds that to a value with the method IsBoolFlag.
func hideBoolValues(flag *pflag.Flag) {
	if flag.Value.Type() == "bool" {
		flag.Value = struct{ pflag.Value }{flag.Value}
	}
}

func printFirstCommands(w io.Writer, root *cobra.Command) {
	fmt.Fprint(w, helpHead)
	for _, group := range firstCommands {
		fmt.Fprintln(w, group.title)
		for _, name := range group.names {
			cmd, _, _ := root.Find([]string{name}) // At worst it is the root.
			fmt.Fprintf(w, "  %-9s %s\n", name, cmd.Short)
		}
	}
	fmt.Fprint(w, helpFoot)
}
