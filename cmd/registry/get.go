package main

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"rollcall/registry/client"
)

func newGetCommand(app *cli) *cobra.Command {
	var flags keyFlags
	var opts client.GetOptions
	cmd := &cobra.Command{
		Use:        "get KEY",
		SuggestFor: []string{"kv", "cat", "read"},
		Short:      "Print the value of a key",
		Example:    "  registry get /services/web/vm4",
		RunE: flags.withClient(app, func(ctx context.Context, c *client.Client, args []string) error {
			resp, err := c.Get(ctx, args[0], opts)
			if err != nil {
				return err
			}
			return flags.print(app.stdout, resp, printFile)
		}),
	}
	cmd.Flags().BoolVar(&opts.Sorted, "sort", false, "sort the result")
	cmd.Flags().BoolVarP(&opts.Quorum, "quorum", "q", false, "quorum read; only etcd servers use it")
	return newKeyCommand(app, cmd, &flags, 1)
}

var errIsDirectory = errors.New("is a directory")

func printFile(w io.Writer, resp *client.Response) error {
	if resp.Node.Dir {
		return fmt.Errorf("%s: %w", resp.Node.Key, errIsDirectory)
	}
	return printValue(w, resp)
}
