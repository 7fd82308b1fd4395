// Package hint knows what people mean by commands that they have guessed, or know from Consul, kubectl, Kamal, Heroku and others.
// It is asked only after a command has failed, so no row can change what a command does.
package hint

import (
	"regexp"
	"slices"
	"strings"

	"rollcall/internal/base/text"
	"rollcall/internal/model/pool"
)

// A Hint has a command, a note, or both.
type Hint struct {
	// Command is without the program's name, and quoted for a shell.
	Command string
	Note    string
}

var placeholder = regexp.MustCompile(`[A-Z]{2,}`)

// For returns the hint for the words of a command line, without its flags.
func For(words []string) (Hint, bool) {
	if len(words) > 0 { // Heroku writes domains:add.
		words = slices.Concat(strings.Split(words[0], ":"), words[1:])
	}
	for _, g := range guesses {
		values, matches := match(g.pattern, words)
		if !matches {
			continue
		}
		fill := func(name string) string {
			if value, isGiven := values[name]; isGiven {
				return text.Printable(text.ShellWord(value))
			}
			return name
		}
		command := placeholder.ReplaceAllStringFunc(g.command, fill)
		note := placeholder.ReplaceAllStringFunc(g.note, fill)
		return Hint{Command: command, Note: note}, true
	}
	return Hint{}, false
}

// match reports whether some words begin with a pattern, and returns the values of its placeholders.
func match(pattern string, words []string) (map[string]string, bool) {
	values := map[string]string{}
	for i, part := range strings.Fields(pattern) {
		name := placeholder.FindString(part)
		switch {
		case i == len(words):
			return values, strings.HasPrefix(part, "[")
		case !fits(name, words[i]):
			return nil, false
		case name != "":
			values[name] = words[i]
		case !slices.Contains(strings.Split(part, "|"), words[i]):
			return nil, false
		}
	}
	return values, true
}

// fits reports whether a word can stand for a placeholder.
func fits(name, word string) bool {
	switch name {
	case "SERVICE":
		return pool.IsServiceName(word)
	case "DOMAIN":
		return strings.Contains(word, ".")
	case "WORD":
		return !strings.HasPrefix(word, "/")
	}
	return true
}
