package follow

import (
	"log/slog"
	"net/http/httptest"
	"testing"

	"rollcall/internal/fleet/route"
	"rollcall/lbsync/drain"
	"rollcall/registry"
	"rollcall/registry/client"
	"rollcall/registry/httpapi"
)

func TestQuestionsAreNotSaved(t *testing.T) {
	t.Parallel()
	server := httptest.NewServer(httpapi.New(registry.New(registry.Options{}), httpapi.Options{}))
	defer server.Close()
	source, err := NewRegistrySource([]string{server.URL}, client.Options{})
	if err != nil {
		t.Fatal(err)
	}
	question, value := drain.Question("/web", "id")
	for dir, key := range map[string]string{drain.Dir: question, route.Dir: route.Name("a.test").QuestionKey("id")} {
		l := Options{Source: source, Logger: slog.New(slog.DiscardHandler)}.newLedger(dir, "").(*ledger)
		before, _ := l.List(t.Context(), dir)
		if err := source.Put(t.Context(), key, value, 0); err != nil {
			t.Fatal(err)
		}
		c, _ := l.Next(t.Context(), dir, before.Index)
		if after, _ := l.List(t.Context(), dir); c.Kind != ChangeSet || len(after.Entries) != 1 {
			t.Errorf("%s was lost: %v, %v", key, c, after)
		}
		if len(l.changed)+len(l.record.Facts) > 0 {
			t.Errorf("%s is to be saved", key)
		}
	}
}

// A lone survivor may be outdated for months. A removal is kept for as long as that node has the key.
func TestOldRemovalsAreForgotten(t *testing.T) {
	t.Parallel()
	now := moment(2 * removalMemory.Milliseconds())
	r := record{Facts: map[string]fact{"old": {At: 2, Removed: true}, "missed": {At: 2, Removed: true}, "new": {At: now, Removed: true}, "drained": {At: 2}}}
	r.merge(map[string]fact{"missed": {At: 1}}, fileListing{index: now.indexAt(indexesPerNode), outdated: indexesPerNode}, nil, true)
	if _, kept := r.Facts["old"]; kept || len(r.Facts) != 3 {
		t.Error(r.Facts)
	}
}

// An outdated node's history ends with a removal if it has missed that the route was set again.
func TestEarlierDeletionRemovesNoRoute(t *testing.T) {
	t.Parallel()
	server := httptest.NewServer(httpapi.New(registry.New(registry.Options{}), httpapi.Options{}))
	defer server.Close()
	source, err := NewRegistrySource([]string{server.URL}, client.Options{})
	if err != nil {
		t.Fatal(err)
	}
	l, key := Options{Source: source}.newLedger(route.Dir, "").(*ledger), route.Name("a.test").Key()
	_ = source.Put(t.Context(), key, "blue", 0) // The deletion fails, too.
	deleted, err := l.client.Delete(t.Context(), key, client.DeleteOptions{})
	if err != nil {
		t.Fatal(err)
	}
	index := deleted.Node.ModifiedIndex
	for setAt, want := range map[uint64]ChangeKind{index - 1: ChangeDeleted, index + 1: ChangeNone} {
		l.record = record{Index: index + 2, Facts: map[string]fact{"a.test": {At: momentOf(setAt), Value: "green"}}}
		if c, err := l.Next(t.Context(), route.Dir, index-1); err != nil || c.Kind != want {
			t.Errorf("%+v, %v; want kind %d", c, err, want)
		}
	}
}
