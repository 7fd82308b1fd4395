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
	o := Options{Source: source, Logger: slog.New(slog.DiscardHandler)}
	for key, m := range map[string]*mirror{
		question:                               newDrains(o, "").mirror,
		route.Name("a.test").QuestionKey("id"): newRoutes(nil, o, "").mirror,
	} {
		before, _ := m.fetch(t.Context())
		if err := source.Put(t.Context(), key, value, 0); err != nil {
			t.Fatal(err)
		}
		e, _ := m.cursor(before.Index).next(t.Context())
		c := m.admit(e)
		if after, _ := m.fetch(t.Context()); c.Kind != ChangeSet || len(after.Entries) != 1 {
			t.Errorf("%s was lost: %v, %v", key, c, after)
		}
		if len(m.ledger.changed)+len(m.ledger.record.Facts) > 0 {
			t.Errorf("%s is to be saved", key)
		}
	}
}

// A lone survivor may be outdated for months. A removal is kept for as long as that node has the key.
func TestOldRemovalsAreForgotten(t *testing.T) {
	t.Parallel()
	now := moment(2 * removalMemory.Milliseconds())
	r := record{Facts: map[string]fact{"old": {At: 2, Removed: true}, "missed": {At: 2, Removed: true}, "new": {At: now, Removed: true}, "drained": {At: 2}}}
	r.merge(map[string]fact{"missed": {At: 1}}, fileListing{index: now.indexAt(indexesPerNode), outdated: indexesPerNode}, drainRules)
	if _, kept := r.Facts["old"]; kept || len(r.Facts) != 3 {
		t.Error(r.Facts)
	}
}

// An outdated node's history ends with a removal if it has missed that the route was set again.
func TestEarlierDeletionRemovesNoRoute(t *testing.T) {
	t.Parallel()
	deletion := event{changeAt(ChangeDeleted, "a.test", atSecond), &client.Response{}}
	for setAt, want := range map[uint64]ChangeKind{atFirst - 1: ChangeDeleted, atFirst + 1: ChangeNone} {
		l := &ledger{ledgerRules: routeRules, record: record{Facts: map[string]fact{"a.test": {At: momentOf(setAt), Value: "green"}}}}
		if c := (upstream{ledger: l}).admitPast(deletion); c.Kind != want {
			t.Errorf("%+v; want kind %d", c, want)
		}
	}
}
