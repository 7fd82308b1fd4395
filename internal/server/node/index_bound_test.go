package node_test

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"strings"
	"testing"

	"rollcall/internal/server/node"
	"rollcall/internal/server/node/nodetest"
	"rollcall/registry"
)

// A node goes on with the tag of its index bound, which may have changed since it got its name. A
// number that is no index of a node says nothing.
func TestIndexBoundKeepsTheTag(t *testing.T) {
	named := node.TagOf("dot")
	changed := named%registry.MaxTag + 1
	const perTag = 3_125_000_000_000
	for bound, want := range map[uint64]uint64{
		changed*perTag + 1e11:          changed,
		changed<<48 | 1<<43:            changed, // of a version whose indexes were larger
		1e12:                           named,   // without a tag
		(registry.MaxTag + 1) * perTag: named,
		1<<64 - 1:                      named,
	} {
		dir := t.TempDir()
		writeBound(t, dir, bound)
		n, stop := nodetest.Run(t, node.Config{Name: "dot", DataDir: dir})
		if got := nodetest.SetIndex(t, n.URL()); node.IndexTag(got) != want || got >= 1e14 {
			t.Errorf("bound %d: index %d has tag %d, want %d", bound, got, node.IndexTag(got), want)
		}
		resumed := nodetest.Answer(t, "GET", fmt.Sprintf("%s/v2/keys/a?wait=true&waitIndex=%d", n.URL(), bound), "")
		if isForeign := strings.Contains(resumed, `"errorCode":401`); isForeign != (bound != 1e12) {
			t.Errorf("bound %d: a watch from there got %s", bound, resumed)
		}
		if got := nodetest.Bound(t, dir); node.IndexTag(got) != want {
			t.Errorf("bound %d: after a crash it would be %d", bound, got)
		}
		if err := stop(); err != nil {
			t.Fatal(err)
		}
		if got := nodetest.Bound(t, dir); node.IndexTag(got) != want {
			t.Errorf("bound %d: the new bound has tag %d, want %d", bound, node.IndexTag(got), want)
		}
	}
}

// A clock that was wrong by any time, forwards or back, neither keeps a node from starting nor lets its indexes go back. One line of
// the log tells of it.
func TestStartAfterAWrongClock(t *testing.T) {
	tag := node.TagOf("dot")
	x := registry.New(registry.Options{Tag: tag}).Index()
	for name, c := range map[string]struct {
		bound uint64
		lines int
	}{
		"right":              {x, 0},
		"behind for a year":  {x - 365*86_400_000, 0},
		"800 days ahead":     {x + 800*86_400_000, 1},
		"81 years ahead":     {x + 81*365*86_400_000, 1},
		"at the end of time": {(tag+1)*3_125_000_000_000 - 1e9, 1},
	} {
		dir, log := t.TempDir(), new(strings.Builder)
		writeBound(t, dir, c.bound)
		n, err := node.New(t.Context(), node.Config{Name: "dot", DataDir: dir, Listen: "127.0.0.1:0"}, "test", slog.New(slog.NewTextHandler(log, nil)))
		if err != nil {
			t.Errorf("%s: %v", name, err)
			continue
		}
		if got := n.Store().Index(); got <= c.bound || node.IndexTag(got) != tag {
			t.Errorf("%s: index %d after %d", name, got, c.bound)
		}
		if got := strings.Count(log.String(), "the clock was ahead"); got != c.lines {
			t.Errorf("%s: %d lines in the log:\n%s", name, got, log)
		}
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		if err := n.Run(ctx); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func writeBound(t *testing.T, dir string, bound uint64) {
	t.Helper()
	if err := os.WriteFile(nodetest.IndexFile(dir), fmt.Append(nil, bound), 0o600); err != nil {
		t.Fatal(err)
	}
}

// Two nodes do not share a data directory.
func TestDataDirIsExclusive(t *testing.T) {
	dir := t.TempDir()
	nodetest.Run(t, node.Config{Name: "dot", DataDir: dir})
	wantRefusedStart(t, node.Config{Name: "dash", DataDir: dir}, "in use by another node")
}
