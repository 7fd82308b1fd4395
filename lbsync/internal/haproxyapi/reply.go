package haproxyapi

import (
	"fmt"
	"strings"
)

// A ReplyError is an unexpected reply. It quotes the beginning.
type ReplyError struct {
	Command, Reply string
}

func (e *ReplyError) Error() string {
	return fmt.Sprintf("%s: HAProxy replied %q", e.Command, Shorten(e.Reply))
}

// Shorten cuts a text of HAProxy to a length that fits into an error.
func Shorten(text string) string {
	const limit = 300
	text = strings.TrimSpace(text)
	if len(text) > limit {
		text = text[:limit] + "..."
	}
	return strings.ToValidUTF8(text, "?")
}

// Line returns the text of a reply that has at most one line. The text ends with one line feed, or with two if it has
// its own.
func Line(reply string) (string, bool) {
	text, ok := strings.CutSuffix(reply, "\n")
	text = strings.TrimSuffix(text, "\n")
	return text, ok && !strings.Contains(text, "\n")
}

// Field returns the value of a reply's line "NAME: VALUE", or "".
func Field(reply, name string) string {
	_, rest, _ := strings.Cut(reply, "\n"+name+": ")
	value, _, _ := strings.Cut(rest, "\n")
	return value
}
