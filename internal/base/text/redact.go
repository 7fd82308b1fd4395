package text

import (
	"io"
	"regexp"
)

// tokenPattern matches join tokens, API tokens and that of rollcall-https, also if a message has cut them short. The groups are public.
var tokenPattern = regexp.MustCompile(`rc-(?:(https-[\w-]{43}\.)[\w-]+|([a-z]+-[a-z2-7]{8}-)[a-z2-7]{16,}(?:-[a-z2-7]+)*)`)

// Redact replaces the secret of each token in a text. It keeps the role and the ID, by which the token can be revoked.
func Redact(s string) string { return tokenPattern.ReplaceAllString(s, "rc-${1}${2}REDACTED") }

// IsToken reports whether a text begins with a token.
func IsToken(s string) bool {
	place := tokenPattern.FindStringIndex(s)
	return place != nil && place[0] == 0
}

// A Redactor is a stream for errors and logs. It applies [Redact] to each write, so a token must not be split between two.
type Redactor struct{ Stream io.Writer }

// Write implements [io.Writer].
func (r Redactor) Write(p []byte) (int, error) {
	if _, err := io.WriteString(r.Stream, Redact(string(p))); err != nil {
		return 0, err
	}
	return len(p), nil
}
