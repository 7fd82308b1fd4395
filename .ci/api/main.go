// Api checks that programs written for a release still compile against this tree, and that constants keep their values.
// It needs no git history: released/ has a snapshot of the exported Go API of each release.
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

// acceptedFile lists the incompatible changes that stay, each group below its reason.
const acceptedFile = "accepted.txt"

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
	var found []string
	for _, file := range releases {
		released, err := os.ReadFile(file)
		if err != nil {
			return err
		}
		changes, err := incompatible(string(released), now)
		if err != nil {
			return fmt.Errorf("%s: %w", file, err)
		}
		for _, change := range changes {
			found = append(found, strings.TrimSuffix(filepath.Base(file), ".txt")+" "+change)
		}
	}
	accepted, err := os.ReadFile(acceptedFile)
	if err != nil {
		return err
	}
	return judge(found, strings.Split(string(accepted), "\n"))
}

// judge fails for changes that are not accepted, and for accepted changes that are gone.
func judge(found, accepted []string) error {
	var errs []error
	for _, change := range found {
		if !slices.Contains(accepted, change) {
			errs = append(errs, errors.New(change))
		}
	}
	if errs != nil {
		errs = append(errs, errors.New("these changes break programs written for a release; keep the old names in the package's deprecated.go"))
	}
	for _, line := range accepted {
		if line != "" && line[0] != '#' && !slices.Contains(found, line) {
			errs = append(errs, fmt.Errorf("this change is gone; remove it from .ci/api/%s: %s", acceptedFile, line))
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
