package text

import (
	"bytes"
	"encoding/binary"
	"strings"
	"unicode/utf16"
)

// UTF8 returns the content of a text file as UTF-8 without a byte-order mark. Windows programs save UTF-16; without a mark, it is recognised
// by an ASCII character at the beginning.
func UTF8(content []byte) []byte {
	var order binary.ByteOrder
	switch {
	case len(content) < 2:
		return content
	case content[0] == 0xff && content[1] == 0xfe, content[0] != 0 && content[1] == 0:
		order = binary.LittleEndian
	case content[0] == 0xfe && content[1] == 0xff, content[0] == 0 && content[1] != 0:
		order = binary.BigEndian
	default:
		return bytes.TrimPrefix(content, []byte("\ufeff"))
	}
	units := make([]uint16, len(content)/2)
	for i := range units {
		units[i] = order.Uint16(content[2*i:])
	}
	return []byte(strings.TrimPrefix(string(utf16.Decode(units)), "\ufeff"))
}
