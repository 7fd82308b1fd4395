package hoststate

import (
	"strings"
	"testing"
)

func TestFailedCheck(t *testing.T) {
	t.Parallel()
	for value, want := range map[string]string{
		`10.0.1.1:80`: "",
		`{"addr":"10.0.1.1","check":"connection refused"}`: "connection refused",
		`{"check":{"http":"/healthz"}}`:                    "",
		`{"tags":{"check":"a"},"Check":"b"}`:               "",
		`{"check":"a"`:                                     "",
		`{"check":"a\n\u001b[2J"}`:                         `a\n\x1b[2J`,
		`{"check":"x` + strings.Repeat("ü", 100) + `"}`:    "x" + strings.Repeat("ü", 59),
	} {
		if got := FailedCheck(value); got != want {
			t.Errorf("%s: %q, want %q", value, got, want)
		}
	}
}
