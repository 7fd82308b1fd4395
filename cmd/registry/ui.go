package main

import (
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"rollcall/internal/cli/ui"
	"rollcall/registry/client"
)

func newUICommand(app *cli) *cobra.Command {
	var f keyFlags
	var port uint16
	cmd := &cobra.Command{
		Use:   "ui",
		Short: "Serve the status page for a browser on this machine",
		Long: `Serve the live status page on 127.0.0.1 until Ctrl-C, and print its URL. It uses the token in
ROLLCALL_TOKEN or this machine's certificate, and moves to another node when one fails.

The page is read-only and shows no secret keys, whatever the credential may do. Keep the URL
to yourself: its random part keeps other users of this machine out.`,
		Example: `  registry ui
  ssh -t -L 4080:127.0.0.1:4080 vm1 sudo registry ui --local-port 4080`,
		SuggestFor: []string{"page", "dashboard"},
		Args:       keyArgs(0, 0),
		RunE: f.withClient(app, func(ctx context.Context, c *client.Client, _ []string) error {
			server, err := ui.Listen(ctx, c, port)
			if err != nil {
				return err
			}
			fmt.Fprintln(app.stderr, "Open this URL in a browser. It works until Ctrl-C.")
			fmt.Fprintln(app.stdout, server.URL())
			if port == 0 {
				fmt.Fprintf(app.stderr, "If the browser is on another machine, run there: ssh -N -L %[1]s:%[1]s THIS_MACHINE\n", server.Addr())
			}
			return server.Serve(ctx)
		}),
	}
	flags := cmd.Flags()
	flags.Uint16Var(&port, "local-port", 0, "port on 127.0.0.1 (default any free one)") // ROLLCALL_PORT has other meanings.
	registerEndpoints(flags, &f.endpoints)
	flags.DurationVar(&f.timeout, "timeout", 5*time.Second, usageTimeout)
	registerCredentials(flags, &f.tls, &f.tokenFile)
	return cmd
}
