package enroll

import (
	"strings"
	"testing"

	"rollcall/internal/model/pki"
)

func TestVersionFollowsCheckIns(t *testing.T) {
	n := serveNode(t, newCA(), "127.0.0.1")
	h := newLinkedHost(t, n)
	want := func(after, version string) {
		t.Helper()
		if got := n.Inventory().Machines[0].Version; got != version {
			t.Errorf("after %s: version %q, want %q", after, got, version)
		}
	}
	must(CheckIn(t.Context(), h.files, h.urls))
	want("a command's check-in", "")
	for _, step := range []struct{ name, runs, want string }{
		{"the start", "v1", "v1"},
		{"an upgrade", "v2", "v2"},
		{"a rollback", "", EarlierVersion},
		{"a control character", "v\x1b[2J", ""},
		{"a long version", strings.Repeat("1", 200), ""},
		{"another upgrade", "v2", "v2"},
	} {
		h.renewer.Version = step.runs
		must("", h.checkIn())
		want(step.name, step.want)

		events := n.opts.Store.Stats().History
		must("", h.checkIn())
		must(CheckIn(t.Context(), h.files, h.urls))
		if n.opts.Store.Stats().History != events {
			t.Errorf("after %s: further check-ins write", step.name)
		}
	}
	h.renewer.checkOut(t.Context())
	want("the shutdown", "")
}

func TestVersionOfNodeIsItsOwn(t *testing.T) {
	n := newTestNode(t, newCA())
	id := identity(n.joins(request(n.token(pki.Node, false), "n2", "")))
	must("", n.ledger.setVersion(id.ID, "v2"))
	n.noteVersion(id, "v1")
	if got := n.Inventory().Machines[0].Version; got != "v2" {
		t.Errorf("an agent with the node's certificate has changed its version to %q", got)
	}
}
