package text

import (
	"fmt"
	"strings"
	"testing"
)

// A terminal gets no command from a text of others; any other stream gets values as they are.
func TestTerminal(t *testing.T) {
	const hostile = "a\x1b[2Jb\x1b]0;t\a\u009bc\x9bd\r\u202ee\x7f\tf\ng ü\u00a0😀"
	var seen, piped strings.Builder
	n, err := fmt.Fprint(NewTerminal(&seen), hostile)
	if want := `a\x1b[2Jb\x1b]0;t\a\u009bc\x9bd\r\u202ee\x7f` + "\tf\ng ü\u00a0😀"; seen.String() != want || n != len(hostile) || err != nil {
		t.Errorf("%d, %v, %q", n, err, seen.String())
	}
	if got, want := Line(NewTerminal(&seen), "a\nb\t"), `a\nb\t`; got != want || Printable("a\nb\t") != want {
		t.Errorf("a line is %q", got)
	}
	if got, want := Line(&piped, "a\x1b\u009b\r\n\tü\u200c\xff"), `a\x1b\u009b\r\n`+"\tü\u200c\xff"; got != want {
		t.Errorf("a piped line is %q", got)
	}
	if Raw(NewTerminal(&piped)) != &piped || Raw(&piped) != &piped {
		t.Error("another stream than a terminal is changed")
	}
}
