package page

import (
	"slices"
	"testing"

	"rollcall/internal/fleet/status"
)

func TestOnlyCompleteCommandsAreCopied(t *testing.T) {
	t.Parallel()
	for remedy, want := range map[string][]string{
		`Run "registry why a", and "journalctl -u b" there.`: {"registry why a", "journalctl -u b"},
		`Run "registry rm '/a" or "registry b'\''c'".`:       {`registry rm '/a" or "registry b'\''c'`},
		`Change it with "registry route set".`:               nil,
		`Add one with "registry route set NAME SERVICE".`:    nil,
		`Run "registry service set a --fail-open=VALUE".`:    nil,
		`Repeat "registry https enable".`:                    nil,
		`Set "https: false" in its lbsync.yaml.`:             nil,
	} {
		var got []string
		for _, p := range phrasesOf(remedy) {
			if p.IsComplete {
				got = append(got, p.Text)
			}
		}
		if !slices.Equal(got, want) {
			t.Errorf("%s: %q, want %q", remedy, got, want)
		}
	}
}

func TestProblemsHaveOwnIDs(t *testing.T) {
	t.Parallel()
	incidents := []status.Incident{{Text: "lb-1 is silent"}, {Text: "lb-2 is silent"}}
	shown := newProblems(incidents).Shown
	if shown[0].ID == shown[1].ID {
		t.Error("both have the id", shown[0].ID)
	}
}

// A service that has lost its last load balancer has no problem of its own.
func TestOutageWithoutOwnProblemComesFirst(t *testing.T) {
	t.Parallel()
	lost := row{service: &service{Service: &status.Service{Health: status.Outage, Worst: status.OK}}}
	degraded := row{service: &service{Service: &status.Service{Health: status.Degraded, Worst: status.Degraded, Balancers: 1}}}
	if lost.urgency() <= degraded.urgency() {
		t.Errorf("its urgency is %d", lost.urgency())
	}
}
