package main

import (
	"os"

	"github.com/spf13/cobra"

	"rollcall/internal/base/logqueue"
	"rollcall/internal/base/text"
	"rollcall/internal/cli/demo"
)

func newDemoCommand(app *cli) *cobra.Command {
	d := &demo.Demo{}
	cmd := &cobra.Command{
		Use:        "demo",
		SuggestFor: []string{"dev"},
		Short:      "Run a complete demo on this machine",
		Long: `Run a node, four web hosts, lbsync and, if installed, HAProxy with some visitors, on loopback and in memory.
Ctrl-C stops everything and cleans up.`,
		Example: "  registry demo",
		Args:    keyArgs(0, 0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if !cmd.Flags().Changed("log-level") {
				app.logging.level = "warn" // The demo prints what happens. The log would repeat it.
			}
			log, err := app.logging.logger(app.logStream(cmd), isTerminal(app.stderr))
			if err != nil {
				return err
			}
			out := logqueue.New(app.stdout, app.droppedNotice)
			defer out.Close()
			d.Program, d.Version, d.Out, d.Log = text.ShellWord(os.Args[0]), app.build.Version, out, log
			return d.Run(cmd.Context())
		},
	}
	cmd.Flags().StringVar(&d.Listen, "listen", "127.0.0.1:4001", "HOST:PORT of the registry node")
	cmd.Flags().StringVar(&d.Balance, "balance", "127.0.0.1:8080", "IP:PORT of the load balancer")
	cmd.Flags().StringVar(&d.HAProxy, "haproxy", "haproxy", "HAProxy executable")
	return cmd
}
