package text

import "strings"

// MaxWordLen bounds a zone and an instance id.
const MaxWordLen = 128

// IsWord tells whether s is of the characters that zones, instance ids and tags have, and not longer than [MaxWordLen].
func IsWord(s string) bool { return s != "" && len(s) <= MaxWordLen && ConsistsOf(s, "._-") }

// ConsistsOf tells whether s has only ASCII letters, digits and the bytes of more.
func ConsistsOf(s, more string) bool {
	for i := range len(s) {
		c := s[i]
		letter := c >= 'a' && c <= 'z' || c >= 'A' && c <= 'Z'
		if !letter && (c < '0' || c > '9') && strings.IndexByte(more, c) < 0 {
			return false
		}
	}
	return true
}
