package measure

import (
	"context"
	"fmt"
	"slices"
	"strconv"
)

// Current and Released name the two systems that a Comparison judges. They are the first two of their Rounds.
const (
	Current  = "registry"
	Released = "release"
)

// A Comparison judges some figures of rounds in which the current and the released program took turns.
type Comparison struct {
	Rounds   *Rounds
	Figures  []Figure
	AddRound func(pair *Rounds, round int) error // runs both programs once more, and adds their turns to pair
}

// Run adds rounds while a figure is unclear, and reports the verdicts. It does nothing if the release had no turn.
func (c Comparison) Run(report *Report) error {
	if len(c.Rounds.turns[Released]) == 0 {
		return nil
	}
	pair := c.Rounds.pair()
	timesWorse := func(f Figure) []float64 { return f.timesWorse(pair.Of(Current, f.Name), pair.Of(Released, f.Name)) }
	isUnclear := func(f Figure) bool { return judge(timesWorse(f)) == unclear }
	for round := len(pair.turns[Released]); round < maxRounds && slices.ContainsFunc(c.Figures, isUnclear); round++ {
		if err := c.AddRound(pair, round); err != nil {
			return err
		}
	}
	for _, f := range c.Figures {
		ratios := timesWorse(f)
		found := judge(ratios)
		cells := []string{pair.Row, f.Name, Number(Median(pair.Of(Current, f.Name))), Number(Median(pair.Of(Released, f.Name)))}
		report.compared = append(report.compared, slices.Concat(cells, Middle(ratios), []string{strconv.Itoa(len(ratios)), string(found)}))
		if found == clearLoss {
			report.Fail(fmt.Errorf("row %s: %s is %s times worse than in the release", pair.Row, f.Name, Number(Median(ratios))))
		}
	}
	return nil
}

// compareRow runs a row that tracks costs again with the release, and judges them. Of each repetition, only the costs and the
// failures of the current program reach the report.
func (b *Bench) compareRow(ctx context.Context, row Row, report *Report) error {
	if b.Release == "" || len(report.tracked) == 0 {
		return nil
	}
	programs := map[string]string{Current: b.Registry, Released: b.Release}
	repeat := func(rounds *Rounds, systems []System) error {
		for _, s := range systems {
			b.Say("%s: again with %s", row.Name, programs[s.Name])
			var repeated Report
			if err := b.runWith(ctx, programs[s.Name], row, &repeated); err != nil {
				return fmt.Errorf("%s: %w", s.Name, err)
			}
			rounds.Add(s.Name, repeated.costs)
			if s.Name == Current {
				report.failures = append(report.failures, repeated.failures...)
			}
		}
		return nil
	}
	rounds := &Rounds{Row: row.Name, Systems: []System{{Name: Current}, {Name: Released}}}
	rounds.Add(Current, report.costs)
	if err := repeat(rounds, rounds.Systems[1:]); err != nil {
		return err
	}
	addRound := func(pair *Rounds, round int) error { return repeat(pair, pair.order(round)) }
	return Comparison{Rounds: rounds, Figures: report.tracked, AddRound: addRound}.Run(report)
}

// runWith runs a row with a program as Registry, and an empty directory as Dir.
func (b *Bench) runWith(ctx context.Context, program string, row Row, report *Report) error {
	previous := *b
	defer func() { *b = previous }()
	b.Registry = program
	if err := b.makeDir(); err != nil {
		return err
	}
	defer b.removeDir()
	if err := b.waitCalm(ctx); err != nil {
		return err
	}
	return row.Run(ctx, report)
}
