package main

import (
	"strconv"
	"strings"
	"testing"

	"rollcall/internal/server/node/nodetest"
	"rollcall/registry"
	"rollcall/registry/httpapi/difftest"
)

func TestWatchForever(t *testing.T) {
	t.Parallel()
	url := difftest.StartEtcd(t).URL
	c := nodetest.NewClient(t, url)
	nodetest.Set(t, c, "/d/a", "1")
	p := start(t, testEnv([]string{"watch", "--forever", "-r", "--after-index", "1", "/d"}, "ROLLCALL_ENDPOINTS="+url))
	p.want(t, "[set] /d/a", "1")
	nodetest.Set(t, c, "/other", "x")
	nodetest.Set(t, c, "/d/a", "2")
	p.want(t, "[set] /d/a", "2")
	nodetest.Remove(t, c, "/d/a")
	nodetest.Remove(t, c, "/d")
	p.want(t, "[delete] /d/a", "", "[delete] /d", "")
	p.stop()
	p.wantCode(t, 0)
}

func TestWatchOnce(t *testing.T) {
	t.Parallel()
	url := difftest.StartEtcd(t).URL
	c := nodetest.NewClient(t, url)
	nodetest.Set(t, c, "/a", "1")
	nodetest.Set(t, c, "/a", "2")
	p := start(t, testEnv([]string{"watch", "--after-index", "1", "/a", "--endpoints", url}))
	p.want(t, "1")
	p.wantCode(t, 0)
}

func TestWatchJSON(t *testing.T) {
	t.Parallel()
	url := difftest.StartEtcd(t).URL
	raw := nodetest.Set(t, nodetest.NewClient(t, url), "/a", "1").Raw
	p := start(t, testEnv([]string{"watch", "--json", "--after-index", "1", "/a", "--endpoints", url}))
	p.want(t, strings.TrimSpace(string(raw)))
	p.wantCode(t, 0)
}

// TestWatchInterrupted: a watch that was to see one change and saw none has not done its job.
func TestWatchInterrupted(t *testing.T) {
	t.Parallel()
	url := difftest.StartEtcd(t).URL
	p := start(t, testEnv([]string{"watch", "/a", "--endpoints", url}))
	p.stop()
	p.wantCode(t, exitInterrupted)
}

// TestWatchLosesItsPlace: what was missed cannot be shown, so even a watch for ever ends, as etcdctl's does.
func TestWatchLosesItsPlace(t *testing.T) {
	t.Parallel()
	url := difftest.StartStore(t, difftest.Default, registry.New(registry.Options{History: 2})).URL
	c := nodetest.NewClient(t, url)
	first := strconv.FormatUint(nodetest.Set(t, c, "/a", "first").Node.ModifiedIndex, 10)
	for i := range 20 {
		nodetest.Set(t, c, "/a", strconv.Itoa(i))
	}
	got := runCommand(t.Context(), testEnv([]string{"watch", "--forever", "--after-index", first, "/a", "--endpoints", url}))
	if got.code != exitRefused || !strings.Contains(got.stderr, "may have been missed: 401: ") {
		t.Errorf("%+v", got)
	}
}
