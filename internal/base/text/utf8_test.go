package text

import (
	"encoding/binary"
	"strings"
	"testing"
	"unicode/utf16"
)

const saved = "# für Büro\nport: 80\n"

// What editors save is the same text.
func TestUTF8(t *testing.T) {
	for name, content := range map[string][]byte{
		"UTF-8":                         []byte(saved),
		"UTF-8 with a mark":             []byte("\ufeff" + saved),
		"UTF-16":                        inUTF16(binary.LittleEndian, "\ufeff"+saved),
		"UTF-16, big-endian":            inUTF16(binary.BigEndian, "\ufeff"+saved),
		"UTF-16 without a mark":         inUTF16(binary.LittleEndian, saved),
		"UTF-16, big-endian, unmarked":  inUTF16(binary.BigEndian, saved),
		"UTF-16 with half a character ": append(inUTF16(binary.LittleEndian, saved), 0),
	} {
		if got := UTF8(content); string(got) != saved {
			t.Errorf("%s: %q", name, got)
		}
	}
	for _, short := range []string{"", "a", "\ufeff"} {
		if got := UTF8([]byte(short)); string(got) != strings.TrimPrefix(short, "\ufeff") {
			t.Errorf("%q: %q", short, got)
		}
	}
}

func inUTF16(order binary.AppendByteOrder, text string) (out []byte) {
	for _, unit := range utf16.Encode([]rune(text)) {
		out = order.AppendUint16(out, unit)
	}
	return out
}
