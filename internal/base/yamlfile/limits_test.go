package yamlfile

import (
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
)

func lines(n int, line func(i int) string) string {
	var b strings.Builder
	for i := range n {
		b.WriteString(line(i) + "\n")
	}
	return b.String()
}

// Each of these files would cost the YAML library much memory or time. The test is not parallel, since it counts all allocations.
func TestLimits(t *testing.T) {
	const n, tooDeep = 10_000, "nested deeper than the limit of 32 levels"
	r := strings.Repeat
	doubling := func(format string) string {
		return "a0: &a0 {k: v}\n" + lines(30, func(i int) string { return fmt.Sprintf(format, i+1, i) })
	}
	for name, tt := range map[string]struct{ text, want string }{
		"brackets":          {"rules: " + r("[", n) + r("]", n), "f.yaml:1:39: values are " + tooDeep},
		"open braces":       {r("{a: ", n), tooDeep},
		"dashes":            {r("- ", n) + "a", tooDeep},
		"question marks":    {r("? ", n) + "a", tooDeep},
		"dashes in a flow":  {"[" + r("- ", n) + "a]", tooDeep},
		"closed too often":  {r("]", n) + r("[", n), tooDeep},
		"indentation":       {lines(1000, func(i int) string { return r(" ", i) + "a:" }), tooDeep},
		"lists at a key":    {lines(1000, func(i int) string { return r("  ", i) + "- a:" }), tooDeep},
		"tags":              {"a: " + r("!t ", n) + "b", tooDeep},
		"anchors":           {"a: " + r("&t ", n) + "b", tooDeep},
		"UTF-16":            {"\xff\xfe" + r("[\x00", n), tooDeep},
		"long key":          {r("k", n) + ": [" + r("a,", n) + "]", "longer than the limit of 512 bytes"},
		"many keys":         {lines(maxEntries+1, func(i int) string { return fmt.Sprint("k", i, ": v") }), "more than the limit of 20000 entries"},
		"many long lists":   {lines(3, func(i int) string { return fmt.Sprint("k", i, ":\n", r("-\n", 19_000)) }), "together they are too large"},
		"invalid tokens":    {r("@", 1<<20), "reserved character"},
		"directives":        {r("% ", 1<<20), "punctuation marks"},
		"many documents":    {r("---\na\n", n), "more than one YAML document"},
		"many brackets":     {r("[", maxBytes), "punctuation marks; the limit is 200000"},
		"large":             {r("a", maxBytes+1), "larger than the limit of 4 MiB"},
		"doubling lists":    {doubling("a%d: &a%[1]d [*a%d, *a%[2]d]"), "aliases expand to more than the limit"},
		"doubling merges":   {doubling("a%d: &a%[1]d {<<: [*a%d, *a%[2]d]}"), "aliases expand to more than the limit"},
		"aliases of a text": {"a: &a " + r("x", n) + "\nb: [" + r("*a,", 2000) + "]", "aliases expand to more than the limit"},
		"loop":              {"a: &a {<<: *a}", "f.yaml:1:12: alias *a is part of its own anchor"},
		"loop of two":       {"x: &a {}\ny: &b {<<: *a}\nz: &a {<<: *b}", "is part of its own anchor"},
	} {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		_, err := Parse("f.yaml", []byte(tt.text))
		runtime.ReadMemStats(&after)
		if err == nil || !strings.HasPrefix(err.Error(), "f.yaml:") || !strings.Contains(err.Error(), tt.want) {
			t.Errorf("%s: %v, want %s", name, err, tt.want)
		}
		if allocated := (after.TotalAlloc - before.TotalAlloc) >> 20; allocated > 100 {
			t.Errorf("%s: %d MiB allocated", name, allocated)
		}
	}
}

// Brackets in texts and comments are no nesting, and neither are neighbours.
func TestWithinLimits(t *testing.T) {
	brackets := strings.Repeat("[{- ", 1000)
	for name, text := range map[string]string{
		"texts":   fmt.Sprintf("a: '%s'\nb: |\n  %[1]s\n# %[1]s\n", brackets),
		"deepest": strings.Repeat("[", maxDepth) + strings.Repeat("]", maxDepth),
		"neighbours": lines(1000, func(i int) string {
			return fmt.Sprintf("key%d:\n- a: [b, {c: d}]\n  e: &x%[1]d !!str f\n- - *x%[1]d", i)
		}),
		"JSON":     "{" + lines(1000, func(i int) string { return fmt.Sprintf(`"key%d": {"a": [1]},`, i) }) + `"z": 1}`,
		"defaults": "d: &d {a: 1, b: 2, c: 3, d: 4, e: 5}\n" + lines(3000, func(i int) string { return fmt.Sprintf("s%d: {<<: *d}", i) }),
		"markers":  "%YAML 1.2\n---\na: b\n...\n",
	} {
		if _, err := Parse("f.yaml", []byte(text)); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestReadStopsAtTheLimit(t *testing.T) {
	path := filepath.Join(t.TempDir(), "f.yaml")
	if err := os.WriteFile(path, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.Truncate(path, 1<<36); err != nil { // It takes no space.
		t.Fatal(err)
	}
	if _, err := Read(path); err == nil || !strings.Contains(err.Error(), "f.yaml: the file is larger") {
		t.Error(err)
	}
}

// Whatever a file holds, the answer is a document or an error with the file's name and a message.
func FuzzDecode(f *testing.F) {
	for _, text := range []string{"on: true\nnames: [a]\n", "labels: &l {a: b}\nsub: {labels: *l}", "sub: &s\n  on:\n<<: *s", "? port\n: !!int 1\n", "span: &a\n- *a"} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		if _, err := decode(text); err != nil && (!strings.HasPrefix(err.Error(), "f.yaml:") || strings.HasSuffix(err.Error(), ": ")) {
			t.Errorf("%q: %v", text, err)
		}
	})
}
