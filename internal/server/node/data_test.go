package node_test

import (
	"encoding/json"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"rollcall/internal/server/node"
	"rollcall/internal/server/node/nodetest"
	"rollcall/internal/test/testenv"
)

// What a node held comes back, with its indexes, and leases have their whole TTL again.
func TestRestartKeepsTheState(t *testing.T) {
	t.Parallel()
	cfg := node.Config{Name: "dot", DataDir: t.TempDir()}
	n, stop := nodetest.Run(t, cfg)
	nodetest.Answer(t, "PUT", n.URL()+"/v2/keys/creds/db", "value=secret")
	nodetest.Answer(t, "PUT", n.URL()+"/v2/keys/creds/old", "value=gone")
	nodetest.Answer(t, "DELETE", n.URL()+"/v2/keys/creds/old", "")
	nodetest.Answer(t, "PUT", n.URL()+"/v2/keys/empty?dir=true", "")
	nodetest.Answer(t, "PUT", n.URL()+"/v2/keys/frontends/fe1", "value=10.0.1.1&ttl=100")
	before := nodetest.Answer(t, "GET", n.URL()+"/v2/keys/creds/db", "")
	last := n.Store().Index()
	if err := stop(); err != nil {
		t.Fatal(err)
	}

	n, _ = nodetest.Run(t, cfg)
	if got := nodetest.Answer(t, "GET", n.URL()+"/v2/keys/creds/db", ""); got != before {
		t.Errorf("%s has become %s", before, got)
	}
	for key, want := range map[string]string{
		"/frontends/fe1": `"ttl":`, "/creds/old": `"errorCode":100`, "/empty": `"dir":true`,
	} {
		if got := nodetest.Answer(t, "GET", n.URL()+"/v2/keys"+key, ""); !strings.Contains(got, want) {
			t.Errorf("%s has no %s: %s", key, want, got)
		}
	}
	if got := nodetest.SetIndex(t, n.URL()); got <= last {
		t.Errorf("index %d after %d", got, last)
	}
}

// follow reads the events of a directory as a client does that waits with the index of the last one plus one. It returns
// "action key" of as many events as there are, and the index of the last; "401" ends them.
func follow(t *testing.T, base string, after uint64, count int) (events []string, last uint64) {
	t.Helper()
	for range count {
		var answer struct {
			Action    string
			ErrorCode int
			Node      struct {
				Key           string
				ModifiedIndex uint64
			}
		}
		text := nodetest.Answer(t, "GET", fmt.Sprintf("%s/v2/keys/fe?wait=true&recursive=true&waitIndex=%d", base, after+1), "")
		if err := json.Unmarshal([]byte(text), &answer); err != nil {
			t.Fatalf("%v: %s", err, text)
		}
		if answer.ErrorCode != 0 {
			return append(events, strconv.Itoa(answer.ErrorCode)), after
		}
		events, after = append(events, answer.Action+" "+answer.Node.Key), answer.Node.ModifiedIndex
	}
	return events, after
}

// A watch goes on over a restart, with the changes that its reader had not read yet and those that were made while the node was
// down.
func TestWatchesGoOnOverARestart(t *testing.T) {
	t.Parallel()
	other, _ := nodetest.Run(t, nodetest.Joining("dash"))
	cfg := nodetest.Joining("dot", other)
	cfg.DataDir = t.TempDir()
	n, stop := nodetest.Run(t, cfg)
	nodetest.WaitReady(t, n)
	var put struct {
		Node struct{ ModifiedIndex uint64 }
	}
	if err := json.Unmarshal([]byte(nodetest.Answer(t, "PUT", n.URL()+"/v2/keys/fe/a", "value=1")), &put); err != nil {
		t.Fatal(err)
	}
	nodetest.SetOK(t, n.URL()+"/v2/keys/fe/b", "value=1&ttl=100")
	nodetest.SetOK(t, n.URL()+"/v2/keys/fe/b", "value=1&ttl=100") // a heartbeat
	_, second := follow(t, n.URL(), put.Node.ModifiedIndex, 1)
	nodetest.SetOK(t, n.URL()+"/v2/keys/fe/c", "value=1")
	nodetest.WantSoon(t, stop)
	nodetest.SetOK(t, other.URL()+"/v2/keys/fe/d", "value=1")

	n, _ = nodetest.Run(t, cfg)
	nodetest.WaitReady(t, n)
	nodetest.SetOK(t, n.URL()+"/v2/keys/fe/e", "value=1")
	got, _ := follow(t, n.URL(), second, 3)
	if want := []string{"set /fe/c", "set /fe/d", "set /fe/e"}; !slices.Equal(got, want) {
		t.Errorf("after the restart: %v, want %v", got, want)
	}
}

