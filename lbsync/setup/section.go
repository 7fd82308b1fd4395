package setup

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"rollcall/internal/fleet/route/haproxyrules"
	"rollcall/lbsync/haproxy"
)

// A section is one of HAProxy's, with its file.
type section struct {
	haproxy.Section
	file *ownFile
	// defaults is the defaults section that it inherits from, or nil.
	defaults *section
	// conditional is true if HAProxy may skip it or some of its lines, or if that may change its defaults.
	conditional bool
}

// sectionsOf returns the sections of all files, without directives such as ".if", and without the choices of routes.
func sectionsOf(files []*ownFile) (all []*section) {
	var defaults []*section
	for _, file := range files {
		skippable := conditionalRows(file)
		for _, parsed := range haproxy.Sections(file.text) {
			s := &section{Section: parsed, file: file}
			s.Lines = slices.DeleteFunc(s.Lines, func(l haproxy.Line) bool {
				return strings.HasPrefix(l.Words[0], ".") || haproxyrules.FollowsRoutes(l.Words)
			})
			for _, d := range defaults {
				if s.from() == d.name() && d.name() != "" || s.from() == "" && s.isProxy() {
					s.defaults = d
				}
			}
			s.conditional = skippable[s.Head.Number-1] || s.defaults != nil && s.defaults.conditional ||
				slices.ContainsFunc(s.Lines, func(l haproxy.Line) bool { return skippable[l.Number-1] })
			if s.Kind() == "defaults" {
				defaults = append(defaults, s)
			}
			all = append(all, s)
		}
	}
	return all
}

// conditionalRows reports for each row of a file whether it stands between ".if" and ".endif".
func conditionalRows(file *ownFile) (inside []bool) {
	depth := 0
	for _, row := range file.rows {
		switch first := append(strings.Fields(row), "")[0]; {
		case first == ".if":
			depth++
		case strings.HasPrefix(first, ".endif"):
			depth--
		}
		inside = append(inside, depth > 0)
	}
	return inside
}

func (s *section) isProxy() bool {
	return s.Kind() == "frontend" || s.Kind() == "backend" || s.Kind() == "listen"
}

func (s *section) hasServers() bool { return s.isProxy() && slices.ContainsFunc(s.Lines, isServer) }

// listens reports whether clients connect to it. A listen section without a bind line is a backend.
func (s *section) listens() bool { return about(s.Lines, "bind") != nil }

// name is empty for a defaults section that has none.
func (s *section) name() string {
	if len(s.Head.Words) == 3 && s.from() != "" {
		return ""
	}
	return s.Name()
}

// from returns the name of the defaults section that its first line names, or "".
func (s *section) from() string {
	if words := s.Head.Words; len(words) > 2 && words[len(words)-2] == "from" {
		return words[len(words)-1]
	}
	return ""
}

// inherited returns the lines of its defaults sections.
func (s *section) inherited() []haproxy.Line {
	if s.defaults == nil {
		return nil
	}
	return s.defaults.effective()
}

// effective returns all lines that apply to it. Later ones win.
func (s *section) effective() []haproxy.Line { return slices.Concat(s.inherited(), s.Lines) }

// value returns the first argument of the last line about a subject, or "".
func (s *section) value(subject string) string {
	if line := about(s.effective(), subject); line != nil && len(line.Words) > 1 {
		return line.Words[1]
	}
	return ""
}

// hasOption reports whether an option is on.
func (s *section) hasOption(name string) bool {
	line := about(s.effective(), "option "+name)
	return line != nil && line.Words[0] == "option"
}

// row returns the place of a line in the changed file.
func (s *section) row(line haproxy.Line) *string { return &s.file.rows[line.Number-1] }

// twoWords are the keywords whose second word says what a line is about.
var twoWords = []string{"option", "timeout"}

// subjectOf returns what a line is about, such as "balance" or "timeout server".
func subjectOf(line haproxy.Line) string {
	words := line.Words
	if (words[0] == "no" || words[0] == "default") && len(words) > 1 {
		words = words[1:]
	}
	if len(words) > 1 && slices.Contains(twoWords, words[0]) {
		return words[0] + " " + words[1]
	}
	return words[0]
}

// about returns the last line about a subject, or nil.
func about(lines []haproxy.Line, subject string) *haproxy.Line {
	for i := range slices.Backward(lines) {
		if subjectOf(lines[i]) == subject {
			return &lines[i]
		}
	}
	return nil
}

// quote names a line for the operator.
func quote(line haproxy.Line) string {
	return fmt.Sprintf("\"%s\" (line %d)", strings.ToValidUTF8(withoutComment(line.Text), "?"), line.Number)
}

// lineEnd matches the comment and the space at the end of a row.
var lineEnd = regexp.MustCompile(`(?:[ \t]+#[^\n]*)?\s*$`)

func withoutComment(row string) string { return row[:lineEnd.FindStringIndex(row)[0]] }

// appendWords adds words to a row, before its comment.
func appendWords(row, words string) string {
	text := withoutComment(row)
	return text + " " + words + row[len(text):]
}

func indentOf(row string) string { return row[:len(row)-len(strings.TrimLeft(row, " \t"))] }
