package haproxyconf

import (
	"fmt"
	"iter"
	"os"
	"regexp"
	"slices"
	"strings"
)

// A Line is one line of a file that has a word.
type Line struct {
	File *File
	// Number counts from 1.
	Number int
	// Text is the line without the space around it.
	Text string
	// Words are those of the line without its comment, with the values that variables have in this process, and without quotes where these
	// protect nothing. There is at least one.
	Words []string
	// Conditional is true between ".if" and ".endif", where HAProxy may skip the line.
	Conditional bool
}

// Place returns the file and the number.
func (l Line) Place() string { return fmt.Sprintf("%s:%d", l.File.Path, l.Number) }

// Joined returns the words with a space between them.
func (l Line) Joined() string { return strings.Join(l.Words, " ") }

// Argument returns the second word, or "".
func (l Line) Argument() string { return After(l.Words, l.Words[0]) }

// Lines returns those of the file, with directives such as ".if".
func (f *File) Lines() iter.Seq[Line] {
	return func(yield func(Line) bool) {
		number, depth := 0, 0
		for row := range strings.Lines(f.Text) {
			number++
			words := UnquotedWords(withVariables(row))
			if len(words) == 0 {
				continue
			}
			switch words[0] {
			case ".if":
				depth++
			case ".endif":
				depth--
			}
			if !yield(Line{f, number, strings.TrimSpace(row), words, depth > 0}) {
				return
			}
		}
	}
}

// After returns the word that follows a keyword, or "".
func After(words []string, keyword string) string {
	if i := slices.Index(words, keyword); i >= 0 && i+1 < len(words) {
		return words[i+1]
	}
	return ""
}

// wordForm matches a word, in which quotes and backslashes protect spaces, or a comment.
var wordForm = regexp.MustCompile(`#.*|(?:\\.|"(?:\\.|[^"\\])*"|'[^']*'|[^\s#"'\\])+`)

// Words cuts a line into words as they are written, without its comment.
func Words(row string) []string {
	if !strings.ContainsAny(row, `"'\`) { // Most lines are like this, and there may be thousands.
		row, _, _ = strings.Cut(row, "#")
		return strings.Fields(row)
	}
	return slices.DeleteFunc(wordForm.FindAllString(row, -1), func(word string) bool { return word[0] == '#' })
}

// UnquotedWords is [Words] without the quotes of those words that have only plain characters.
func UnquotedWords(row string) []string {
	words := Words(row)
	for i, word := range words {
		for _, quote := range []string{`"`, `'`} {
			if inner := strings.ReplaceAll(word, quote, ""); inner != word && !strings.ContainsFunc(inner, func(r rune) bool { return !IsPlain(r) }) {
				words[i] = inner
			}
		}
	}
	return words
}

// IsPlain reports whether a character has no special meaning in HAProxy's configuration and on its CLI.
func IsPlain(r rune) bool {
	return r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z' || r >= '0' && r <= '9' || strings.ContainsRune("_.:/[]=,+-()%*?&~@!", r)
}

// variable matches a use of a variable, with its default if it has one.
var variable = regexp.MustCompile(`\$(?:\{([A-Za-z_]\w*)(?:-([^}]*))?\}|([A-Za-z_]\w*))`)

// withVariables puts the values of variables into a line. One without a value and without a default stays.
func withVariables(row string) string {
	if !strings.Contains(row, "$") {
		return row
	}
	return variable.ReplaceAllStringFunc(row, func(use string) string {
		parts := variable.FindStringSubmatch(use)
		if value, isSet := os.LookupEnv(parts[1] + parts[3]); isSet {
			return value
		}
		if parts[2] != "" {
			return parts[2]
		}
		return use
	})
}
