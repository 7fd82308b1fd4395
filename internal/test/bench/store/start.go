package store

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"rollcall/internal/test/bench/measure"
)

// startLimit is what the row "start" allows, in seconds.
const startLimit = 10

// runStart is the row that times how long a registry with many entries on disk takes until it is ready, after a kill and
// after an orderly end in turn.
func (b *bench) runStart(ctx context.Context, report *measure.Report) error {
	s, err := b.start(ctx, b.registryLauncher())
	if err != nil {
		return err
	}
	defer s.stop()
	if err := fill(ctx, []*server{s}, b.stored, storedEntry); err != nil {
		return err
	}
	ready, kill, end := "ready after s", "after kill -9", "after an orderly end"
	rounds := measure.Rounds{
		Row: "start", Work: fmt.Sprintf("start with %d entries on disk", b.stored), Columns: []string{ready, "resident MB"},
		Systems: []measure.System{
			{Name: kill, Turn: func(ctx context.Context, _ int) (measure.Turn, error) { return b.startAgain(ctx, s, s.Kill) }},
			{Name: end, Turn: func(ctx context.Context, _ int) (measure.Turn, error) { return b.startAgain(ctx, s, s.Stop) }},
		},
	}
	if err := rounds.Run(ctx, b.Bench, (b.rounds+1)/2); err != nil {
		return err
	}
	times := slices.Concat(rounds.Of(kill, ready), rounds.Of(end, ready))
	report.Track(ready, measure.Median(times), 0)
	target := measure.AtMost(startLimit)
	report.Figures.Add(slices.Concat([]string{rounds.Work, "none", "seconds until ready"}, target.Judge(times), []string{""})...)
	report.Details = append(report.Details, rounds.Each())
	return nil
}

func (b *bench) startAgain(ctx context.Context, s *server, end func()) (measure.Turn, error) {
	end()
	began := time.Now()
	if err := s.Restart(ctx); err != nil {
		return nil, err
	}
	if err := s.waitReady(ctx); err != nil {
		return nil, err
	}
	took := time.Since(began)
	if err := checkSome(ctx, s, b.stored, storedEntry); err != nil {
		return nil, err
	}
	resident, _, err := s.Memory()
	return measure.Turn{"ready after s": took.Seconds(), "resident MB": resident / (1 << 20)}, err
}

// storedEntry is shared configuration in directories of 1,000.
func storedEntry(i int) request {
	return putRequest(fmt.Sprintf("/v2/keys/stored/%d/entry-%010d", i/1000, i), fmt.Sprintf("value=%010d", i))
}

// checkSome reads some of n entries back, the last one among them. A listing of all would itself cost memory.
func checkSome(ctx context.Context, s *server, n int, of func(i int) request) error {
	for i := n - 1; i >= 0; i -= 1 + n/100 {
		r := of(i)
		a, err := s.ask(ctx, getRequest(r.path))
		if err != nil {
			return err
		}
		value, ttl, _ := strings.Cut(strings.TrimPrefix(r.form, "value="), "&")
		if a.Node.Value != value || (a.Node.TTL > 0) != (ttl != "") {
			return fmt.Errorf("entry %d: want %s, got %+v", i, r.form, *a.Node)
		}
	}
	return nil
}
