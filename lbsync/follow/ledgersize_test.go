package follow

import (
	"log/slog"
	"net/http/httptest"
	"testing"

	"rollcall/internal/model/drain"
	"rollcall/internal/model/route"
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
		clearSignal(m.ledger.changed)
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
