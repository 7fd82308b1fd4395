package main

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// commandsReference is the document whose part behind a mark is made from the help of all commands.
const (
	commandsReference = "../../docs/reference/commands.md"
	commandsMark      = "<!-- made from the program -->\n"
)

// The document of the commands says what their help says.
func TestCommandsReference(t *testing.T) {
	text, err := os.ReadFile(commandsReference)
	if err != nil {
		t.Fatal(err)
	}
	head, _, found := strings.Cut(string(text), commandsMark)
	if !found {
		t.Fatalf("%s has no mark", commandsReference)
	}
	var reference strings.Builder
	root := newRootCommand(&cli{})
	for _, group := range append(root.Groups(), &cobra.Group{Title: "Other commands:"}) {
		fmt.Fprintf(&reference, "\n## %s\n", strings.TrimSuffix(group.Title, ":"))
		for _, c := range root.Commands() {
			if c.GroupID == group.ID && c.IsAvailableCommand() {
				describeCommand(&reference, head, c)
			}
		}
	}
	checkDocument(t, commandsReference, string(text), head+commandsMark+reference.String())
}

// describeCommand writes the purpose, usage and examples of a command and of those below it. The rest is left to their help.
func describeCommand(out *strings.Builder, head string, c *cobra.Command) {
	fmt.Fprintf(out, "\n### %s\n\n%s.", c.CommandPath(), c.Short)
	if use := strings.TrimSuffix(c.UseLine(), " [flags]"); use != c.CommandPath() {
		fmt.Fprintf(out, " Usage: `%s`", use)
	}
	examples := strings.ReplaceAll("\n"+strings.Trim(c.Example, "\n"), "\n  ", "\n")
	fmt.Fprintf(out, "\n\n```sh%s\n```\n", examples)
	if flags := describeFlags(head, c); flags != "" {
		fmt.Fprintf(out, "\n%s", flags)
	}
	for _, below := range c.Commands() {
		if below.IsAvailableCommand() {
			describeCommand(out, head, below)
		}
	}
}

// describeFlags names the flags of a command that are not in the head of the document.
// Those of register are explained, because they are also the keys of its files.
func describeFlags(head string, c *cobra.Command) string {
	switch c.CommandPath() {
	case "registry serve", "registry config":
		return "Its flags are the [settings of a node](configuration.md#a-node-registry-serve).\n"
	case "registry lbsync":
		return "Its flags are the [settings of lbsync](configuration.md#lbsync-registry-lbsync).\n"
	}
	var names, items []string
	c.LocalFlags().VisitAll(func(f *pflag.Flag) {
		hasOwnMeaning := f.Name == "key" && f.Usage != usageKey || f.Name == "timeout" && f.Usage != usageTimeout
		isShared := strings.Contains(head, "| `--"+f.Name+"` |") && !hasOwnMeaning
		if f.Name != "help" && f.Name != "output" && !f.Hidden && !isShared {
			names = append(names, "`--"+f.Name+"`")
			items = append(items, describeFlag(f))
		}
	})
	switch {
	case names == nil:
		return ""
	case c.Name() == "register":
		return strings.Join(items, "")
	}
	return "Flags: " + strings.Join(names, ", ") + "\n"
}

// describeFlag returns an item of a list. It has the default unless that is off or empty.
func describeFlag(f *pflag.Flag) string {
	meaning, value := meaningOf(f)
	if !slices.Contains([]string{"none", "`false`", "`0`"}, value) {
		meaning += " (default: " + value + ")"
	}
	return fmt.Sprintf("* `--%s`: %s\n", f.Name, strings.ReplaceAll(meaning, "*", `\*`))
}
