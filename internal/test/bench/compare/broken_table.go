package compare

import (
	"fmt"
	"slices"
	"strconv"

	"rollcall/internal/test/bench/measure"
)

// A loss counts failed requests.
type loss struct{ gets, posts int }

func (l loss) total() int { return l.gets + l.posts }

func (l loss) String() string { return fmt.Sprintf("%d + %d", l.gets, l.posts) }

// A result is one day of one side.
type result struct {
	lost loss
	seen record
	// checkRate is the health checks per host and second before the fault.
	checkRate float64
}

// brokenTable has a column for each side.
func brokenTable(sides []*side, days []badDay, rounds int) measure.Table {
	t := measure.Table{
		Title: fmt.Sprintf("Lost GETs + POSTs of %d requests in the %s after a fault, with %d hosts; median of %d rounds", dayVisits, dayLength, sharedHosts, rounds),
		Head:  []string{"day"},
	}
	for _, s := range sides {
		t.Head = append(t.Head, s.name)
	}
	add := func(name string, cell func(*side) string) {
		row := []string{name}
		for _, s := range sides {
			row = append(row, cell(s))
		}
		t.Add(row...)
	}
	for i, d := range days {
		add(d.name, func(s *side) string { return medianLoss(s.results[d.name]).String() })
		if d.inSum && (i+1 == len(days) || !days[i+1].inSum) {
			add("**sum** (range of the rounds)", func(s *side) string { return sumCell(s, days[:i+1], rounds) })
		}
	}
	add("POSTs that ran twice, in all rounds", repeatedPostsCell)
	add("health checks per well host and second", checkRateCell)
	add("seconds to the last request: check fails", func(s *side) string { return lastRequestCell(s, false) })
	add("seconds to the last request: host hangs", func(s *side) string { return lastRequestCell(s, true) })
	return t
}

// medianLoss returns that of the round with the middle total. Of two in the middle, it is the worse one.
func medianLoss(rounds []result) loss {
	sorted := slices.SortedFunc(slices.Values(rounds), func(a, b result) int { return a.lost.total() - b.lost.total() })
	return sorted[len(sorted)/2].lost
}

func sumCell(s *side, days []badDay, rounds int) string {
	sums := make([]float64, rounds)
	for _, d := range days {
		for round, r := range s.results[d.name] {
			sums[round] += float64(r.lost.total())
		}
	}
	return fmt.Sprintf("**%g** (%g–%g)", measure.Median(sums), slices.Min(sums), slices.Max(sums))
}

func repeatedPostsCell(s *side) string {
	n := 0
	for _, rounds := range s.results {
		for _, r := range rounds {
			n += r.seen.repeatedPosts()
		}
	}
	return strconv.Itoa(n)
}

func checkRateCell(s *side) string {
	var rates []float64
	for _, rounds := range s.results {
		for _, r := range rounds {
			rates = append(rates, r.checkRate)
		}
	}
	return fmt.Sprintf("%.1f", measure.Median(rates))
}

// lastRequestCell is the median over the broken hosts that fail their checks, either by hanging or immediately. A host that refuses
// connections sees no requests, and does not count.
func lastRequestCell(s *side, hanging bool) string {
	var seconds []float64
	for _, d := range badDays {
		if d.page == works || d.check == works || (d.check == hangs) != hanging {
			continue
		}
		for _, r := range s.results[d.name] {
			for _, last := range r.seen.last[:d.hosts] {
				seconds = append(seconds, last.Seconds())
			}
		}
	}
	return measure.Number(measure.Median(seconds))
}
