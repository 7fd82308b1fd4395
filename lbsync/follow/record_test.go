package follow

import (
	"log/slog"
	"os"
	"path/filepath"
	"testing"
	"time"

	"rollcall/internal/model/drain"
	"rollcall/internal/model/https"
	"rollcall/internal/model/setting"
	"rollcall/registry/client"
)

// ago returns the time of some hours ago, and exact a node's version of that time.
func ago(hours int) time.Time { return time.Now().Add(-time.Duration(hours) * time.Hour) }

func exact(hours int) version { return estimatedVersion(ago(hours)) + ".node" }

func valueOf(value string, v version) fact { return fact{Version: v, Value: value, SeenAt: ago(1)} }

func removalOf(v version) fact { return fact{Version: v, Removed: true, SeenAt: ago(1)} }

// The backup is ten hours old, and was restored two hours ago.
func TestSettle(t *testing.T) {
	t.Parallel()
	const removed = "(removed)"
	missing := testimony{shown: fact{Removed: true}, isAnswered: true}
	older := testimony{shown: valueOf("blue", exact(9)), isAnswered: true}
	restored := testimony{shown: fact{Version: exact(10), Value: "blue", RestoredAt: ago(2)}, isAnswered: true}
	with := func(t testimony, fate client.Fate) testimony {
		t.fate = fate
		return t
	}
	atOlderNode := testimony{shown: valueOf("blue", estimatedVersion(ago(9)))}
	outdated := atOlderNode
	outdated.isOutdated = true
	green := valueOf("green", exact(5))
	justSeen := green
	justSeen.SeenAt = time.Now()
	withDirectory := removalOf(exact(5))
	withDirectory.WithDirectory = true

	for name, tt := range map[string]struct {
		rules ledgerRules
		known fact
		node  testimony
		want  string
	}{
		"a later value":                     {routeRules, valueOf("red", exact(12)), older, "blue"},
		"an earlier value":                  {routeRules, green, older, "green"},
		"a value before its removal":        {routeRules, removalOf(exact(5)), older, removed},
		"a key that the node never had":     {drainRules, green, missing, "green"},
		"a lost departure":                  {drainRules, valueOf(drain.Mark{Deadline: ago(5)}.Value(), exact(5)), missing, removed},
		"a key with a later removal":        {drainRules, green, with(missing, client.Fate{Removal: string(exact(4))}), removed},
		"a removal that the node forgot":    {drainRules, green, with(missing, client.Fate{IsReplaced: true}), removed},
		"a clock that was set back":         {drainRules, removalOf(exact(-500)), with(older, client.Fate{IsReplaced: true}), "blue"},
		"an older node that is complete":    {routeRules, green, atOlderNode, "blue"},
		"an older node that is outdated":    {routeRules, green, outdated, "green"},
		"an older node, perhaps cut off":    {routeRules, justSeen, atOlderNode, "green"},
		"restore: a switched route":         {routeRules, green, restored, "green"},
		"restore: a deleted route":          {routeRules, removalOf(exact(5)), restored, "blue"},
		"restore: a route deleted long ago": {routeRules, fact{}, restored, "blue"},
		"restore: a route deleted after it": {routeRules, removalOf(exact(1)), restored, removed},
		"restore: an ended drain":           {drainRules, removalOf(exact(5)), restored, removed},
		"restore: a drain ended long ago":   {drainRules, fact{}, restored, removed},
		"restore: all drains were deleted":  {drainRules, withDirectory, restored, "blue"},
		"restore: an unset setting":         {settingRules, valueOf(setting.Unset, exact(5)), restored, setting.Unset},
		"restore: a deleted setting":        {settingRules, removalOf(exact(5)), restored, "blue"},
		"restore: a removed certificate":    {certificateRules, valueOf(https.Removed, exact(5)), restored, "blue"},
	} {
		r := record{Facts: map[string]fact{}, Since: ago(100), ListedAt: ago(3)}
		if tt.known != (fact{}) {
			r.Facts["key"] = tt.known
		}
		got := r.settle("key", tt.node, tt.rules)
		if got.Removed {
			got.Value = removed
		}
		if got.Value != tt.want {
			t.Errorf("%s: got %s, want %s", name, got.Value, tt.want)
		}
	}
}

// The backup of a restored cluster is later than the changes that this cluster still lacks.
func TestSecondRestore(t *testing.T) {
	t.Parallel()
	restoredAt := func(hours int, value string) testimony {
		return testimony{shown: fact{Version: exact(hours + 1), Value: value, RestoredAt: ago(hours)}, isAnswered: true}
	}
	forgottenRemoval := testimony{shown: fact{Removed: true}, fate: client.Fate{IsReplaced: true}, isAnswered: true}
	for name, tt := range map[string]struct {
		first, second testimony
		want          string
	}{
		"the same value":             {restoredAt(8, "blue"), restoredAt(2, "blue"), "green"},
		"a value that was set since": {restoredAt(8, "blue"), restoredAt(2, "red"), "red"},
		"the same value, set again":  {restoredAt(8, "blue"), testimony{shown: valueOf("blue", exact(2))}, "blue"},
		"a value that has ended":     {forgottenRemoval, restoredAt(2, "green"), ""},
	} {
		r := record{Facts: map[string]fact{"key": valueOf("green", exact(5))}}
		r.Facts["key"] = r.settle("key", tt.first, drainRules)
		if got := r.settle("key", tt.second, drainRules).Value; got != tt.want {
			t.Errorf("%s: got %q, want %q", name, got, tt.want)
		}
	}
}

