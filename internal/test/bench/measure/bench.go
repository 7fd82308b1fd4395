// Package measure is what all suites of the benchmark share: running rows, letting systems take turns, starting processes,
// reading the machine from /proc, and printing figures as Markdown.
package measure

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

// A Row is one kind of work. It adds its figures and tables to the report.
type Row struct {
	Name string // as -only takes it
	Run  func(ctx context.Context, report *Report) error
}

// A Suite is some rows and what they need. All fields but Rows and Head may be missing.
type Suite struct {
	Flags    func(*flag.FlagSet)                // adds flags to the common ones
	Check    func() error                       // refuses flags that would fail minutes later, or measure nothing
	Programs []*string                          // names or paths of programs; they become absolute paths
	Facts    func(ctx context.Context) []string // where the figures come from, beside the machine
	Head     []string                           // of the table of figures
	Rows     []Row

	ComparesRelease bool // adds the flag -release
}

// A Bench is one run of a suite.
type Bench struct {
	Registry string  // path of the registry's program
	Release  string  // path of the released program; empty compares nothing
	Dir      string  // for all that this run writes
	Others   float64 // percent of the processors that others may take during a turn; from 100 on nobody looks

	only     string // names of rows, separated by commas; empty is all
	keep     bool   // leave Dir
	progress io.Writer
}

// Run runs a suite with the arguments of the command line, and prints its report to stdout. A row that fails ends the run,
// after the report of those before. A clear loss against the release or a violated condition fails it after the last row.
func Run(ctx context.Context, name string, suite func(*Bench) Suite, args []string, stdout, stderr io.Writer) error {
	b := &Bench{progress: stderr}
	s := suite(b)
	if err := b.parse(name, s, args); err != nil {
		return err
	}
	rows, err := choose(s.Rows, b.only)
	if err != nil {
		return err
	}
	if s.Check != nil {
		if err := s.Check(); err != nil {
			return err
		}
	}
	if b.Release != "" {
		s.Programs = append(s.Programs, &b.Release)
	}
	if err := find(append(s.Programs, &b.Registry)); err != nil {
		return err
	}
	if err := b.makeDir(); err != nil {
		return err
	}
	defer b.removeDir()
	report := &Report{Facts: machine(ctx), Figures: Table{Head: s.Head}}
	if s.Facts != nil {
		report.Facts = append(report.Facts, s.Facts(ctx)...)
	}
	failed := b.runRows(ctx, rows, report)
	if s.ComparesRelease {
		report.Facts = append(report.Facts, "release: "+cmp.Or(b.Release, "none, so losses go unnoticed"),
			fmt.Sprintf("goals not reached: %d of %d", report.count(missed), report.count(missed)+report.count(met)))
	}
	if _, err := io.WriteString(stdout, report.String()); err != nil {
		return err
	}
	return errors.Join(failed, errors.Join(report.failures...))
}

func (b *Bench) parse(name string, s Suite, args []string) error {
	fs := flag.NewFlagSet("bench "+name, flag.ContinueOnError)
	fs.SetOutput(b.progress)
	fs.StringVar(&b.Registry, "registry", "bin/registry", "`path` of the registry binary")
	fs.StringVar(&b.Dir, "dir", os.TempDir(), "`directory` on a disk, for data, configurations and sockets; its path must be short")
	fs.StringVar(&b.only, "only", "", "`rows` to run, separated by commas: "+names(s.Rows))
	fs.BoolVar(&b.keep, "keep", false, "leave data, configurations and logs")
	if s.ComparesRelease {
		fs.StringVar(&b.Release, "release", "", "`path` of a released registry binary; a clear loss against it fails the run")
	}
	if s.Flags != nil {
		s.Flags(fs)
	}
	if err := fs.Parse(args); err != nil {
		return err
	}
	if fs.NArg() > 0 {
		return errors.New("only flags are expected")
	}
	return nil
}

func names(rows []Row) string {
	all := make([]string, len(rows))
	for i, r := range rows {
		all[i] = r.Name
	}
	return strings.Join(all, ", ")
}

// choose returns the rows that -only names, all of them for an empty one.
func choose(rows []Row, only string) ([]Row, error) {
	if only == "" {
		return rows, nil
	}
	byName := map[string]Row{}
	for _, r := range rows {
		byName[r.Name] = r
	}
	var chosen []Row
	for name := range strings.SplitSeq(only, ",") {
		r, ok := byName[name]
		if !ok {
			return nil, fmt.Errorf("-only: no row is named %q; there are %s", name, names(rows))
		}
		chosen = append(chosen, r)
	}
	return chosen, nil
}

// find makes the paths of programs absolute.
func find(programs []*string) error {
	for _, path := range programs {
		found, err := exec.LookPath(*path)
		if err != nil {
			return fmt.Errorf("find a program (make builds or installs it): %w", err)
		}
		if *path, err = filepath.Abs(found); err != nil {
			return err
		}
	}
	return nil
}

func (b *Bench) makeDir() error {
	parent, err := filepath.Abs(b.Dir)
	if err != nil {
		return err
	}
	if b.Dir, err = os.MkdirTemp(parent, "bench-"); err != nil {
		return err
	}
	return os.Chmod(b.Dir, 0o755) // nginx's workers are of another user.
}

func (b *Bench) removeDir() {
	if b.keep {
		b.Say("data, configurations and logs are in %s", b.Dir)
	} else if err := os.RemoveAll(b.Dir); err != nil {
		b.Say("remove the directory: %v", err)
	}
}

// runRows runs row by row, each when the machine is quiet, and notes what others took of the processors meanwhile.
func (b *Bench) runRows(ctx context.Context, rows []Row, report *Report) error {
	for _, r := range rows {
		b.Say("%s", r.Name)
		took, others, err := b.watched(ctx, func() error {
			report.tracked = nil
			if err := r.Run(ctx, report); err != nil {
				return err
			}
			return b.compareRow(ctx, r, report)
		})
		if err != nil {
			return fmt.Errorf("row %s: %w", r.Name, err)
		}
		report.Facts = append(report.Facts,
			fmt.Sprintf("%s took %.0f s; other processes used %s %% of the CPU", r.Name, took.Seconds(), Number(others)))
	}
	return nil
}

// Say prints one line of progress, kept apart from the report.
func (b *Bench) Say(format string, args ...any) {
	_, _ = fmt.Fprintf(b.progress, "==> "+format+"\n", args...) // Nobody misses a line.
}
