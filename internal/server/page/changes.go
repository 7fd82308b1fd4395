package page

import (
	"fmt"
	"slices"
	"strings"
)

// maxChanges is how many elements one event changes: few enough that the browser can answer its user in between.
const maxChanges = 50

// changesOf returns the texts of the events that have htmx turn one view into another. Rows keep their order, since those of both are
// sorted in the same way.
func changesOf(from, to *view) []string {
	if from == nil || !slices.EqualFunc(from.tables, to.tables, func(a, b table) bool { return a.id == b.id }) {
		return []string{partial("fleet", "innerMorph", to.html())}
	}
	var all []string
	replace := func(before, after element) {
		if before != after {
			all = append(all, partial(after.id, "outerMorph", after.html))
		}
	}
	replace(from.summary, to.summary)
	for i, t := range to.tables {
		replace(from.tables[i].caption, t.caption)
		replace(from.tables[i].head, t.head)
		all = append(all, rowChanges(from.tables[i], t)...)
	}
	var events []string
	for some := range slices.Chunk(all, maxChanges) {
		events = append(events, strings.Join(some, "\n"))
	}
	return events
}

// rowChanges returns the changes of the rows of a table.
func rowChanges(from, to table) []string {
	before := make(map[string]element, len(from.rows))
	for _, row := range from.rows {
		before[row.id] = row
	}
	var all, added []string
	place, swap := to.id, "afterbegin" // of the added ones
	insert := func() {
		if len(added) > 0 {
			all = append(all, partial(place, swap, strings.Join(added, "\n")))
			added = nil
		}
	}
	for _, row := range to.rows {
		old, there := before[row.id]
		if !there {
			added = append(added, row.html)
			continue
		}
		insert()
		if old != row {
			all = append(all, partial(row.id, "outerMorph", row.html))
		}
		delete(before, row.id)
		place, swap = row.id, "afterend"
	}
	insert()
	for _, row := range from.rows {
		if _, gone := before[row.id]; gone {
			all = append(all, partial(row.id, "delete", ""))
		}
	}
	return all
}

// partial returns a change of one element as htmx reads it.
func partial(id, swap, html string) string {
	return fmt.Sprintf(`<hx-partial hx-target="#%s" hx-swap="%s">%s</hx-partial>`, id, swap, html)
}
