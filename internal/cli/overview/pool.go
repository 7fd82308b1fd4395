package overview

import (
	"cmp"
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"rollcall/internal/base/text"
	"rollcall/internal/model/hoststate"
	"rollcall/internal/model/pool"
)

// A PoolTable prints the hosts of a service as a table, and later those that have changed.
type PoolTable struct {
	w      io.Writer
	widths []int
	shown  map[string][]string
	helped map[pool.Reason]bool
}

// NewPoolTable returns a table on w.
func NewPoolTable(w io.Writer) *PoolTable { return &PoolTable{w: w, helped: map[pool.Reason]bool{}} }

// Print prints the header and all hosts the first time, and afterwards a line for each one that has changed. The time left does not
// count as a change.
func (t *PoolTable) Print(hosts []hoststate.Summary) error {
	var rows [][]string
	if t.shown == nil {
		rows = append(rows, []string{"HOST", "ADDRESS", "STATE", "WEIGHT", "LEFT", "SERVED BY", "NOTE"})
	}
	now := map[string][]string{}
	for _, h := range hosts {
		row := rowOf(h)
		h.Left = 0
		if now[h.Name] = rowOf(h); !slices.Equal(t.shown[h.Name], now[h.Name]) {
			rows = append(rows, row)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(t.shown)) {
		if now[name] == nil {
			rows = append(rows, rowOf(hoststate.Summary{Name: name, Addr: t.shown[name][1], State: hoststate.WordGone}))
		}
	}
	t.shown = now
	return t.write(rows)
}

// PrintHelp says once for each reason of a rejection what the right form is.
func (t *PoolTable) PrintHelp(w io.Writer, hosts []hoststate.Summary) {
	for _, h := range hosts {
		if reason := h.Rejection; reason.Help() != "" && !t.helped[reason] {
			t.helped[reason] = true
			fmt.Fprintf(w, "%s: %s\n", reason, reason.Help())
		}
	}
}

func rowOf(h hoststate.Summary) []string {
	weight, left, note := "", "", noteOf(h)
	if h.Weight > 0 {
		weight = strconv.Itoa(h.Weight)
	}
	if h.Left > 0 {
		left = text.Span(h.Left)
	}
	switch {
	case h.IsDrained && !h.Since.IsZero():
		note += ", since " + h.Since.Format(time.RFC3339)
	case !h.IsDrained && h.Rejection != "":
		note = string(h.Rejection)
	}
	row := []string{h.Name, h.Addr, h.Word(), weight, left, h.ServedBy, text.Printable(withCheck(note, h.Check))}
	for i, cell := range row[:len(row)-1] {
		row[i] = text.Printable(cmp.Or(cell, "-"))
	}
	return row
}

// write pads the cells to the widest ones so far.
func (t *PoolTable) write(rows [][]string) error {
	for _, row := range rows {
		t.widths = append(t.widths, make([]int, len(row)-len(t.widths))...)
		for i, cell := range row {
			t.widths[i] = max(t.widths[i], utf8.RuneCountInString(cell))
		}
	}
	for _, row := range rows {
		var line strings.Builder
		for i, cell := range row {
			fmt.Fprintf(&line, "%-*s  ", t.widths[i], cell)
		}
		if _, err := fmt.Fprintln(t.w, strings.TrimRight(line.String(), " ")); err != nil {
			return err
		}
	}
	return nil
}
