package compare

import (
	"context"
	"fmt"
	"io"
	"math"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"rollcall/internal/test/bench/measure"
)

func TestTimeCalm(t *testing.T) {
	for name, c := range map[string]struct {
		at   func(second int) unrest
		want string
	}{
		"nothing happens":        {func(int) unrest { return unrest{} }, "0"},
		"a few connections":      {func(s int) unrest { return unrest{opened: float64(3 * s)} }, "0"},
		"many connections":       {func(s int) unrest { return unrest{opened: float64(50 * min(s, 7))} }, "7"},
		"a handshake waits":      {func(s int) unrest { return unrest{unanswered: max(0, 13-s)} }, "12"},
		"a late, brief failure":  {func(s int) unrest { return unrest{failed: min(s/9, 1), recovered: min(s/9, 1)} }, "9"},
		"one host never returns": {func(int) unrest { return unrest{failed: 300, recovered: 299} }, "NaN"},
	} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			read := func(context.Context) (unrest, error) { return c.at(int(time.Since(began).Seconds())), nil }
			got, err := timeCalm(t.Context(), 300, read)
			if err != nil || fmt.Sprint(got) != c.want {
				t.Errorf("%s: calm after %v s, %v; want %s", name, got, err, c.want)
			}
		})
	}
}

func TestOnlyThisTreeFailsAStorm(t *testing.T) {
	collapse := measure.Turn{untilCalm: math.NaN()}
	for side, fails := range map[string]bool{treeSide: true, releaseSide: false, mixedSide: false} {
		row := measure.Row{Name: "restart", Run: func(_ context.Context, report *measure.Report) error {
			turns := map[string]measure.Turn{treeSide: {}}
			turns[side] = collapse
			reportStorm(report, "restart", turns)
			return nil
		}}
		suite := func(b *measure.Bench) measure.Suite {
			b.Others = 100
			return measure.Suite{Rows: []measure.Row{row}}
		}
		err := measure.Run(t.Context(), "storm", suite, []string{"-registry=sh", "-dir", t.TempDir()}, io.Discard, io.Discard)
		if fails != (err != nil) || fails && !strings.Contains(err.Error(), untilCalm) {
			t.Errorf("%s collapses: %v", side, err)
		}
	}
}