// Only a load balancer that ran between the backup and the restore can know that a drain has ended.
func TestRestoredDrainHoldsAtOtherBalancers(t *testing.T) {
	t.Parallel()
	restored := testimony{shown: fact{Version: exact(10), Value: "drained", RestoredAt: ago(2)}}
	for name, r := range map[string]record{
		"a new one":                       {},
		"one that joined after it":        {Since: ago(1), ListedAt: ago(1)},
		"one that was off from before it": {Since: ago(100), ListedAt: ago(11)},
	} {
		if r.settle("key", restored, drainRules).Removed {
			t.Errorf("%s ignores the drain", name)
		}
	}
}

// A lone survivor may be outdated for months. A removal is kept for as long as that node has the key.
func TestOldRemovalsAreForgotten(t *testing.T) {
	t.Parallel()
	missing := fact{Removed: true}
	old := fact{Removed: true, SeenAt: ago(8 * 24)}
	for name, tt := range map[string]struct {
		removal, shown   fact
		isOutdated, want bool
	}{
		"a new one":                     {fact{Removed: true, SeenAt: time.Now()}, missing, false, true},
		"one that all nodes have":       {removalOf(exact(1)), missing, false, false},
		"one that a peer may lack":      {removalOf(exact(1)), missing, true, true},
		"one that is older than a week": {old, missing, true, false},
		"one that this node lacks":      {old, valueOf("x", exact(500)), true, true},
	} {
		if got := drainRules.isWorthKeeping(tt.removal, tt.shown, tt.isOutdated); got != tt.want {
			t.Errorf("%s is kept: %t", name, got)
		}
	}
}

// A node's history ends with a removal if it has missed that the route was set again.
func TestEarlierDeletionRemovesNoRoute(t *testing.T) {
	t.Parallel()
	deletion := event{changeAt(ChangeDeleted, "a.test", atSecond), &client.Response{Node: &client.Node{Version: string(exact(5))}}}
	for setAt, want := range map[version]ChangeKind{exact(6): ChangeDeleted, exact(4): ChangeNone} {
		l := &ledger{ledgerRules: routeRules, record: record{Facts: map[string]fact{"a.test": valueOf("green", setAt)}}}
		if c := (upstream{ledger: l}).admitPast(deletion); c.Kind != want {
			t.Errorf("%+v; want kind %d", c, want)
		}
	}
}

func TestChangeBeatsALostOneFromAWrongClock(t *testing.T) {
	t.Parallel()
	undrain := event{changeAt(ChangeDeleted, "h", atFirst), &client.Response{Node: &client.Node{Version: string(exact(1))}}}
	for setAt, want := range map[version]bool{exact(0): false, exact(-500): true} {
		r := record{Facts: map[string]fact{"h": valueOf("x", setAt)}}
		if got := r.isFollowedBy(undrain); got != want {
			t.Errorf("against %v, the undrain counts: %t", setAt.time(), got)
		}
	}
}

// The nodes would not confirm the name again, and visitors would not be redirected.
func TestRestoreUndoesAllOfACertificatesRemoval(t *testing.T) {
	t.Parallel()
	for key, want := range map[string]bool{"confirmed/a.test": true, "added/a.test": true, "enabled": false} {
		if got := certificateRules.yieldsToRestore(key, valueOf(https.No, exact(1))); got != want {
			t.Errorf("%s yields: %t", key, got)
		}
	}
}

func ledgerFrom(t *testing.T, content, endpoint string) *ledger {
	t.Helper()
	path := filepath.Join(t.TempDir(), "registry-drains.json")
	if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
	source, err := NewRegistrySource([]string{endpoint, "http://127.0.0.9:4001"}, client.Options{})
	if err != nil {
		t.Fatal(err)
	}
	return Options{Source: source, Logger: slog.New(slog.DiscardHandler)}.newLedger("/_drain", path, drainRules)
}

// No listing has such a fact, so the registry would seem to have lost it.
func TestLedgerDropsSavedKeysThatItIgnores(t *testing.T) {
	t.Parallel()
	l := ledgerFrom(t, `{"facts":{"email":{"at":60000,"value":"ops@a.test"},"enabled":{"at":60000,"value":"yes"}}}`, "http://127.0.0.1:4001")
	l.ledgerRules = certificateRules
	l.load()
	if got := l.values(); len(got) != 1 || got["enabled"] != https.Yes {
		t.Errorf("got %v", got)
	}
}

// The second moment is from a node that had crashed, and lies far ahead.
func TestLedgerOfAnEarlierRelease(t *testing.T) {
	t.Parallel()
	const released = `{"index":3125000060000,"complete":60000,"facts":{"a":{"at":60000,"value":"x"},"b":{"at":2700000000000,"removed":true}}}`
	facts := ledgerFrom(t, released, "http://127.0.0.1:4001").record.Facts
	if a := facts["a"]; a.Value != "x" || !a.Version.time().Equal(indexEpoch.Add(time.Minute)) {
		t.Errorf("a is %+v", a)
	}
	if b := facts["b"]; !b.Removed || b.Version.time().After(time.Now()) {
		t.Errorf("b is %+v", b)
	}
}

func TestLedgerOfAnotherClusterIsDropped(t *testing.T) {
	t.Parallel()
	const saved = `{"endpoints":["http://127.0.0.1:4001","http://127.0.0.2:4001"],"facts":{"a":{"value":"x"}}}`
	for endpoint, want := range map[string]int{"http://127.0.0.2:4001": 1, "http://127.0.0.3:4001": 0} {
		if got := len(ledgerFrom(t, saved, endpoint).record.Facts); got != want {
			t.Errorf("with %s, %d facts are left", endpoint, got)
		}
	}
}
