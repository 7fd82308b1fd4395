// Package haproxyconf reads the files of an HAProxy as sections, each with the defaults that it inherits. Finding faults in them is left to
// HAProxy.
package haproxyconf

import (
	"slices"

	"rollcall/internal/base/smallfile"
)

// A File is one file of a configuration.
type File struct {
	Path, Text string
	// Unread is true if it could not be read. Then it has no text.
	Unread bool
}

// ReadFiles returns a file for each path.
func ReadFiles(paths []string) (files []*File) {
	for _, path := range paths {
		text, err := smallfile.ReadBalancer(path)
		files = append(files, &File{path, string(text), err != nil})
	}
	return files
}

// A Config is what some files say.
type Config struct {
	// Sections are in the order in which HAProxy reads them.
	Sections []*Section
	// Unread is true if one of the files could not be read.
	Unread bool
}

// Read reads files that HAProxy loads in this order.
func Read(paths []string) Config { return Parse(ReadFiles(paths)...) }

// Parse splits files into sections. What comes before the first section of a file is left out, and so are directives such as ".if".
func Parse(files ...*File) (c Config) {
	defaults := map[string]*Section{} // by name; "" is the latest
	for _, f := range files {
		c.Unread = c.Unread || f.Unread
		s := &Section{}
		for l := range f.Lines() {
			switch {
			case BeginsSection(l.Words[0]):
				s = &Section{Head: l}
				s.resolve(defaults)
				c.Sections = append(c.Sections, s)
			case !slices.Contains(directives, l.Words[0]):
				s.Lines = append(s.Lines, l)
			}
		}
	}
	return c
}

var (
	// sectionKinds and directives are those of HAProxy 3.4.
	sectionKinds = []string{
		"global", "defaults", "frontend", "backend", "listen", "peers", "resolvers", "userlist", "mailers", "cache", "program", "http-errors",
		"ring", "log-forward", "fcgi-app", "crt-store", "traces", "log-profile", "acme", "ot-scope", "ot-group",
	}
	directives = []string{".if", ".elif", ".else", ".endif", ".diag", ".notice", ".warning", ".alert"}
)

// BeginsSection reports whether a line with this first word begins a section.
func BeginsSection(word string) bool { return slices.Contains(sectionKinds, word) }

// A Section is one of HAProxy's, such as a frontend.
type Section struct {
	// Head is the line that begins it, and Lines are its own others.
	Head  Line
	Lines []Line
	// Defaults is the defaults section that it inherits from, or nil.
	Defaults *Section
}

// resolve finds the section's defaults among the earlier ones, and adds it to these if it is one. A proxy has the latest unless it names
// another. A defaults section inherits only from one that it names.
func (s *Section) resolve(defaults map[string]*Section) {
	if s.IsProxy() || s.From() != "" {
		s.Defaults = defaults[s.From()]
	}
	if s.Kind() == "defaults" {
		defaults[""], defaults[s.Name()] = s, s
	}
}

// Kind is the section's first word, such as "backend".
func (s *Section) Kind() string { return s.Head.Words[0] }

// Name is empty for a section that has none.
func (s *Section) Name() string {
	if len(s.Head.Words) == 3 && s.From() != "" {
		return ""
	}
	return s.Head.Argument()
}

// From returns the name of the defaults section that its first line names, or "".
func (s *Section) From() string {
	if words := s.Head.Words; len(words) > 2 && words[len(words)-2] == "from" {
		return words[len(words)-1]
	}
	return ""
}

// IsFrontend reports whether it is a frontend or listen section.
func (s *Section) IsFrontend() bool { return s.Kind() == "frontend" || s.Kind() == "listen" }

// IsBackend reports whether it is a backend or listen section.
func (s *Section) IsBackend() bool { return s.Kind() == "backend" || s.Kind() == "listen" }

// IsProxy reports whether it is a frontend, backend or listen section.
func (s *Section) IsProxy() bool { return s.IsFrontend() || s.IsBackend() }

// Inherited returns the lines of its defaults sections.
func (s *Section) Inherited() []Line {
	if s.Defaults == nil {
		return nil
	}
	return s.Defaults.Effective()
}

// Effective returns all lines that apply to it. Later ones win.
func (s *Section) Effective() []Line { return append(s.Inherited(), s.Lines...) }
