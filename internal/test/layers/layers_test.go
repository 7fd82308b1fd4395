// Package layers tests the direction of imports between the groups of packages. .golangci.yml has the rules within a group.
package layers

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// layers lists the groups from the bottom. A package imports only its own group, and the groups of earlier rows.
var layers = [][]string{
	{"internal/base", "docs"},
	{"registry", "gossip"},
	{"internal/model"},
	{"internal/fleet"},
	{"internal/security"},
	{"internal/ops"},
	{"lbsync"},
	{"internal/register", "metrics"},
	{"internal/lbsyncd"},
	{"internal/server"},
	{"internal/cli"},
	{"cmd"},
}

// helpsTests matches the directories that the program does not contain. They may import any group.
var helpsTests = regexp.MustCompile(`(^|/)(\w*test|testdata)(/|$)`)

// groupOf returns a row of -1 for a directory outside all groups.
func groupOf(dir string) (group string, row int) {
	for row, groups := range layers {
		for _, group := range groups {
			if strings.HasPrefix(dir+"/", group+"/") {
				return group, row
			}
		}
	}
	return "", -1
}

func mayImport(from, to string) bool {
	fromGroup, fromRow := groupOf(from)
	toGroup, toRow := groupOf(to)
	return !helpsTests.MatchString(to) && (fromGroup == toGroup || toRow < fromRow)
}

func TestImportsRunOneWay(t *testing.T) {
	for name, file := range programFiles(t) {
		dir := path.Dir(name)
		if _, row := groupOf(dir); row < 0 {
			t.Errorf("%s is in no group; move it into one", name)
			continue
		}
		for _, spec := range file.Imports {
			imported, isOurs := strings.CutPrefix(strings.Trim(spec.Path.Value, `"`), "rollcall/")
			if isOurs && !mayImport(dir, imported) {
				t.Errorf("%s imports %s, which is not in a lower layer", name, imported)
			}
		}
	}
}

func TestRuleRefusesOtherDirections(t *testing.T) {
	for _, c := range []struct {
		from, to string
		want     bool
	}{
		{"lbsync/follow", "internal/model/pool", true},
		{"lbsync/follow", "lbsync/guard", true},
		{"internal/model/route", "lbsync/pool", false},
		{"gossip", "registry", false},
		{"internal/lbsyncd", "lbsync/lbtest/ports", false},
		{"cmd/registry", "internal/test/testenv", false},
	} {
		if got := mayImport(c.from, c.to); got != c.want {
			t.Errorf("%s may import %s: %t, want %t", c.from, c.to, got, c.want)
		}
	}
}

func TestOnlyDirsSpellsReservedDirectories(t *testing.T) {
	reserved := regexp.MustCompile(`^/(_:?|:)[a-z]`)
	for name, file := range programFiles(t) {
		for node := range ast.Preorder(file) {
			literal, isLiteral := node.(*ast.BasicLit)
			if !isLiteral || path.Dir(name) == "internal/model/dirs" {
				continue
			}
			text, _ := strconv.Unquote(literal.Value) // A number is empty.
			if reserved.MatchString(text) {
				t.Errorf("%s spells %s; use package dirs", name, literal.Value)
			}
		}
	}
}

// programFiles returns the Go files without those of tests, for all operating systems.
func programFiles(t *testing.T) map[string]*ast.File {
	t.Helper()
	const root = "../../.."
	files := map[string]*ast.File{}
	err := fs.WalkDir(os.DirFS(root), ".", func(name string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil || name == ".":
		case entry.IsDir() && (name[0] == '.' || slices.Contains([]string{"bin", "dist"}, name) || helpsTests.MatchString(name)):
			return fs.SkipDir
		case strings.HasSuffix(name, ".go") && !strings.HasSuffix(name, "_test.go"):
			files[name], err = parser.ParseFile(token.NewFileSet(), path.Join(root, name), nil, parser.SkipObjectResolution)
		}
		return err
	})
	if err != nil || len(files) == 0 {
		t.Fatalf("found %d files: %v", len(files), err)
	}
	return files
}
