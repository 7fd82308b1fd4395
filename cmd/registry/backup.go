package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"rollcall/registry/backup"
	"rollcall/registry/client"
)

func newBackupCommand(app *cli) *cobra.Command {
	var flags backupFlags
	cmd := &cobra.Command{
		Use:        "backup FILE",
		SuggestFor: []string{"snapshot", "export", "dump", "save"},
		Short:      "Save a backup of the cluster to a file",
		Long: `Save a consistent snapshot of all keys while the cluster keeps serving. It is written to
FILE.partial, verified, then renamed. Only its owner can read it, because values may be
secrets. If FILE is -, it goes to standard output; check the exit code.`,
		Example: `  registry backup --keep 7 /var/backups
  registry backup - | age -r age1... >rollcall.age`,
		Args: countArgs(1, 1, `file required, or a directory, as in "registry backup --keep 7 /var/backups"`),
		RunE: func(cmd *cobra.Command, args []string) error {
			began := time.Now()
			if err := flags.validate(args[0]); err != nil {
				return &usageError{cmd: cmd, err: err}
			}
			c, err := flags.client(app)
			if err != nil {
				return err
			}
			b, err := c.Backup(cmd.Context())
			if err != nil {
				return err
			}
			defer b.Close()
			return flags.save(app, b, args[0], began)
		},
	}
	flags.register(cmd.Flags())
	cmd.ValidArgsFunction = oneFile
	return cmd
}

// backupFlags are the flags of keyFlags that suit a download.
type backupFlags struct {
	keyFlags
	keep int // backups in a directory; 0 makes one file
}

func (f *backupFlags) validate(file string) error {
	switch {
	case f.keep < 0:
		return fmt.Errorf("--keep %d: must be 1 or more", f.keep)
	case f.keep > 0 && file == "-":
		return errors.New("--keep requires a directory, not standard output")
	}
	if info, err := os.Stat(file); err == nil && info.IsDir() && f.keep == 0 && file != "-" {
		return fmt.Errorf("%s is a directory; name a file, or add --keep", file)
	}
	return nil
}

func (f *backupFlags) register(flags *pflag.FlagSet) {
	registerEndpoints(flags, &f.endpoints)
	flags.DurationVar(&f.timeout, "timeout", 5*time.Second, "maximum time for a node to start sending")
	flags.IntVar(&f.keep, "keep", 0, "treat FILE as a directory of timestamped backups, and keep this many")
	f.registerRounds(flags)
	registerCredentials(flags, &f.tls, &f.tokenFile)
}

// oneFile completes the first argument as a file.
func oneFile(_ *cobra.Command, args []string, _ string) ([]string, cobra.ShellCompDirective) {
	if len(args) > 0 {
		return nil, cobra.ShellCompDirectiveNoFileComp
	}
	return nil, cobra.ShellCompDirectiveDefault
}

// save writes the backup to the file, to a file in the directory, or to standard output, and prints what it holds.
func (f *backupFlags) save(app *cli, b *client.Backup, file string, began time.Time) error {
	if file == "-" {
		sum, err := backup.Copy(app.stdout, b)
		if err != nil {
			return err
		}
		_, err = fmt.Fprintf(app.stderr, "standard output: %v, from %s in %v\n", sum, b.Endpoint, since(began))
		return err
	}
	name := backup.KeptName(began)
	if f.keep > 0 {
		file = filepath.Join(file, name)
	}
	sum, err := backup.Save(file, b)
	if err != nil {
		return err
	}
	pruned := ""
	if f.keep > 0 {
		removed, err := backup.Prune(filepath.Dir(file), name, f.keep, began)
		if err != nil {
			return fmt.Errorf("saved %s, but failed to remove older backups: %w", file, err)
		}
		pruned = fmt.Sprintf("; %d older removed", removed)
	}
	_, err = fmt.Fprintf(app.stdout, "%s: %v, from %s in %v%s\n", file, sum, b.Endpoint, since(began), pruned)
	return err
}

func since(began time.Time) time.Duration { return time.Since(began).Round(time.Millisecond) }