// Without a heartbeat a lease ends one TTL after the restart, not before, however long the
// node was down.
func TestLeasesEndAfterARestart(t *testing.T) {
	t.Parallel()
	testenv.Long(t)
	cfg := node.Config{Name: "dot", DataDir: t.TempDir()}
	n, stop := nodetest.Run(t, cfg)
	nodetest.Answer(t, "PUT", n.URL()+"/v2/keys/frontends/fe1", "value=10.0.1.1&ttl=2")
	if err := stop(); err != nil {
		t.Fatal(err)
	}
	time.Sleep(2 * time.Second) // it is down for longer than the lease
	began := time.Now()
	n, _ = nodetest.Run(t, cfg)
	nodetest.Eventually(t, "404", func() string { return nodetest.Value(t, n, "/frontends/fe1") })
	if lived := time.Since(began); lived < 2*time.Second { // A slow machine only makes it longer.
		t.Errorf("the lease of 2 s lived %v", lived)
	}
}

// wantRefusedStart tries to start a node, which must fail with all of the given texts.
func wantRefusedStart(t *testing.T, cfg node.Config, texts ...string) {
	t.Helper()
	cfg.Listen = "127.0.0.1:0"
	_, err := node.New(t.Context(), cfg, "test", slog.New(slog.DiscardHandler))
	if err == nil {
		t.Fatal("it starts")
	}
	for _, text := range texts {
		if !strings.Contains(err.Error(), text) {
			t.Errorf("%v does not say %s", err, text)
		}
	}
}

// damage takes the database's description from a data directory.
func damage(t *testing.T, dir string) {
	t.Helper()
	found, err := filepath.Glob(filepath.Join(dir, "db", "MANIFEST-*"))
	if err != nil || len(found) == 0 {
		t.Fatalf("no description: %v", err)
	}
	for _, path := range found {
		if err := os.Remove(path); err != nil {
			t.Fatal(err)
		}
	}
}

// A node whose data directory is damaged does not start, and so never shows less than it has
// acknowledged. Told to, it takes all from the others, and serves only then.
func TestResync(t *testing.T) {
	t.Parallel()
	testenv.Long(t)
	first, stopFirst := nodetest.Run(t, nodetest.Joining("dot"))
	cfg := nodetest.Joining("dash", first)
	cfg.DataDir = t.TempDir()
	second, stop := nodetest.Run(t, cfg)
	nodetest.WaitReady(t, second)
	nodetest.Answer(t, "PUT", second.URL()+"/v2/keys/creds", "value=secret")
	nodetest.Eventually(t, "secret", func() string { return nodetest.Value(t, first, "/creds") })
	nodetest.WantSoon(t, stop)

	damage(t, cfg.DataDir)
	wantRefusedStart(t, cfg, cfg.DataDir, "damaged", "--resync")
	cfg.Resync = true
	second, stop = nodetest.Run(t, cfg)
	nodetest.WaitReady(t, second)
	if got := nodetest.Value(t, second, "/creds"); got != "secret" {
		t.Errorf("after the resync it is %s", got)
	}
	nodetest.Eventually(t, "false", func() string { return strconv.FormatBool(second.IsResyncing()) })
	nodetest.WantSoon(t, stop)
	if _, err := os.Stat(filepath.Join(cfg.DataDir, "db.damaged")); err != nil {
		t.Errorf("what was damaged is gone: %v", err)
	}

	// It has the state on disk now, and needs nobody.
	nodetest.WantSoon(t, stopFirst)
	cfg.Resync, cfg.Gossip.Join = false, nil
	alone, _ := nodetest.Run(t, cfg)
	nodetest.Eventually(t, "secret", func() string { return nodetest.Value(t, alone, "/creds") })
}

