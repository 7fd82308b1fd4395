package main

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"rollcall/internal/base/text"
	"rollcall/internal/cli/hint"
	"rollcall/registry/client"
)

// withHint adds the right command to the error of a guessed one. The exit code stays.
func withHint(cmd *cobra.Command, args []string, err error) error {
	usage, isUsage := errors.AsType[*usageError](err)
	if !isUsage && !isUnknownName(cmd, err) {
		return err
	}
	given := cmd.Flags().Args()
	if dash := cmd.ArgsLenAtDash(); dash >= 0 {
		given = given[:dash]
	}
	found, isKnown := hint.For(slices.Concat(strings.Fields(cmd.CommandPath())[1:], given))
	if !isKnown {
		return err
	}
	if isUsage {
		usage.similar = nil
	}
	advice := found.Note
	if found.Command != "" {
		advice = "registry " + text.Printable(withOwnFlags(cmd.Root(), found.Command, args)) + "\n" + advice
	}
	return fmt.Errorf("%w\nHint:   %s", err, strings.ReplaceAll(strings.TrimSpace(advice), "\n", "\n        "))
}

// isUnknownName reports whether a command has taken a word for a key or a service that it cannot show, as in "ls hosts" and "hosts add".
func isUnknownName(cmd *cobra.Command, err error) bool {
	switch cmd.CommandPath() {
	case "registry get", "registry ls", "registry rm":
		return client.IsNotFound(err) || errors.Is(err, errIsDirectory)
	case "registry hosts":
		return err != nil && exitCode(err) == exitFailure
	}
	return false
}

// withOwnFlags adds those of the user's flags that a command takes. Without --endpoints or --wait, it would do something else.
func withOwnFlags(root *cobra.Command, command string, args []string) string {
	meant, _, _ := root.Find(strings.Fields(command)) // At worst it is the root.
	for i := 0; i < len(args) && args[i] != "--"; i++ {
		name, value, hasValue := strings.Cut(args[i], "=")
		flag := meant.Flags().Lookup(strings.TrimLeft(name, "-"))
		if len(name) == len("-o") {
			flag = meant.Flags().ShorthandLookup(name[1:])
		}
		if flag == nil || !strings.HasPrefix(name, "-") {
			continue
		}
		written := " --" + flag.Name
		command = strings.Replace(command, written+" "+strings.ToUpper(flag.Name), "", 1) // The user's value replaces a placeholder.
		switch {
		case hasValue:
			written += "=" + shownValue(flag.Name, value)
		case flag.NoOptDefVal == "" && i+1 < len(args):
			i++
			written += " " + shownValue(flag.Name, args[i])
		}
		command += written
	}
	return command
}

// shownValue keeps passwords in URLs out of a hint, which may end up in the log of a CI job.
func shownValue(flag, value string) string {
	if strings.Contains(value, "@") {
		return strings.ToUpper(flag)
	}
	return text.ShellWord(value)
}
