package haproxy

import (
	"context"

	"rollcall/lbsync/internal/haproxyconf"
)

// Deprecated: use [Driver.CheckInstalled].
func (d *Driver) CheckLive(ctx context.Context) error { return d.CheckInstalled(ctx) }

// A Section is one section of an operator's own file, such as a frontend.
type Section struct {
	// Head is the line that begins it: its kind, and its name if it has one.
	Head Line
	// Lines are the others. Lines without a word are left out.
	Lines []Line
}

// Kind is the section's first word, such as "backend".
func (s Section) Kind() string { return s.Head.Words[0] }

// Name is the section's name, or empty.
func (s Section) Name() string { return haproxyconf.After(s.Head.Words, s.Kind()) }

// A Line is one line of an operator's own file.
type Line struct {
	// Number counts from 1.
	Number int
	// Text is the line without the space around it.
	Text string
	// Words are those of the line without its comment, and without quotes where these protect nothing. There is at least one.
	Words []string
}

// Sections splits an operator's own file. What comes before the first section is left out.
//
// Deprecated: it does not resolve defaults, and lbsync does not use it.
func Sections(text string) (found []Section) {
	for l := range (&haproxyconf.File{Text: text}).Lines() {
		switch line := (Line{l.Number, l.Text, l.Words}); {
		case haproxyconf.BeginsSection(l.Words[0]):
			found = append(found, Section{Head: line})
		case len(found) > 0:
			last := &found[len(found)-1]
			last.Lines = append(last.Lines, line)
		}
	}
	return found
}
