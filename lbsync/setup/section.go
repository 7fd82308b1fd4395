package setup

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"rollcall/lbsync/internal/haproxyconf"
	"rollcall/lbsync/internal/haproxyroutes"
)

// A section is one of HAProxy's, with its file.
type section struct {
	*haproxyconf.Section
	file *ownFile
	// defaults is the section for Defaults, or nil.
	defaults *section
	// conditional is true if HAProxy may skip it or some of its lines, or if that may change its defaults.
	conditional bool
}

// sectionsOf returns the sections of all files, without the choices of routes.
func sectionsOf(files []*ownFile) (all []*section) {
	var texts []*haproxyconf.File
	for _, file := range files {
		texts = append(texts, file.forHAProxy())
	}
	byParsed := map[*haproxyconf.Section]*section{}
	for _, parsed := range haproxyconf.Parse(texts...).Sections {
		s := &section{Section: parsed, file: files[slices.Index(texts, parsed.Head.File)], defaults: byParsed[parsed.Defaults]}
		s.Lines = slices.DeleteFunc(s.Lines, func(l haproxyconf.Line) bool { return haproxyroutes.FollowsRoutes(l.Words) })
		s.conditional = s.Head.Conditional || s.defaults != nil && s.defaults.conditional ||
			slices.ContainsFunc(s.Lines, func(l haproxyconf.Line) bool { return l.Conditional })
		byParsed[parsed], all = s, append(all, s)
	}
	return all
}

// forHAProxy returns the unchanged file for the parser.
func (f *ownFile) forHAProxy() *haproxyconf.File {
	return &haproxyconf.File{Path: f.path, Text: f.text}
}

func (s *section) hasServers() bool { return s.IsProxy() && slices.ContainsFunc(s.Lines, isServer) }

// listens reports whether clients connect to it. A listen section without a bind line is a backend.
func (s *section) listens() bool { return about(s.Lines, "bind") != nil }

// value returns the first argument of the last line about a subject, or "".
func (s *section) value(subject string) string {
	if line := about(s.Effective(), subject); line != nil {
		return line.Argument()
	}
	return ""
}

// hasOption reports whether an option is on.
func (s *section) hasOption(name string) bool {
	line := about(s.Effective(), "option "+name)
	return line != nil && line.Words[0] == "option"
}

// row returns the place of a line in the changed file.
func (s *section) row(line haproxyconf.Line) *string { return &s.file.rows[line.Number-1] }

// twoWords are the keywords whose second word says what a line is about.
var twoWords = []string{"option", "timeout"}

// subjectOf returns what a line is about, such as "balance" or "timeout server".
func subjectOf(line haproxyconf.Line) string {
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
func about(lines []haproxyconf.Line, subject string) *haproxyconf.Line {
	for i := range slices.Backward(lines) {
		if subjectOf(lines[i]) == subject {
			return &lines[i]
		}
	}
	return nil
}

// quote names a line for the operator.
func quote(line haproxyconf.Line) string {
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
