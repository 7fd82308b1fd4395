package main

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"rollcall/internal/security/enroll"
	"rollcall/registry/backup"
	"rollcall/registry/disk"
)

func newRestoreCommand(app *cli) *cobra.Command {
	var dir string
	var dryRun bool
	cmd := &cobra.Command{
		Use:   "restore FILE --data-dir DIR",
		Short: "Create the data directory of a new cluster from a backup",
		Long: `Verify a backup and create a data directory from it. A backup that is corrupt, truncated or
from a newer version is refused. Start one node from the directory, and let the others join
empty. Indexes are kept, and TTLs restart.

Do not restore into a running cluster: keys removed more than a day ago would return.
See docs/backup.md.`,
		Example: "  registry restore /var/backups/rollcall --data-dir /var/lib/rollcall/registry",
		Args:    countArgs(1, 1, "file required"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if dir == "" && !dryRun {
				return &usageError{cmd: cmd, err: errors.New("--data-dir required")}
			}
			began := time.Now()
			sum, err := backup.VerifyFile(args[0])
			if err != nil {
				return err
			}
			done := "is valid"
			if !dryRun {
				if err := disk.RestoreBackup(dir, args[0], sum, disk.Options{}); err != nil {
					return err
				}
				if err := enroll.MarkRestored(dir); err != nil {
					return err
				}
				if err := giveToNode(dir); err != nil {
					app.log.Warn("failed to give the data directory to the node's user; change its owner with chown -R", "data_dir", dir, "error", err)
				}
				done = "restored into " + dir
			}
			_, err = fmt.Fprintf(app.stdout, "%s: %v; %s in %v\n", args[0], sum, done, since(began))
			return err
		},
	}
	cmd.Flags().StringVar(&dir, "data-dir", "", "data directory to create; must be empty or absent")
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "only verify the backup and print a summary")
	cmd.ValidArgsFunction = oneFile
	return cmd
}

// giveToNode hands a data directory that root has filled to the user that the node runs as. That is the owner of the directory or, on a
// joined node, of the node's key.
func giveToNode(dir string) error {
	if os.Geteuid() != 0 {
		return nil
	}
	models := []string{dir}
	if filepath.Base(dir) == "registry" {
		models = append(models, filepath.Join(dir, "../node/key.pem"))
	}
	for _, path := range models {
		info, err := os.Stat(path)
		if err != nil {
			continue // The node has not joined.
		}
		if owner, ok := info.Sys().(*syscall.Stat_t); ok && owner.Uid != 0 {
			return chownAll(dir, int(owner.Uid), int(owner.Gid))
		}
	}
	return nil
}

// chownAll follows no link out of the directory, and skips what belongs to the file system.
func chownAll(dir string, uid, gid int) error {
	root, err := os.OpenRoot(dir)
	if err != nil {
		return err
	}
	defer root.Close()
	return fs.WalkDir(root.FS(), ".", func(name string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case name == "lost+found" && entry.IsDir():
			return fs.SkipDir
		}
		return root.Lchown(name, uid, gid)
	})
}
