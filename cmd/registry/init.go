package main

import (
	"time"

	"github.com/spf13/cobra"

	"rollcall/lbsync/setup"
	"rollcall/registry/client"
)

func newInitCommand(app *cli) *cobra.Command {
	var o setup.Options
	cmd := &cobra.Command{
		Use:   "init [FILE]",
		Short: "Propose lbsync.yaml for a HAProxy or an nginx that runs already",
		Long: `Read your haproxy.cfg or nginx.conf, and propose an lbsync.yaml and the file that lbsync
is to keep, with a new backend for each of yours. HAProxy or nginx checks everything.
You see it, and it is written only after your yes. Your own file stays as it is: a copy beside it
has the change. You put that in place in one step, and go back in the same way.

FILE is /etc/haproxy/haproxy.cfg, or else /etc/nginx/nginx.conf. It may be a directory
that HAProxy loads. Without a terminal and without --yes, nothing is written.`,
		Example: `  registry lbsync init
  registry lbsync init --endpoints http://10.0.0.1:4001,http://10.0.0.2:4001 /etc/haproxy/haproxy.cfg`,
		Args: keyArgs(0, 1),
		RunE: func(cmd *cobra.Command, args []string) error {
			o.File, o.Out = append(args, "")[0], app.stdout
			if isTerminal(app.stdin) {
				o.In = app.stdin
			}
			var err error
			if o.Registry, err = client.New(o.Endpoints, client.Options{Timeout: time.Second, Rounds: 1}); err != nil {
				return err
			}
			return setup.Run(cmd.Context(), o)
		},
	}
	flags := cmd.Flags()
	flags.StringVar(&o.Config, "config", "/etc/rollcall/lbsync.yaml", "path of the lbsync.yaml to write")
	flags.StringSliceVar(&o.Endpoints, "endpoints", []string{defaultEndpoint}, "URLs of the nodes, in order of preference")
	flags.BoolVar(&o.Yes, "yes", false, "write without a question")
	return cmd
}
