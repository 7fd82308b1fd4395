package main

import (
	"path/filepath"
	"strings"
	"testing"

	"rollcall/internal/server/node"
	"rollcall/internal/server/node/nodetest"
	"rollcall/internal/test/testenv"
)

// All nodes are lost, and there is a backup: one node is restored, the others join it empty,
// and clients go on where they were.
func TestClusterFromABackup(t *testing.T) {
	t.Parallel()
	testenv.Long(t)
	old, stop := nodetest.Run(t, node.Config{Name: "dot"})
	nodetest.Answer(t, "PUT", old.URL()+"/v2/keys/creds/db", "value=secret")
	nodetest.Answer(t, "PUT", old.URL()+"/v2/keys/frontends/fe1", "value=10.0.1.1&ttl=100")
	before := nodetest.Answer(t, "GET", old.URL()+"/v2/keys/creds/db", "")
	last := nodetest.SetIndex(t, old.URL())
	file, dir := filepath.Join(t.TempDir(), "backup"), filepath.Join(t.TempDir(), "restored")
	wantRun(t, 0, "5 entries, 2 of them directories, 1 with a lease", "^$", "backup", "--endpoint", old.URL(), file)
	nodetest.Answer(t, "PUT", old.URL()+"/v2/keys/creds/db", "value=later")
	nodetest.WantSoon(t, stop)
	wantRun(t, 0, "restored into", "^$", "restore", file, "--data-dir", dir)

	cfg := nodetest.Joining("dash")
	cfg.DataDir = dir
	first, _ := nodetest.Run(t, cfg)
	nodetest.WaitReady(t, first)
	cfg = nodetest.Joining("new", first)
	cfg.DataDir = t.TempDir()
	second, _ := nodetest.Run(t, cfg)
	nodetest.WaitReady(t, second)
	if got := nodetest.Answer(t, "GET", first.URL()+"/v2/keys/creds/db", ""); got != before {
		t.Errorf("%s has become %s", before, got)
	}
	for _, n := range []*node.Node{first, second} {
		if got := nodetest.Value(t, n, "/creds/db"); got != "secret" {
			t.Errorf("%s has %s", n.URL(), got)
		}
		if got := nodetest.Answer(t, "GET", n.URL()+"/v2/keys/frontends/fe1", ""); !strings.Contains(got, `"ttl":`) {
			t.Errorf("%s has %s", n.URL(), got)
		}
	}
	if got := nodetest.SetIndex(t, first.URL()); got <= last {
		t.Errorf("index %d after %d", got, last)
	}
	nodetest.Answer(t, "DELETE", second.URL()+"/v2/keys/creds/db", "")
	nodetest.Eventually(t, "404", func() string { return nodetest.Value(t, first, "/creds/db") })
}
