// Api checks that programs written for a release still compile against this tree, that constants keep their values, and that each new
// exported name has a reason. It needs no git history: released/ has a snapshot of the exported Go API of each release.
//
//	go run -C .ci/api .              check the tree: make check
//	go run -C .ci/api . DIRECTORY    print the snapshot of another tree: make record-release
package main

import (
	"bytes"
	"errors"
	"fmt"
	"go/ast"
	"go/importer"
	"go/parser"
	"go/token"
	"go/types"
	"io"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/exp/apidiff"
)

// An allowlist is a file with the findings that may stay, each group below its reason.
type allowlist struct{ file, advice string }

var (
	acceptedChanges = allowlist{"accepted.txt", "these changes break programs written for a release; keep the old names in the package's deprecated.go"}
	addedNames      = allowlist{"added.txt", "these exported names are new; move them to an internal package, or list them with a reason in .ci/api/added.txt"}
)

func main() {
	if err := run(os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func run(args []string) error {
	if len(args) == 0 {
		return check("../..")
	}
	api, err := snapshot(args[0])
	fmt.Print(api)
	return err
}

// check compares a tree with all snapshots.
func check(tree string) error {
	now, err := snapshot(tree)
	if err != nil {
		return err
	}
	releases, _ := filepath.Glob("released/*.txt") // The pattern is valid.
	if len(releases) == 0 {
		return errors.New("no snapshots in .ci/api/released")
	}
	var found, snapshots []string
	for _, file := range releases {
		released, err := os.ReadFile(file)
		if err != nil {
			return err
		}
		snapshots = append(snapshots, string(released))
		changes, err := incompatible(string(released), now)
		if err != nil {
			return fmt.Errorf("%s: %w", file, err)
		}
		for _, change := range changes {
			found = append(found, strings.TrimSuffix(filepath.Base(file), ".txt")+" "+change)
		}
	}
	names, err := added(now, snapshots...)
	if err != nil {
		return err
	}
	return errors.Join(acceptedChanges.check(found), addedNames.check(names))
}

func (l allowlist) check(found []string) error {
	text, err := os.ReadFile(l.file)
	if err != nil {
		return err
	}
	return l.judge(found, strings.Split(string(text), "\n"))
}

// judge fails for findings that are not listed, and for lines without a finding or without a reason.
func (l allowlist) judge(found, lines []string) error {
	var errs []error
	for _, finding := range found {
		if !slices.Contains(lines, finding) {
			errs = append(errs, errors.New(finding))
		}
	}
	if errs != nil {
		errs = append(errs, errors.New(l.advice))
	}
	hasReason := false
	for _, line := range lines {
		switch {
		case line == "" || line[0] == '#':
			hasReason = strings.Trim(line, "# ") != ""
		case !slices.Contains(found, line):
			errs = append(errs, fmt.Errorf("this line no longer applies; remove it from .ci/api/%s: %s", l.file, line))
		case !hasReason:
			errs = append(errs, fmt.Errorf("this line of .ci/api/%s has no reason; write a comment above it: %s", l.file, line))
		}
	}
	return errors.Join(errs...)
}

// incompatible returns the incompatible changes between two snapshots.
func incompatible(released, now string) (changes []string, err error) {
	before, err := parse(released)
	if err != nil {
		return nil, err
	}
	after, err := parse(now)
	if err != nil {
		return nil, err
	}
	for _, c := range apidiff.Changes(before, after).Changes {
		if !c.Compatible && !strings.HasPrefix(c.Message, foreign) {
			changes = append(changes, c.Message)
		}
	}
	return changes, nil
}

func parse(snapshot string) (*types.Package, error) {
	fset := token.NewFileSet()
	file, err := parser.ParseFile(fset, "snapshot", snapshot, parser.SkipObjectResolution)
	if err != nil {
		return nil, err
	}
	return (&types.Config{IgnoreFuncBodies: true}).Check("api", fset, []*ast.File{file}, nil)
}

// load returns the packages of a tree that other modules can import, from the compiler's export data.
func load(tree string) ([]*types.Package, error) {
	paths, err := goList(tree, "-f", `{{if and .GoFiles (ne .Name "main")}}{{.ImportPath}}{{end}}`, "./...")
	if err != nil {
		return nil, err
	}
	lines, err := goList(tree, append([]string{"-export", "-f", "{{.ImportPath}} {{.Export}}"}, slices.DeleteFunc(paths, isInternal)...)...)
	if err != nil {
		return nil, err
	}
	exports := map[string]string{}
	for _, line := range lines {
		path, file, _ := strings.Cut(line, " ")
		exports[path] = file
	}
	reader := importer.ForCompiler(token.NewFileSet(), "gc", func(path string) (io.ReadCloser, error) { return os.Open(exports[path]) })
	var all []*types.Package
	for _, path := range slices.Sorted(maps.Keys(exports)) {
		pkg, err := reader.Import(path)
		if err != nil {
			return nil, err
		}
		all = append(all, pkg)
	}
	return all, nil
}

func goList(tree string, args ...string) (lines []string, err error) {
	cmd := exec.Command("go", append([]string{"list"}, args...)...)
	cmd.Dir, cmd.Stderr = tree, os.Stderr
	out, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("go list in %s: %w", tree, err)
	}
	return strings.Split(string(bytes.TrimSpace(out)), "\n"), nil
}

func isInternal(path string) bool { return strings.Contains(path+"/", "/internal/") }
