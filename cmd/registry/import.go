package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"rollcall/internal/base/text"
	"rollcall/internal/cli/settings"
	"rollcall/registry/client"
	"rollcall/registry/importer"
)

func newImportCommand(app *cli) *cobra.Command {
	var flags importFlags
	cmd := &cobra.Command{
		Use:        "import --from URL[,URL]",
		SuggestFor: []string{"migrate"},
		Short:      "Copy keys from an etcd v2 server into the registry",
		Long: `Copy directories, values and remaining TTLs, but not indexes, from an etcd v2 API. It is safe
to repeat: nothing is removed, and existing keys that differ are only listed. Import each
hidden directory (a name that begins with "_") separately with --prefix.

In the totals, "open" keys may not have been written. Exit code 4 means that keys were refused.`,
		Example: "  registry import --from http://10.0.9.1:2379 --prefix /config --dry-run",
		Args:    keyArgs(0, 0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if len(flags.from) == 0 {
				return &usageError{cmd: cmd, err: errors.New("--from required")}
			}
			return flags.run(cmd.Context(), app)
		},
	}
	flags.register(cmd.Flags())
	return cmd
}

// importFlags are the flags of import: two clients, and what to do.
type importFlags struct {
	keyFlags          // of the registry
	from     []string // URLs of the source
	fromTLS  client.TLSFiles
	prefix   string
	options  importer.Options
}

func (f *importFlags) register(flags *pflag.FlagSet) {
	flags.StringSliceVar(&f.from, "from", nil, "source URLs, in order of preference")
	flags.StringVar(&f.fromTLS.CACert, "from-cacert", "", "--cacert for the source")
	flags.StringVar(&f.fromTLS.Cert, "from-cert", "", "--cert for the source")
	flags.StringVar(&f.fromTLS.Key, "from-key", "", "--key for the source")
	flags.StringVar(&f.prefix, "prefix", "/", "directory or key to copy")
	flags.BoolVar(&f.options.DryRun, "dry-run", false, "only compare and print what would change")
	flags.BoolVar(&f.options.Overwrite, "overwrite", false, "replace values that differ, unless both have a TTL")
	registerEndpoints(flags, &f.endpoints)
	flags.DurationVar(&f.timeout, "timeout", time.Minute, "timeout of one request; all keys are read in one")
	registerCredentials(flags, &f.tls, &f.tokenFile)
}

// run copies, and prints what differs, what could not be copied, and the sums, also when it could not go on.
func (f *importFlags) run(ctx context.Context, app *cli) error {
	from, err := f.connect(app, settings.Connection{Endpoints: f.from, HasEndpoints: true, TLS: f.fromTLS})
	if err != nil {
		return fmt.Errorf("source: %w", err)
	}
	to, err := f.client(app)
	if err != nil {
		return err
	}
	job, err := importer.Read(ctx, from, to, f.prefix, f.options)
	if err != nil {
		return err
	}
	err = job.Run(ctx)
	refused, printed := printImport(app.stdout, job)
	if err = errors.Join(err, printed); err != nil || refused == 0 {
		return err
	}
	return &codeError{code: exitRefused, err: fmt.Errorf("failed to copy %d of %d entries", refused, len(job.Items))}
}

// printImport writes a line for each entry that stays different, in their order, and the sums.
func printImport(w io.Writer, j *importer.Job) (refused int, _ error) {
	count := map[importer.Outcome]int{}
	dirs := 0
	for _, item := range j.Items {
		count[item.Outcome]++
		if item.Dir {
			dirs++
		}
		if why := item.Why; why != "" {
			if _, err := fmt.Fprintf(w, "%s: %s: %s\n", item.Outcome, text.Line(w, item.Key), text.Line(w, why)); err != nil {
				return 0, err
			}
		}
	}
	would := ""
	if j.DryRun {
		would = "would be "
	}
	_, err := fmt.Fprintf(w, "read: %d entries, %d of them directories, at index %d\n"+
		"%smade: %d, %sreplaced: %d, same: %d, differ: %d, refused: %d, expired: %d, open: %d\n",
		len(j.Items), dirs, j.Index, would, count[importer.Made], would, count[importer.Replaced],
		count[importer.Same], count[importer.Different], count[importer.Refused], count[importer.Expired], count[importer.Open])
	return count[importer.Refused], err
}
