package compare

import (
	"fmt"
	"slices"
	"strconv"
	"time"

	"rollcall/internal/test/bench/measure"
)

// daySums has the row that follows the last day of a group.
var daySums = map[dayGroup]struct {
	name   string
	groups []dayGroup
}{
	shortFault: {"short days", []dayGroup{shortFault}},
	otherFault: {"days with a broken host", []dayGroup{shortFault, otherFault}},
	noFault:    {"days without a broken host", []dayGroup{noFault}},
}

func inGroups(days []badDay, groups ...dayGroup) []badDay {
	return slices.DeleteFunc(slices.Clone(days), func(d badDay) bool { return !slices.Contains(groups, d.group) })
}

// loss adds up the medians of some days.
func (s *side) loss(days ...badDay) (sum float64) {
	for _, d := range days {
		sum += measure.Median(s.lost[d.key])
	}
	return sum
}

// table has a column for each side.
func (b *brokenBench) table(days []badDay, took time.Duration) measure.Table {
	t := measure.Table{
		Title: fmt.Sprintf("Requests without a 200 within %s, with %d hosts; median of %d rounds", visitTimeout, len(allHosts), b.rounds),
		Head:  []string{"day", "requests"},
	}
	for _, s := range b.sides {
		t.Head = append(t.Head, s.name)
	}
	add := func(name, requests string, cell func(*side) string) {
		row := []string{name, requests}
		for _, s := range b.sides {
			row = append(row, cell(s))
		}
		t.Add(row...)
	}
	for i, d := range days {
		sent := d.counted()
		add(d.name, fmt.Sprintf("%g in %g s", sent.rate*sent.seconds, sent.seconds), func(s *side) string { return fmt.Sprint(s.loss(d)) })
		sum, hasSum := daySums[d.group]
		if hasSum && len(inGroups(days[i+1:], d.group)) == 0 {
			parts := inGroups(days, sum.groups...)
			name := fmt.Sprintf("**sum of the %d %s**", len(parts), sum.name)
			add(name, "", func(s *side) string { return fmt.Sprintf("**%g**", s.loss(parts...)) })
		}
	}
	add("POSTs that ran twice, in all rounds", "", func(s *side) string { return strconv.Itoa(b.seen.of(s.net).repeatedPosts) })
	add("health checks per host and second", "", func(s *side) string {
		return fmt.Sprintf("%.1f", float64(b.seen.of(s.checker).checks)/float64(len(allHosts))/took.Seconds())
	})
	return t
}

// misses returns the reasons why the run fails. It compares Rollcall with the peers only if all days with a broken host have run.
func (b *brokenBench) misses(days []badDay) (all []string) {
	if len(b.starved) > 0 {
		all = append(all, fmt.Sprint("this machine could not keep the rate on ", b.starved))
	}
	ours := b.side(judgedSide)
	if ours == nil {
		return all
	}
	for _, d := range days {
		if lost := ours.loss(d); lost > float64(d.limit) {
			all = append(all, fmt.Sprintf("%s: lost %g, limit %d", d.key, lost, d.limit))
		}
	}
	if lost := ours.loss(inGroups(days, shortFault)...); lost > shortLimit {
		all = append(all, fmt.Sprintf("short days: lost %g, limit %d", lost, shortLimit))
	}
	broken := inGroups(days, shortFault, otherFault)
	isComplete := len(broken) == len(inGroups(badDays, shortFault, otherFault))
	for _, peer := range []*side{b.side(tunedTraefik), b.side(tunedCaddy)} {
		if isComplete && peer != nil && ours.loss(broken...) >= peer.loss(broken...) {
			all = append(all, fmt.Sprintf("days with a broken host: lost %g, %s %g", ours.loss(broken...), peer.name, peer.loss(broken...)))
		}
	}
	if b.seen.of(ours.net).repeatedPosts > 0 {
		all = append(all, "a POST ran twice")
	}
	return all
}
