package main

import (
	"bytes"
	"strings"
	"testing"

	"rollcall/internal/base/text"
)

// What others have written sends no command to a terminal, by any way of printing. Scripts get values as they are, and one
// line for each key.
func TestTerminalGetsNoCommands(t *testing.T) {
	t.Parallel()
	base, _ := importTarget(t, nil)
	const hostile = "\x1b[2J\u009bm"
	put(t, base, "/d/a%1b%5b2J%c2%9bm%0ab value=%1b%5b2J%c2%9bm")
	key := "/d/a" + hostile + "\nb"
	for _, args := range [][]string{
		{"ls", "/d"},
		{"ls", "-r", "/"},
		{"get", key},
		{"get", key + "/c"},
		{"get", "--json", key},
		{"watch", "-r", "--after-index", "1", "/d"},
		{"import", "--from", base, "--dry-run", "--prefix", key + "c"},
		{"applied", key, "--timeout", "1ms"},
		{"rm", key + "c"},
		{"lbsync", "--config", key},
	} {
		var stdout, stderr bytes.Buffer
		env := testEnv(args, "ROLLCALL_ENDPOINTS="+base)
		env.stdout, env.stderr = text.NewTerminal(&stdout), text.NewTerminal(&stderr)
		run(t.Context(), env)
		if seen := stdout.String() + stderr.String(); strings.ContainsAny(seen, hostile[:1]+"\u009b") || seen == "" {
			t.Errorf("%q prints %q", args, seen)
		}
	}
	if got := runCommand(t.Context(), testEnv([]string{"get", key, "--endpoints", base})); got.stdout != hostile+"\n" {
		t.Errorf("a script gets %q", got.stdout)
	}
	put(t, base, "/d/b%09%e2%80%8c%5c value=1")
	if got := runCommand(t.Context(), testEnv([]string{"ls", "/d", "--endpoints", base})); got.stdout != `/d/a\x1b[2J\u009bm\nb`+"\n/d/b\t\u200c\\\n" {
		t.Errorf("a script gets %q", got.stdout)
	}
}
