package measure

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"
)

// Others is the name of a figure that each turn has: what others took of the processors meanwhile.
const Others = "CPU of others %"

// attempts is how often a turn is tried on a machine that others use too.
const attempts = 3

// ErrDisturbed says that a turn failed because the load could not be kept up.
var ErrDisturbed = errors.New("the load could not be kept up")

// A Turn is what a system did in one round: figures by their names, which have the units.
type Turn map[string]float64

// AddTimes adds the median, the 99th percentile and the largest of some times: "NAME p50 ms", "NAME p99 ms", "NAME max ms".
func (t Turn) AddTimes(name string, times []time.Duration) {
	t[name+" p50 ms"], t[name+" p99 ms"], t[name+" max ms"] = Percentile(times, 50), Percentile(times, 99), Percentile(times, 100)
}

// A System is one of those that are compared.
type System struct {
	Name string
	Turn func(ctx context.Context, round int) (Turn, error)
}

// Rounds are the turns of some systems that do the same work.
type Rounds struct {
	Row     string // its name
	Work    string // what is done, for the report
	Columns []string
	Systems []System

	turns map[string][]Turn // by system
}

// Run has the systems take turns, each n times: A B A B and so on.
func (r *Rounds) Run(ctx context.Context, b *Bench, n int) error {
	for round := range n {
		if err := r.runRound(ctx, b, round, n); err != nil {
			return err
		}
	}
	return nil
}

// RunAndCompare is Run, followed by a Comparison of some figures.
func (r *Rounds) RunAndCompare(ctx context.Context, b *Bench, n int, report *Report, figures ...Figure) error {
	if err := r.Run(ctx, b, n); err != nil {
		return err
	}
	addRound := func(pair *Rounds, round int) error { return pair.runRound(ctx, b, round, maxRounds) }
	return Comparison{Rounds: r, Figures: figures, AddRound: addRound}.Run(report)
}

func (r *Rounds) runRound(ctx context.Context, b *Bench, round, n int) error {
	for _, s := range r.order(round) {
		t, err := b.Calmly(ctx, func() (Turn, error) { return s.Turn(ctx, round) })
		if err != nil {
			return fmt.Errorf("%s: %w", s.Name, err)
		}
		r.Add(s.Name, t)
		b.Say("%s: round %d of %d: %s: %s", r.Row, round+1, n, s.Name, r.describe(t))
	}
	return nil
}

// order lets the release go first in every other round, so that neither program gains by its place.
func (r *Rounds) order(round int) []System {
	systems := slices.Clone(r.Systems)
	if round%2 == 1 && len(systems) > 1 && systems[1].Name == Released {
		slices.Reverse(systems[:2])
	}
	return systems
}

// pair returns a copy with only the current and the released program.
func (r *Rounds) pair() *Rounds {
	pair := *r
	pair.Systems = r.Systems[:2]
	pair.turns = map[string][]Turn{Current: slices.Clone(r.turns[Current]), Released: slices.Clone(r.turns[Released])}
	return &pair
}

// Add notes a turn that was not made by Run.
func (r *Rounds) Add(system string, t Turn) {
	if r.turns == nil {
		r.turns = map[string][]Turn{}
	}
	r.turns[system] = append(r.turns[system], t)
}

func (r *Rounds) describe(t Turn) string {
	var all []string
	for _, c := range r.Columns {
		all = append(all, c+" "+Number(t[c]))
	}
	return strings.Join(all, ", ")
}

// Of returns a figure of a system, one per round.
func (r *Rounds) Of(system, figure string) []float64 {
	var all []float64
	for _, t := range r.turns[system] {
		all = append(all, t[figure])
	}
	return all
}

// Ratios divides a figure of one system by that of another, round by round.
func (r *Rounds) Ratios(system, by, figure string) []float64 {
	quotients, divisors := r.Of(system, figure), r.Of(by, figure)
	for i := range quotients {
		quotients[i] /= divisors[i]
	}
	return quotients
}

// Medians has a row for each system.
func (r *Rounds) Medians() Table {
	t := Table{Title: r.Work, Head: append([]string{"system"}, r.Columns...)}
	for _, s := range r.Systems {
		figures := make([]float64, len(r.Columns))
		for i, c := range r.Columns {
			figures[i] = Median(r.Of(s.Name, c))
		}
		t.AddFigures(s.Name, figures...)
	}
	return t
}

// Each has a row for each turn.
func (r *Rounds) Each() Table {
	t := Table{Title: r.Work, Head: append([]string{"system, round"}, r.Columns...)}
	for _, s := range r.Systems {
		for i, turn := range r.turns[s.Name] {
			figures := make([]float64, len(r.Columns))
			for i, c := range r.Columns {
				figures[i] = turn[c]
			}
			t.AddFigures(fmt.Sprintf("%s, %d", s.Name, i+1), figures...)
		}
	}
	return t
}

// Calmly does a turn when the machine is quiet, and again when others took more of its processors than they may. It returns
// the turn that was disturbed least, whatever its figures are.
func (b *Bench) Calmly(ctx context.Context, turn func() (Turn, error)) (Turn, error) {
	return b.leastDisturbed(func() (t Turn, err error) {
		_, others, err := b.watched(ctx, func() (err error) { t, err = turn(); return err })
		if err == nil {
			t[Others] = others
		}
		return t, err
	})
}

func (b *Bench) leastDisturbed(turn func() (Turn, error)) (Turn, error) {
	var best Turn
	var latest error
	for range attempts {
		t, err := turn()
		if errors.Is(err, ErrDisturbed) {
			latest = err
			b.Say("%v", err)
			continue
		}
		if err != nil {
			return nil, err
		}
		if best == nil || t[Others] < best[Others] {
			best = t
		}
		if b.Others >= 100 || best[Others] <= b.Others {
			return best, nil
		}
		b.Say("other processes used %.0f %% of the CPU", t[Others])
	}
	if best == nil {
		return nil, latest
	}
	return best, nil
}
