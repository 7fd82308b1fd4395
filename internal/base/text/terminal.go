package text

import (
	"cmp"
	"fmt"
	"io"
	"regexp"
	"strconv"
	"strings"
	"text/tabwriter"
	"unicode/utf8"
)

// Printable returns a text of one line without what a terminal takes for a command or does not show: these characters are written as
// Go does in a string, such as \x1b. Use it for keys, names and messages that others wrote.
func Printable(s string) string { return Escape(s, "") }

// A Terminal is a stream that a person reads. It writes characters that a terminal takes for commands as [Printable] does, but for tabs
// and line feeds.
type Terminal struct{ stream io.Writer }

// NewTerminal returns a Terminal that writes to a stream.
func NewTerminal(stream io.Writer) Terminal { return Terminal{stream} }

// Write writes whole characters only: one whose bytes come in two calls is shown as bytes.
func (t Terminal) Write(p []byte) (int, error) {
	if _, err := io.WriteString(t.stream, Escape(string(p), "\t\n")); err != nil {
		return 0, err
	}
	return len(p), nil
}

// Raw returns the stream below a Terminal or a [Redactor], for text with colors that is printable otherwise, and for other programs.
// It returns any other stream as it is.
func Raw(w io.Writer) io.Writer {
	switch wrapper := w.(type) {
	case Terminal:
		return wrapper.stream
	case Redactor:
		return Raw(wrapper.Stream)
	}
	return w
}

var control = regexp.MustCompile(`[^\P{Cc}\t]`)

// Line returns a text that has a line of its own, such as a key, so that it cannot look like two. A pipe often ends at a terminal too, but
// scripts pass keys on, so there it escapes only control characters other than the tab.
func Line(w io.Writer, s string) string {
	if _, is := w.(Terminal); is {
		return Printable(s)
	}
	return control.ReplaceAllStringFunc(s, Printable)
}

// Escape is [Printable] that leaves the characters of keep as they are.
func Escape(s, keep string) string {
	var out strings.Builder
	for i, r := range s {
		switch {
		case r == utf8.RuneError && !strings.HasPrefix(s[i:], string(r)):
			out.WriteString(`\x` + strconv.FormatUint(uint64(s[i]), 16))
		case strconv.IsGraphic(r) || strings.ContainsRune(keep, r):
			out.WriteRune(r)
		default:
			quoted := strconv.QuoteRune(r)
			out.WriteString(quoted[1 : len(quoted)-1])
		}
	}
	return out.String()
}

// PrintTable aligns rows, with a dash for each empty cell but the last.
func PrintTable(w io.Writer, rows [][]string) error {
	var aligned strings.Builder
	table := tabwriter.NewWriter(&aligned, 0, 0, 2, ' ', 0)
	for _, row := range rows {
		for _, cell := range row[:len(row)-1] {
			fmt.Fprint(table, Printable(cmp.Or(cell, "-")), "\t")
		}
		fmt.Fprintln(table, Printable(row[len(row)-1]))
	}
	err := table.Flush()
	for line := range strings.Lines(aligned.String()) {
		if err == nil {
			_, err = fmt.Fprintln(w, strings.TrimRight(line, " \n"))
		}
	}
	return err
}
