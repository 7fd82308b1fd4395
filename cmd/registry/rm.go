package main

import (
	"context"
	"fmt"
	"io"
	"path"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"rollcall/internal/base/sleep"
	"rollcall/internal/base/text"
	"rollcall/internal/fleet/snapshot"
	"rollcall/internal/model/dirs"
	"rollcall/internal/model/drain"
	"rollcall/internal/ops/drains"
	"rollcall/registry/client"
)

func newRmCommand(app *cli) *cobra.Command {
	var flags keyFlags
	var opts client.DeleteOptions
	cmd := &cobra.Command{
		Use:        "rm KEY",
		Aliases:    []string{"del", "delete", "remove"},
		SuggestFor: []string{"deregister", "unregister", "rmdir"},
		Short:      "Remove a key or a directory",
		Long: `Remove a key or a directory.

On a terminal, -r first says what visitors lose with a service's hosts or with the routes,
and waits 5 seconds for Ctrl-C. It asks nothing. With --json or </dev/null it does not wait.`,
		Example: "  registry rm /services/web/vm4",
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := checkCompared(cmd, "with-value", "with-index"); err != nil {
				return err
			}
			c, err := flags.client(app)
			if err != nil {
				return err
			}
			key := path.Clean("/" + args[0])
			src := snapshot.Source{Client: c, Reports: dirs.Reports}
			if opts.Recursive && !flags.json {
				if err := app.warnOfLosses(cmd.Context(), src, key); err != nil {
					return err
				}
			}
			impact, _ := drains.ImpactOf(cmd.Context(), src, key) // An error comes again.
			resp, err := c.Delete(cmd.Context(), args[0], opts)
			if client.IsNotFound(err) && len(impact.Held) > 0 && opts.PrevValue == "" && opts.PrevIndex == 0 {
				fmt.Fprintf(app.stderr, "%s has no entry; releasing %s that load balancers hold\n", key, text.Count(len(impact.Held), "host"))
				return orderOut(cmd.Context(), c, impact.Held)
			}
			if err != nil {
				return err
			}
			for _, prefix := range impact.Emptied {
				fmt.Fprintf(app.stderr, "Warning:  %s\n", text.Printable(drains.Warning(prefix)))
			}
			if err := orderOut(cmd.Context(), c, impact.Kept); err != nil {
				fmt.Fprintf(app.stderr, "Warning:  failed to drain the host, so load balancers still send it requests: %v\n", err)
			}
			return flags.print(app.stdout, resp, printRemoved)
		},
	}
	cmd.Flags().BoolVar(&opts.Dir, "dir", false, "also remove an empty directory")
	cmd.Flags().BoolVarP(&opts.Recursive, "recursive", "r", false, "remove a directory and its contents")
	cmd.Flags().StringVar(&opts.PrevValue, "with-value", "", "remove only if the key has this value")
	cmd.Flags().Uint64Var(&opts.PrevIndex, "with-index", 0, "remove only if the key has this modifiedIndex")
	return newKeyCommand(app, cmd, &flags, 1)
}

// rmPause is the time for Ctrl-C after a warning.
const rmPause = 5 * time.Second

// warnOfLosses says on a terminal what a removal means for visitors. It must not ask, because scripts have terminals too.
// It fails only if it is interrupted.
func (app *cli) warnOfLosses(ctx context.Context, src snapshot.Source, key string) error {
	if !isTerminal(app.stderr) {
		return nil
	}
	losses, _ := drains.Losses(ctx, src, key) // A caller may be allowed to remove more than it can read.
	if len(losses) == 0 {
		return nil
	}
	fmt.Fprintf(app.stderr, "Warning:  %s\n", strings.Join(losses, "\n          "))
	if !isTerminal(app.stdin) {
		return nil
	}
	fmt.Fprintf(app.stderr, "Removing %s in %v. Press Ctrl-C to keep it.\n", key, rmPause)
	sleep.For(ctx, rmPause)
	return ctx.Err()
}

// removedTime is how long the hosts of removed entries are drained, so that all load balancers see that it is an order.
const removedTime = 10 * time.Second

// orderOut has load balancers let go of hosts that they would keep: held ones, and the last ones of a service.
func orderOut(ctx context.Context, c *client.Client, hosts []string) error {
	from := snapshot.Source{Client: c, Reports: dirs.Reports}
	for _, host := range hosts {
		if _, err := drains.Add(ctx, from, host, drain.Mark{By: operator(), Reason: "removed"}, removedTime); err != nil {
			return err
		}
	}
	return nil
}

// printRemoved shows the value that is gone, in etcdctl's words, which has none after a comparison.
func printRemoved(w io.Writer, resp *client.Response) error {
	switch {
	case resp.Node.Dir:
		return nil
	case resp.Action != client.ActionDelete || resp.PrevNode == nil:
		return printValue(w, resp)
	}
	_, err := fmt.Fprintln(w, "PrevNode.Value:", resp.PrevNode.Value)
	return err
}
