package haproxy

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"rollcall/lbsync/internal/haproxyapi"
)

// A table is a reply with rows below a header such as "# name,name...".
type table struct {
	command   string
	separator byte
	columns   []string // those to read
}

// A record is one row of a table. It keeps the first error.
type record struct {
	table  table
	header []string
	places []int // of the table's columns in the header
	row    tableRow
	err    error
}

// split returns the names of all columns, and the rows. A reply without an empty line at its end was cut off.
func (t table) split(reply string) (header []string, rows string, err error) {
	body, ok := strings.CutPrefix(reply, "# ")
	body, complete := strings.CutSuffix(body, "\n\n")
	if !ok || !complete {
		return nil, "", &haproxyapi.ReplyError{Command: t.command, Reply: reply}
	}
	names, rows, _ := strings.Cut(body, "\n")
	return strings.Split(names, string(t.separator)), rows, nil
}

// places returns the positions of the columns in a header, -1 for those that are missing.
func (t table) places(header []string) []int {
	places := make([]int, len(t.columns))
	for i, column := range t.columns {
		places[i] = slices.Index(header, column)
	}
	return places
}

// read calls f for each row.
func (t table) read(reply string, f func(*record)) error {
	header, rows, err := t.split(reply)
	if err != nil {
		return err
	}
	r := record{table: t, header: header, places: t.places(header)}
	if i := slices.Index(r.places, -1); i >= 0 {
		return fmt.Errorf("%s: missing column %s", t.command, t.columns[i])
	}
	fields := slices.Max(r.places) + 1
	for line := range strings.Lines(rows) {
		if !r.row.cut(line, t.separator, fields) {
			return &haproxyapi.ReplyError{Command: t.command, Reply: line}
		}
		if f(&r); r.err != nil {
			return fmt.Errorf("%s: %w", t.command, r.err)
		}
	}
	return nil
}

func (r *record) text(column string) string {
	return r.row.field(r.places[slices.Index(r.table.columns, column)])
}

// number returns the number in a column, 0 for an empty field.
func (r *record) number(column string) int {
	text := r.text(column)
	if text == "" {
		return 0
	}
	n, err := strconv.Atoi(text)
	if err != nil && r.err == nil {
		r.err = fmt.Errorf("column %s: %w", column, err)
	}
	return n
}

// optional returns the text in a column that is not among the table's; empty if the reply lacks it.
func (r *record) optional(column string) string {
	place := slices.Index(r.header, column)
	if place >= len(r.row.ends) {
		r.row.cut(r.row.line, r.table.separator, place+1)
	}
	return r.row.field(place)
}

// A tableRow is a line with the positions of its first fields. An idle lbsync spends most of its time on thousands of them, so nothing is
// copied.
type tableRow struct {
	line string
	ends []int
}

// cut finds the first n fields of a line, and reports whether it has as many.
func (r *tableRow) cut(line string, separator byte, n int) bool {
	line = strings.TrimSuffix(line, "\n")
	ends, found := slices.Grow(r.ends[:0], n)[:n], 0
	for at := 0; at < len(line) && found < len(ends); at++ {
		c, step := line[at], 0
		if c == '"' { // HAProxy quotes texts of checks. A doubled quote is read as the end of one text and the start of the next.
			at += 1 + strings.IndexByte(line[at+1:], '"')
		}
		if c == separator { // This form needs no jump, which the CPU could not predict.
			step = 1
		}
		ends[found] = at
		found += step
	}
	if found < n {
		ends[found] = len(line)
		found++
	}
	r.line, r.ends = line, ends[:found]
	return found == n
}

// field returns a field without its quotes; empty if the row lacks it.
func (r *tableRow) field(place int) string {
	if place < 0 || place >= len(r.ends) {
		return ""
	}
	from := 0
	if place > 0 {
		from = r.ends[place-1] + 1
	}
	text := r.line[from:r.ends[place]]
	if len(text) >= 2 && text[0] == '"' {
		return strings.ReplaceAll(text[1:len(text)-1], `""`, `"`)
	}
	return text
}