// A resync whose peers cannot be reached waits for them for ever, also in the next run.
func TestResyncNeedsAPeer(t *testing.T) {
	t.Parallel()
	testenv.Long(t)
	first, stopFirst := nodetest.Run(t, nodetest.Joining("dot"))
	nodetest.WaitReady(t, first)
	seed := first.GossipAddr()
	nodetest.WantSoon(t, stopFirst)

	cfg := nodetest.Joining("dash")
	cfg.DataDir = t.TempDir()
	_, stop := nodetest.Run(t, cfg)
	nodetest.WantSoon(t, stop)
	damage(t, cfg.DataDir)
	cfg.Resync = true
	nobody := node.DefaultConfig()
	nobody.DataDir, nobody.Resync = cfg.DataDir, true
	if err := nobody.Validate(); err == nil || !strings.Contains(err.Error(), "--resync: needs --data-dir and --join") {
		t.Errorf("a resync from nobody: %v", err)
	}
	cfg.Gossip.Join = []string{seed}
	lonely, stop := nodetest.Run(t, cfg)
	notReady := func(n *node.Node) {
		t.Helper()
		if got := nodetest.Answer(t, "GET", n.URL()+"/readyz", ""); !strings.Contains(got, "[-]sync failed: ") {
			t.Errorf("readyz: %s", got)
		}
		if got := nodetest.Answer(t, "GET", n.URL()+"/v2/keys/", ""); !strings.Contains(got, `"errorCode":301`) {
			t.Errorf("a read: %s", got)
		}
	}
	time.Sleep(11 * time.Second) // a node that needs nobody goes on alone after ten
	notReady(lonely)
	nodetest.WantSoon(t, stop)

	cfg.Resync = false
	lonely, stop = nodetest.Run(t, cfg)
	notReady(lonely)
	nodetest.WantSoon(t, stop)
	cfg.Gossip.Join = nil
	wantRefusedStart(t, cfg, "unfinished resync", "--join")
}

// A data directory of a newer program is refused, with its version.
func TestNewerDataDirIsRefused(t *testing.T) {
	t.Parallel()
	cfg := node.Config{Name: "dot", DataDir: t.TempDir()}
	_, stop := nodetest.Run(t, cfg)
	nodetest.WantSoon(t, stop)
	if err := os.WriteFile(filepath.Join(cfg.DataDir, "db", "format"), []byte("rollcall journal, format 2\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	wantRefusedStart(t, cfg, "format 2", "up to format 1")
}

// An index bound that is gone is no obstacle: indexes go by the clock.
func TestMissingIndexBound(t *testing.T) {
	t.Parallel()
	cfg := node.Config{Name: "dot", DataDir: t.TempDir()}
	n, stop := nodetest.Run(t, cfg)
	last := nodetest.SetIndex(t, n.URL())
	nodetest.WantSoon(t, stop)
	if err := os.Remove(nodetest.IndexFile(cfg.DataDir)); err != nil {
		t.Fatal(err)
	}
	n, _ = nodetest.Run(t, cfg)
	if got := nodetest.Value(t, n, "/a"); got != "1" {
		t.Errorf("the entry is %s", got)
	}
	if got := nodetest.SetIndex(t, n.URL()); got <= last {
		t.Errorf("index %d after %d", got, last)
	}
}

// An older copy of the data directory put back brings back nothing that was deleted since, as
// long as there are peers; a node alone cannot know.
func TestOlderCopyOfTheDataDir(t *testing.T) {
	t.Parallel()
	testenv.Long(t)
	first, _ := nodetest.Run(t, nodetest.Joining("dot"))
	cfg := nodetest.Joining("dash", first)
	cfg.DataDir = t.TempDir()
	second, stop := nodetest.Run(t, cfg)
	nodetest.WaitReady(t, second)
	for _, key := range []string{"/stays", "/goes", "/changes"} {
		nodetest.Answer(t, "PUT", second.URL()+"/v2/keys"+key, "value=old")
	}
	nodetest.WantSoon(t, stop)
	older := filepath.Join(t.TempDir(), "older")
	if err := os.CopyFS(older, os.DirFS(cfg.DataDir)); err != nil {
		t.Fatal(err)
	}
	second, stop = nodetest.Run(t, cfg)
	nodetest.WaitReady(t, second)
	nodetest.Answer(t, "DELETE", second.URL()+"/v2/keys/goes", "")
	nodetest.Answer(t, "PUT", second.URL()+"/v2/keys/changes", "value=new")
	last := nodetest.SetIndex(t, second.URL())
	nodetest.Eventually(t, "1", func() string { return nodetest.Value(t, first, "/a") })
	nodetest.WantSoon(t, stop)

	cfg.DataDir = older
	second, _ = nodetest.Run(t, cfg)
	nodetest.WaitReady(t, second)
	for _, n := range []*node.Node{first, second} {
		for key, want := range map[string]string{"/stays": "old", "/goes": "404", "/changes": "new", "/a": "1"} {
			if got := nodetest.Value(t, n, key); got != want {
				t.Errorf("%s of %s is %s, want %s", key, n.Name(), got, want)
			}
		}
	}
	if got := nodetest.SetIndex(t, second.URL()); got <= last {
		t.Errorf("index %d after %d", got, last)
	}
}
