package text

import (
	"encoding/json"
	"log/slog"
	"strings"
	"testing"
)

// What a log says of a hostile name is the same for programs, and harmless on a terminal.
func TestJSONStream(t *testing.T) {
	const hostile = "a\x1b[2J\u009b2J\u202eb\x7f\U000e0001 ü😀"
	var seen strings.Builder
	slog.New(slog.NewJSONHandler(JSONStream{&seen}, nil)).Info(hostile)
	var line struct{ Msg string }
	if err := json.Unmarshal([]byte(seen.String()), &line); err != nil || line.Msg != hostile {
		t.Errorf("%v, %q", err, line.Msg)
	}
	if Escape(seen.String(), "\n") != seen.String() || !strings.Contains(seen.String(), "ü😀") {
		t.Errorf("a terminal gets %q", seen.String())
	}
}

// A shell reads a quoted word as it is.
func TestShellWord(t *testing.T) {
	for word, want := range map[string]string{
		"/web/fe1": "/web/fe1", "10.0.0.1:80": "10.0.0.1:80", "": "''", "a b": "'a b'", "/web/a$(touch ran)b": "'/web/a$(touch ran)b'", "it's": `'it'\''s'`, "a;b\nc": "'a;b\nc'",
		"~root": "'~root'", "a!b": "'a!b'", "#a": "'#a'", "ü": "'ü'",
	} {
		if got := ShellWord(word); got != want {
			t.Errorf("%q: %s, want %s", word, got, want)
		}
	}
}
