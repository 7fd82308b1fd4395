package main

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"rollcall/internal/server/node/nodetest"
)

// The command lists them as the asked node does.
func TestMembersOfACluster(t *testing.T) {
	t.Parallel()
	nodes := nodetest.RunCluster(t, "dot", "dash", "dart")
	got := runCommand(t.Context(), testEnv([]string{"members", "--endpoints", nodes[1].URL()}))
	want := fmt.Sprintf("NAME  CLIENTS                 GOSSIP\ndash  %s  %s\ndart  %s  %s\ndot   %s  %s\n",
		nodes[1].URL(), nodes[1].GossipAddr(), nodes[2].URL(), nodes[2].GossipAddr(),
		nodes[0].URL(), nodes[0].GossipAddr())
	if squeeze := strings.NewReplacer(" ", ""); got.code != 0 || squeeze.Replace(got.stdout) != squeeze.Replace(want) {
		t.Errorf("registry members: exit %d, %s%s; want\n%s", got.code, got.stdout, got.stderr, want)
	}
}

// A missing node comes with the time since when it is, until it is forgotten.
func TestMissingMember(t *testing.T) {
	t.Parallel()
	cfg := nodetest.Joining("dot")
	cfg.DataDir = t.TempDir()
	line := `{"name":"dash","addr":"127.0.0.1:1","clientURLs":["http://127.0.0.1:2"]}` + "\n"
	if err := os.WriteFile(filepath.Join(cfg.DataDir, "peers"), []byte(line), 0o600); err != nil {
		t.Fatal(err)
	}
	n, _ := nodetest.Run(t, cfg)
	list := func(args ...string) string {
		got := runCommand(t.Context(), testEnv(append([]string{"members", "--endpoints", n.URL()}, args...)))
		if got.code != 0 {
			t.Errorf("registry members: exit %d, %s", got.code, got.stderr)
		}
		return got.stdout
	}
	for _, want := range []string{`GOSSIP +MISSING SINCE\n`, `(?m)^dot .* -$`, `dash +http://127.0.0.1:2 +127.0.0.1:1 +20\d\d-\d\d-\d\dT\d\d:\d\d:\d\dZ\n$`} {
		if got := list(); !regexp.MustCompile(want).MatchString(got) {
			t.Errorf("%s is not in\n%s", want, got)
		}
	}
	if got := list("--forget", "dash") + list(); strings.Contains(got, "dash") || strings.Contains(got, "MISSING") {
		t.Errorf("after it was forgotten:\n%s", got)
	}
}

// The command says why there is no answer.
func TestGetFromAnUnsyncedNode(t *testing.T) {
	t.Parallel()
	cfg := nodetest.Joining("dot")
	cfg.Gossip.Join = []string{"127.0.0.1:1"}
	n, _ := nodetest.Run(t, cfg)
	got := runCommand(t.Context(), testEnv([]string{"get", "/a", "--endpoints", n.URL()}))
	if got.code != exitUnavailable || !strings.Contains(got.stderr, "no peer found yet") {
		t.Errorf("registry get: exit %d, %s", got.code, got.stderr)
	}
}
