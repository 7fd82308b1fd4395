package page

import (
	"fmt"
	"slices"
	"strings"
)

// maxChanges is how many elements one event changes: few enough that the browser can answer its user in between.
const maxChanges = 50

// changesOf returns the texts of the events that have htmx turn one view into another. Items keep their order, since those of both are
// sorted in the same way.
func changesOf(from, to *view) []string {
	if from == nil || !slices.EqualFunc(from.blocks, to.blocks, func(a, b block) bool { return a.id == b.id }) {
		return []string{partial("fleet", "innerMorph", to.html())}
	}
	var all []string
	replace := func(before, after element) {
		if before != after {
			all = append(all, partial(after.id, "outerMorph", after.html))
		}
	}
	for i, after := range to.blocks {
		before := from.blocks[i]
		replace(before.lead, after.lead)
		for j, part := range after.parts {
			replace(before.parts[j], part)
		}
		all = append(all, itemChanges(before, after)...)
	}
	var events []string
	for some := range slices.Chunk(all, maxChanges) {
		events = append(events, strings.Join(some, "\n"))
	}
	return events
}

// itemChanges returns the changes of the items of a block.
func itemChanges(from, to block) []string {
	before := make(map[string]element, len(from.items))
	for _, item := range from.items {
		before[item.id] = item
	}
	var all, added []string
	place, swap := to.id, "afterbegin" // of the added ones
	insert := func() {
		if len(added) > 0 {
			all = append(all, partial(place, swap, strings.Join(added, "\n")))
			added = nil
		}
	}
	for _, item := range to.items {
		old, there := before[item.id]
		if !there {
			added = append(added, item.html)
			continue
		}
		insert()
		if old != item {
			all = append(all, partial(item.id, "outerMorph", item.html))
		}
		delete(before, item.id)
		place, swap = item.id, "afterend"
	}
	insert()
	for _, item := range from.items {
		if _, gone := before[item.id]; gone {
			all = append(all, partial(item.id, "delete", ""))
		}
	}
	return all
}

// partial returns a change of one element as htmx reads it.
func partial(id, swap, html string) string {
	return fmt.Sprintf(`<hx-partial hx-target="#%s" hx-swap="%s">%s</hx-partial>`, id, swap, html)
}
