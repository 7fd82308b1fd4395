package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/cobra/doc"
)

func newManCommand(app *cli) *cobra.Command {
	return &cobra.Command{
		Use:   "man DIR",
		Short: "Write manual pages and shell completions into a directory",
		Long: `Write manual pages into DIR/man1, and completions for bash, zsh and fish into
DIR/completions. The packages include them.`,
		Example: "  registry man build",
		Hidden:  true, // It is for those who make packages.
		Args:    countArgs(1, 1, "directory required"),
		RunE:    func(_ *cobra.Command, args []string) error { return app.writeManual(args[0]) },
	}
}

func (app *cli) writeManual(dir string) error {
	pages, completions := filepath.Join(dir, "man1"), filepath.Join(dir, "completions")
	for _, d := range []string{pages, completions} {
		if err := os.MkdirAll(d, 0o755); err != nil {
			return err
		}
	}
	root := newRootCommand(app)
	root.DisableAutoGenTag = true
	root.InitDefaultCompletionCmd()
	date := app.sourceDate()
	header := &doc.GenManHeader{Section: "1", Source: "Rollcall", Manual: "Rollcall", Date: &date}
	if err := doc.GenManTree(root, header, pages); err != nil {
		return fmt.Errorf("failed to write manual pages: %w", err)
	}
	if err := writeCompletions(root, completions); err != nil {
		return err
	}
	root.Use = "rollcall" // The packages have a link with this name, and shells load completions by name.
	return writeCompletions(root, completions)
}

func writeCompletions(root *cobra.Command, dir string) error {
	if err := root.GenBashCompletionFileV2(filepath.Join(dir, root.Name()+".bash"), true); err != nil {
		return err
	}
	if err := root.GenZshCompletionFile(filepath.Join(dir, "_"+root.Name())); err != nil {
		return err
	}
	return root.GenFishCompletionFile(filepath.Join(dir, root.Name()+".fish"), true)
}

// sourceDate is the date of the pages: that of the source where a package is made from it, so that the same source gives
// the same pages.
func (app *cli) sourceDate() time.Time {
	text, _ := app.lookup("SOURCE_DATE_EPOCH")
	if seconds, err := strconv.ParseInt(text, 10, 64); err == nil {
		return time.Unix(seconds, 0).UTC()
	}
	return time.Now().UTC()
}
