package main

import (
	"context"
	"encoding/json"
	"fmt"
	"io"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"rollcall/internal/cli/explain"
	"rollcall/lbsync"
	"rollcall/registry/client"
)

func newLbsyncStatusCommand(app *cli) *cobra.Command {
	var flags statusFlags
	cmd := &cobra.Command{
		Use:     "status",
		Short:   "Show the services and load balancers of a running lbsync",
		Example: "  registry lbsync status",
		Args:    keyArgs(0, 0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			status, err := flags.status(cmd.Context(), cmd)
			if err != nil {
				return err
			}
			return printResult(app.stdout, flags.isJSON(), status, explain.PrintStatus)
		},
	}
	flags.register(cmd.Flags())
	flags.registerOutput(cmd.Flags())
	return cmd
}

func printJSON(w io.Writer, v any) error {
	text, err := json.Marshal(v)
	if err != nil {
		return fmt.Errorf("failed to encode JSON: %w", err)
	}
	_, err = fmt.Fprintf(w, "%s\n", text)
	return err
}

// defaultStatusURL is where the example of lbsync.yaml has lbsync listen.
const defaultStatusURL = "http://127.0.0.1:4002"

// The forms of output.
const (
	outputText = "text"
	outputJSON = "json"
)

// statusFlags are the flags of the commands that ask an lbsync process.
type statusFlags struct {
	url    string
	output string
	json   bool
	tls    client.TLSFiles
}

func (f *statusFlags) register(flags *pflag.FlagSet) {
	flags.StringVar(&f.url, "status", defaultStatusURL, "URL of lbsync: listen in lbsync.yaml, https:// with listen_tls")
	flags.StringVar(&f.tls.CACert, "cacert", "", usageCACert)
	flags.StringVar(&f.tls.Cert, "cert", "", usageCert)
	flags.StringVar(&f.tls.Key, "key", "", usageKey)
}

func (f *statusFlags) registerOutput(flags *pflag.FlagSet) {
	flags.BoolVar(&f.json, "json", false, usageJSON)
	flags.StringVarP(&f.output, "output", "o", outputText, "text, or json as with --json")
}

// isJSON reports whether either spelling asks for JSON.
func (f *statusFlags) isJSON() bool { return f.json || f.output == outputJSON }

// status asks lbsync for its status.
func (f *statusFlags) status(ctx context.Context, cmd *cobra.Command) (lbsync.Status, error) {
	var status lbsync.Status
	if f.output != outputText && f.output != outputJSON {
		return status, &usageError{cmd: cmd, err: fmt.Errorf("--output %q: must be text or json", f.output)}
	}
	c, err := f.client()
	if err != nil {
		return status, err
	}
	return c.Status(ctx)
}

func (f *statusFlags) client() (*explain.Client, error) {
	conf, err := f.tls.Config()
	if err != nil {
		return nil, err
	}
	c, err := explain.NewClient(f.url, conf)
	if err != nil {
		return nil, fmt.Errorf("--status: %w", err)
	}
	return c, nil
}
