package yamlfile

import (
	"fmt"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/goccy/go-yaml/token"
)

// checkCharacters refuses characters that only look like a space or a quote.
func checkCharacters(name, source string, tokens token.Tokens) error {
	block := false // The token is the text below | or >.
	for _, tk := range tokens {
		if tk.Type == token.CommentType {
			continue
		}
		if r, found := misleading(tk, block); found {
			e := At(name, tk, "%s", describe(r))
			e.find(strings.Split(source, "\n"), r)
			return e
		}
		block = tk.Type == token.LiteralType || tk.Type == token.FoldedType
	}
	return nil
}

// misleading finds the first character of a token that YAML takes for a part of a word and people do not. In quotes and in blocks of text
// all characters are what they are, but for bytes that are not UTF-8.
func misleading(tk *token.Token, block bool) (r rune, found bool) {
	quoted := block || tk.Type == token.DoubleQuoteType || tk.Type == token.SingleQuoteType
	for i, r := range tk.Value {
		switch {
		case r == utf8.RuneError:
			return r, true
		case quoted || r < utf8.RuneSelf:
		case unicode.IsSpace(r), unicode.Is(unicode.Cf, r), i == 0 && strings.ContainsRune("“”„«‘’‚", r):
			return r, true
		}
	}
	return 0, false
}

// describe says what is wrong with a character.
func describe(r rune) string {
	switch {
	case r == utf8.RuneError:
		return "invalid UTF-8; save the file as UTF-8"
	case r == '\u00a0':
		return "found a no-break space; replace it with a space, or quote the string"
	case unicode.IsSpace(r), unicode.Is(unicode.Cf, r):
		return fmt.Sprintf("found an invisible character, %U; replace it with a space, or quote the string", r)
	}
	return fmt.Sprintf("%c is not a quote in YAML; use \"", r)
}

// find moves a fault from the start of a token to a character in it.
func (e *Error) find(lines []string, r rune) {
	for i := max(e.Line, 1) - 1; i < len(lines); i++ {
		if column := slices.Index([]rune(lines[i]), r); column >= 0 {
			e.Line, e.Column = i+1, column+1
			return
		}
	}
}
