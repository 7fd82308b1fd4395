package text

import "strings"

// MaxWordLen bounds a zone and an instance id.
const MaxWordLen = 128

// IsWord reports whether s has 1 to [MaxWordLen] letters, digits and "._-", as zones, instance IDs and tags do.
func IsWord(s string) bool { return s != "" && len(s) <= MaxWordLen && ConsistsOf(s, "._-") }

// ConsistsOf reports whether s has only ASCII letters, digits and the bytes of more.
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
