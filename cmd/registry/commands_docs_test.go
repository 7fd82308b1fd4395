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
	commandsReference = "../../docs/commands.md"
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
	eachCommand(func(words []string, c *cobra.Command) {
		if len(words) > 0 && c.Runnable() && words[0] != "completion" {
			describeCommand(&reference, head, c)
		}
	})
	checkDocument(t, commandsReference, string(text), head+commandsMark+reference.String())
}

// describeCommand writes the help of a command, without the flags that are in the head of the document.
func describeCommand(out *strings.Builder, head string, c *cobra.Command) {
	text := c.Long
	if text == "" {
		text = c.Short + "."
	}
	fmt.Fprintf(out, "\n## %s\n\n", c.CommandPath())
	if use := strings.TrimSuffix(c.UseLine(), " [flags]"); use != c.CommandPath() {
		fmt.Fprintf(out, "    %s\n\n", use)
	}
	fmt.Fprintln(out, strings.NewReplacer("<", "\\<", "*", "\\*").Replace(text))
	if c.Example != "" {
		fmt.Fprintf(out, "\n```sh\n%s\n```\n", strings.ReplaceAll(strings.Trim(c.Example, "\n"), "\n  ", "\n")[len("  "):])
	}
	const node, lbsync = "configuration.md#a-node-registry-serve", "configuration.md#lbsync-registry-lbsync"
	if table := map[string]string{"registry serve": node, "registry config": node, "registry lbsync": lbsync}[c.CommandPath()]; table != "" {
		fmt.Fprintf(out, "\n[Its flags](%s)\n", table)
		return
	}
	rows := ""
	c.LocalFlags().VisitAll(func(f *pflag.Flag) {
		inHead := strings.Contains(head, "| `--"+f.Name+"` |") && (f.Name != "key" || c.Name() != "register") && (f.Name != "timeout" || f.Usage == usageTimeout)
		if f.Name != "help" && f.Name != "output" && !f.Hidden && !inHead {
			rows += describeFlag(f)
		}
	})
	if rows != "" {
		fmt.Fprintf(out, "\n%s", rows)
	}
}

// describeFlag returns an item of a list. It has the default unless that is off or empty.
func describeFlag(f *pflag.Flag) string {
	meaning, value := meaningOf(f)
	if !slices.Contains([]string{"none", "`false`", "`0`"}, value) {
		meaning += " (default: " + value + ")"
	}
	return fmt.Sprintf("* `--%s`: %s\n", f.Name, strings.ReplaceAll(meaning, "*", `\*`))
}
