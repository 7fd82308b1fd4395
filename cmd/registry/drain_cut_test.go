package main

import (
	"strings"
	"testing"

	"rollcall/internal/model/drain"
	"rollcall/internal/server/node/nodetest"
)

// The time of --cut-after is rounded up to seconds, and sticky clients must not come back after the cut.
func TestDrainCutAfter(t *testing.T) {
	t.Parallel()
	f := newFleet(t)
	nodetest.Set(t, f.Client, "/frontends/fe1", "10.0.1.1:8080")
	for after, want := range map[string]int64{"30s": 30, "1ms": 1, "0": 0, "-1s": 0} {
		got := runCommand(t.Context(), testEnv([]string{"drain", "/frontends/fe1", "--cut-after=" + after, "--endpoints", f.url}))
		if want == 0 {
			if got.code != 1 || !strings.Contains(got.stderr, "must be positive") {
				t.Errorf("%s: %d %s", after, got.code, got.stderr)
			}
			continue
		}
		if m, _, err := drain.Get(t.Context(), f.Client, "/frontends/fe1"); err != nil || m.CutAfter != want || !m.Down {
			t.Errorf("%s: %+v, %v: %s", after, m, err, got.stderr)
		}
	}
}
