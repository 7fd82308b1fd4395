// Package text has what several parts of the program print in the same way.
package text

import (
	"cmp"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"
)

// Count returns a number of things: 1 key, 2 keys.
func Count(n int, thing string) string {
	if n != 1 {
		thing += "s"
	}
	return fmt.Sprintf("%d %s", n, thing)
}

// List joins at most so many names, and counts the others.
func List(names []string, most int) string {
	if len(names) > most {
		return fmt.Sprintf("%s and %d more", List(names[:most], most), len(names)-most)
	}
	return strings.Join(names, ", ")
}

// Span returns a duration with one unit: 12s, 5m, 3h, 4d.
func Span(d time.Duration) string {
	switch d = max(d, 0); {
	case d < 2*time.Minute:
		return fmt.Sprintf("%ds", int(d.Seconds()))
	case d < 2*time.Hour:
		return fmt.Sprintf("%dm", int(d.Minutes()))
	case d < 48*time.Hour:
		return fmt.Sprintf("%dh", int(d.Hours()))
	}
	return fmt.Sprintf("%dd", int(d.Hours()/24))
}

// Shorten keeps a hostile key from filling the log; the handler quotes what is left.
func Shorten(key string) string {
	const most = 128
	if len(key) > most {
		return key[:most] + "..."
	}
	return key
}

// ShellWord returns a text as a shell takes it for one word, for commands to copy.
func ShellWord(s string) string {
	isPlain := func(r rune) bool {
		return r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z' || r >= '0' && r <= '9' || strings.ContainsRune("/._-:,@%+=", r)
	}
	if s != "" && !strings.ContainsFunc(s, func(r rune) bool { return !isPlain(r) }) {
		return s
	}
	return "'" + strings.ReplaceAll(s, "'", `'\''`) + "'"
}

// Clock returns the time of a day if that is today, and the day otherwise: 15:04:05, Jan 2 15:04 or Jan 2 2006.
func Clock(t, now time.Time) string {
	t, now = t.UTC(), now.UTC()
	switch {
	case t.IsZero():
		return ""
	case t.Truncate(24 * time.Hour).Equal(now.Truncate(24 * time.Hour)):
		return t.Format(time.TimeOnly)
	case t.Year() == now.Year():
		return t.Format("Jan 2 15:04")
	}
	return t.Format("Jan 2 2006")
}

// Counts returns how many things are in each state, such as "3 up, 1 not ready". The normal state comes first.
func Counts(byState map[string]int, normal string) string {
	var parts []string
	for _, state := range slices.Sorted(maps.Keys(byState)) {
		if part := fmt.Sprintf("%d %s", byState[state], strings.ReplaceAll(state, "_", " ")); state == normal {
			parts = slices.Insert(parts, 0, part)
		} else {
			parts = append(parts, part)
		}
	}
	return cmp.Or(strings.Join(parts, ", "), "none")
}

var leadingZeros = regexp.MustCompile(`^([+-]?)0[0_]*(\d[\d_]*)$`)

// Decimal returns an integer without the leading zeros that make it octal in Go and YAML. It returns any other text unchanged.
func Decimal(number string) string { return leadingZeros.ReplaceAllString(number, "$1$2") }
