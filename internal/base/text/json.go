package text

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"strconv"
	"unicode/utf16"
)

// PlainJSON returns JSON with the same meaning that holds nothing which a terminal takes for a command or does not show: a string has \u009b
// instead of that character.
func PlainJSON(text []byte) []byte {
	if !bytes.ContainsFunc(text, isHidden) {
		return text
	}
	var out bytes.Buffer
	for _, r := range string(text) {
		if !isHidden(r) {
			out.WriteRune(r)
			continue
		}
		for _, unit := range utf16.Encode([]rune{r}) {
			fmt.Fprintf(&out, `\u%04x`, unit)
		}
	}
	return out.Bytes()
}

// isHidden tells whether a character of JSON is invisible or a command. Encoders escape those below a space.
func isHidden(r rune) bool { return r >= 0x7f && !strconv.IsGraphic(r) }

// A JSONStream writes JSON as [PlainJSON]. Each Write has whole lines.
type JSONStream struct{ Stream io.Writer }

// Write implements [io.Writer].
func (s JSONStream) Write(p []byte) (int, error) {
	if _, err := s.Stream.Write(PlainJSON(p)); err != nil {
		return 0, err
	}
	return len(p), nil
}

// MustJSON encodes a value whose type has a JSON form. What names it in the panic.
func MustJSON(what string, v any) string {
	text, err := json.Marshal(v)
	if err != nil {
		panic("failed to encode " + what + ": " + err.Error())
	}
	return string(text)
}
