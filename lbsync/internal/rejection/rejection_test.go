package rejection

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestFind(t *testing.T) {
	dir := t.TempDir()
	for _, name := range []string{"main", "pools", ".pools.rollcall-new"} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte("# $typo\nreturn 200 $typo;\ndefault_backend wbe\n"), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	files := Files{List: func() []string { return []string{dir, dir + "/main"} }}
	for output, want := range map[string]string{
		"[ALERT] (1) : config : parsing [DIR/main:7] : unknown keyword 'a'":                          "7",
		"[WARNING] (1) : config : parsing [DIR/main:3] : a\n[ALERT] (1) : parsing [DIR/main:7]: b":   "7",
		"[ALERT] (1) : config : Proxy 'a': b for bind ':443' at [DIR/main:8] (use 'crt')":            "8",
		"[ALERT] (1) : config : Proxy 'a': unable to find required default_backend: 'wbe'.":          "3",
		"[ALERT] (1) : parsing [DIR/.pools.rollcall-new:7] : a\n[ALERT] (1) : parsing [DIR/main:7]:": "",
		"[ALERT] (1) : config : 'a [secret:12]' is invalid":                                          "",
		`nginx: [emerg] unknown directive "a in secret:1" in DIR/main:12`:                            "12",
		"nginx: [warn] a in DIR/main:2\nnginx: [emerg] b in DIR/main:12\nnginx: test failed":         "12",
		`nginx: [emerg] unknown "typo" variable`:                                                     "2",
		"nginx: [emerg] a in DIR/pools:12":                                                           "",
		`nginx: [emerg] open() "DIR/main" failed (30: Read-only file system)`:                        "",
	} {
		err := fmt.Errorf("check: exit status 1: %q", strings.ReplaceAll(output, "DIR", dir))
		if got := files.Find(err, dir+"/pools"); got.Line != want || want != "" && got.Path != dir+"/main" {
			t.Errorf("%s: %+v", output, got)
		}
	}
}

func TestRedact(t *testing.T) {
	for text, want := range map[string]string{
		"the load balancer is not running":                    "the load balancer is not running",
		`nginx: timed out after 10s: "secret"`:                "nginx: timed out after 10s; see lbsync's log",
		`no new workers; nginx error log: ["[emerg] secret"]`: "no new workers; nginx error log; see lbsync's log",
	} {
		if got := Redact(errors.New(text)); got != want {
			t.Errorf("%s: %s", text, got)
		}
	}
}
