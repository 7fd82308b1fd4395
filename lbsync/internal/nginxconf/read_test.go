package nginxconf

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
)

// readFiles writes files into dir, and reads the one named main.
func readFiles(t *testing.T, dir string, files map[string]string) (*Config, error) {
	t.Helper()
	for name, text := range files {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return Read(filepath.Join(dir, "main"))
}

// No peculiarity hides the directive after it, or moves it into another block.
func TestDirectivesAreFound(t *testing.T) {
	t.Parallel()
	for _, text := range []string{
		`a { return 200 b}c; }`,
		`a { set $b ${c}d#e; }`,
		`a { b "} \" {" '}'; } # {`,
		`a { if ($b = "c") { d it's; } }`,
		`a { b\{ c; }`,
		"a { content_by_lua_block { local n = #t } }",
		"a { content_by_lua_block {\n -- it's {\n t = {'}', [[ } ]]} --[==[ { ]==]\n } }",
		"include /dev/zero; include *.site; include [!ab].part;",
	} {
		files := map[string]string{"main": text + "\nlast 1 # ;\n '2';", ".old.site": "last;", "a.part": "last;"}
		c, err := readFiles(t, t.TempDir(), files)
		if err != nil {
			t.Fatal(err)
		}
		if found := c.Main.Find("last"); len(found) != 1 || found[0].Line() != "last 1 '2';" {
			t.Errorf("%s: found %+v", text, found)
		}
	}
}

func TestEndlessConfigurations(t *testing.T) {
	t.Parallel()
	doubling := map[string]string{"main": "include 0;"}
	for i := range 40 {
		doubling[strconv.Itoa(i)] = fmt.Sprintf("include %d; include %[1]d;", i+1)
	}
	doubling["40"] = "include empty*;" // Empty files reach the limit at the least cost.
	for i := range 100 {
		doubling[fmt.Sprint("empty", i)] = ""
	}
	for want, files := range map[string]map[string]string{
		"loop: DIR/main includes DIR/main.":                 {"main": "include m*;"},
		"loop: DIR/a includes DIR/b, which includes DIR/a.": {"main": "include a;", "a": "http { include b; }", "b": "include ./a;"},
		"DIR/pipe is a named pipe":                          {"main": "include pipe;"},
		"it has included more than":                         doubling,
	} {
		dir := t.TempDir()
		if err := syscall.Mkfifo(filepath.Join(dir, "pipe"), 0o600); err != nil {
			t.Fatal(err)
		}
		if _, err := readFiles(t, dir, files); !errors.Is(err, ErrEndless) || !strings.Contains(err.Error(), strings.ReplaceAll(want, "DIR", dir)) {
			t.Errorf("%v, want %q", err, want)
		}
	}
}

func FuzzParse(f *testing.F) {
	for _, text := range []string{"a { b 'c'; }", "{;}}", `a "`, `a \`, "a_by_lua_block { [[", strings.Repeat("a {", 10*maxDepth)} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		for fast, slow := (parser{file: &File{Text: text}}), (parser{file: &File{Text: text}}); slow.at < len(text); {
			if got, want := fast.nextToken(), slow.next(token); got != want || fast.at != slow.at {
				t.Fatalf("token %q up to byte %d, want %q up to %d", got, fast.at, want, slow.at)
			}
		}
		whole, err := parse(&File{Text: text})
		if err != nil {
			return
		}
		for _, d := range whole.All()[1:] {
			if !strings.HasPrefix(text[d.Start:d.End], d.Written[0]) {
				t.Errorf("%q is not at byte %d", d.Written, d.Start)
			}
		}
	})
}
