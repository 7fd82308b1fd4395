package main

import (
	"context"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"rollcall/internal/base/text"
	"rollcall/registry/client"
)

func newLsCommand(app *cli) *cobra.Command {
	var flags keyFlags
	var opts client.GetOptions
	var slash bool
	cmd := &cobra.Command{
		Use:        "ls [KEY]",
		SuggestFor: []string{"list", "keys"},
		Short:      "List a directory",
		Long:       "List a directory, one key per line. Control characters are escaped; --json has the exact keys.",
		Example:    "  registry ls -r /services/web",
		RunE: flags.withClient(app, func(ctx context.Context, c *client.Client, args []string) error {
			resp, err := c.Get(ctx, append(args, "/")[0], opts)
			if err != nil {
				return err
			}
			if len(resp.Omitted) > 0 && opts.Recursive {
				fmt.Fprintln(app.stderr, "Warning: not listed, because access is denied:", text.Printable(strings.Join(resp.Omitted, ", ")))
			}
			err = flags.print(app.stdout, resp, func(w io.Writer, resp *client.Response) error {
				return printListing(w, resp.Node, slash)
			})
			if len(args) == 0 && !flags.json && isTerminal(app.stdout) {
				fmt.Fprintln(app.stderr, `Hint:   ls lists keys. For your site, try "registry status", "registry hosts" or "registry route ls".`)
			}
			return err
		}),
	}
	cmd.Flags().BoolVar(&opts.Sorted, "sort", false, "sort the result")
	cmd.Flags().BoolVarP(&opts.Recursive, "recursive", "r", false, "include subdirectories")
	cmd.Flags().BoolVarP(&slash, "slash", "p", false, "append a slash to directories")
	cmd.Flags().BoolVarP(&opts.Quorum, "quorum", "q", false, "quorum read; only etcd servers use it")
	newKeyCommand(app, cmd, &flags, 1)
	cmd.Args = keyArgs(0, 1)
	return cmd
}

// printListing prints the keys in a directory, or the key of a file.
func printListing(w io.Writer, node *client.Node, slash bool) error {
	if !node.Dir {
		_, err := fmt.Fprintln(w, text.Line(w, node.Key))
		return err
	}
	for _, child := range node.Nodes {
		end := ""
		if slash && child.Dir {
			end = "/"
		}
		if _, err := fmt.Fprintln(w, text.Line(w, child.Key)+end); err != nil {
			return err
		}
		if !child.Dir {
			continue
		}
		if err := printListing(w, child, slash); err != nil {
			return err
		}
	}
	return nil
}
