package measure

import (
	"context"
	"errors"
	"io"
	"math"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestVerdict(t *testing.T) {
	type rounds = []float64
	steady := rounds{100, 100, 100, 100, 100}
	for _, tt := range []struct {
		name              string
		figure            Figure
		current, released rounds
		want              verdict
	}{
		{"equal", Figure{}, steady, steady, noLoss},
		{"cheaper", Figure{}, rounds{50, 51, 49, 50, 52}, steady, noLoss},
		{"within the tolerance", Figure{}, rounds{119, 119, 119, 119, 119}, steady, noLoss},
		{"beyond the tolerance", Figure{}, rounds{121, 125, 119, 122, 124}, steady, clearLoss},
		{"too few rounds", Figure{}, rounds{200, 200, 200, 200}, steady[:4], unclear},
		{"two disturbed turns", Figure{}, rounds{100, 900, 100, 700, 100}, steady, noLoss},
		{"wide scatter", Figure{}, rounds{150, 105, 300, 130, 110}, steady, unclear},
		{"a loss while the machine's speed varies", Figure{}, rounds{150, 440, 80, 310, 150}, rounds{100, 300, 50, 200, 105}, clearLoss},
		{"a lower rate", Figure{HigherIsBetter: true}, rounds{50, 51, 49, 50, 52}, steady, clearLoss},
		{"a higher rate", Figure{HigherIsBetter: true}, steady, rounds{50, 51, 49, 50, 52}, noLoss},
		{"near zero", Figure{Slack: 1}, rounds{0.1, 0.1, 0.1, 0.1, 0.1}, rounds{0, -2, 0.01, 0, -1}, noLoss},
		{"both zero", Figure{}, rounds{0}, rounds{0}, noLoss},
		{"up from zero", Figure{}, steady, rounds{0, 0, -1, 0, 0}, clearLoss},
		{"not measured", Figure{}, rounds{math.NaN()}, steady[:1], unclear},
	} {
		if got := judge(tt.figure.timesWorse(tt.current, tt.released)); got != tt.want {
			t.Errorf("%s: got %q, want %q", tt.name, got, tt.want)
		}
	}
}

func TestRunAgainstRelease(t *testing.T) {
	for _, tt := range []struct {
		name      string
		costs     []float64 // of the current program, in a cycle; the release's are 1
		failingAt int       // the turn that violates a condition, from 1
		turns     string
		reportHas string
		fails     bool
	}{
		{"a missed goal", []float64{1}, 0, "CR", "goals not reached: 1 of 1", false},
		{"a disturbed turn", []float64{3, 1, 1}, 0, "CRRCCR", "| 3 | no loss |", false},
		{"noise", []float64{3, 0.5}, 0, strings.Repeat("CRRC", 5), "| 10 | unclear |", false},
		{"a loss", []float64{2}, 0, "CRRCCRRCCR", "| 5 | LOSS |", true},
		{"a failed request", []float64{1}, 1, "CR", "no loss", true},
		{"a failed request of the release", []float64{1}, 2, "CR", "no loss", false},
		{"a failed request in a repetition", []float64{3, 1, 1}, 4, "CRRCCR", "no loss", true},
	} {
		var turns string
		suite := func(b *Bench) Suite {
			b.Others = 100
			run := func(_ context.Context, r *Report) error {
				if b.Registry == b.Release {
					r.Track("ms", 1, 0)
					turns += "R"
				} else {
					r.Track("ms", tt.costs[len(turns)/2%len(tt.costs)], 0)
					turns += "C"
				}
				if len(turns) == tt.failingAt {
					r.Fail(errors.New("a request failed"))
				}
				r.Figures.Add(AtMost(0).Verdict(1))
				return os.Mkdir(filepath.Join(b.Dir, "row"), 0o755)
			}
			return Suite{ComparesRelease: true, Rows: []Row{{Name: "row", Run: run}}}
		}
		var out strings.Builder
		err := Run(t.Context(), "test", suite, []string{"-registry", os.Args[0], "-release", "sh", "-dir", t.TempDir()}, &out, io.Discard)
		if turns != tt.turns || (err != nil) != tt.fails || !strings.Contains(out.String(), tt.reportHas) {
			t.Errorf("%s: turns %s, error %v, report:\n%s", tt.name, turns, err, &out)
		}
	}
}
