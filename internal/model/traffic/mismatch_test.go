package traffic

import (
	"strconv"
	"strings"
	"testing"
	"time"
)

func TestMismatch(t *testing.T) {
	// Each letter is a reading, 2 seconds after the previous one: a request with an unexpected header (u) or a missing one (m), a TCP
	// check (c), 5 valid requests (v), those and an unexpected header (b), a reload (r), or nothing.
	for readings, want := range map[string]string{
		".uuuuuu":                           "unexpected",
		".m..m..m":                          "missing",
		".mcccucucucu":                      "unexpected",
		".uuuuuu" + strings.Repeat("c", 30): "unexpected",
		".uuuuuu" + strings.Repeat("c", 40): "",
		".uuuuu":                            "",
		".cccccccccccc":                     "",
		".ucccccccccccc":                    "",
		".uccccccuccccc":                    "",
		".bbbbbbbbbb":                       "",
		".uuvuuvuuvuu":                      "",
		".uuuuuuv":                          "",
		".mmmmmmr":                          "",
		".vvvuuuuuurmmmmmm":                 "missing",
		strings.Repeat(".u"+strings.Repeat(".", 40), 4): "",
	} {
		var m Meter
		var f Frontend
		for i, kind := range readings {
			if strings.ContainsRune("umcb", kind) {
				f.Refused++
			}
			if strings.ContainsRune("vb", kind) {
				f.Admitted += 5
			}
			switch kind {
			case 'u', 'b':
				f.Unexpected.ID = strconv.Itoa(i)
			case 'm':
				f.Missing.ID = strconv.Itoa(i)
			case 'r':
				f = Frontend{}
			}
			m.Add(time.Unix(int64(2*i), 0), Reading{Frontends: map[string]Frontend{"http": f}})
		}
		words := map[Mismatch]string{{Frontend: "http"}: "unexpected", {Frontend: "http", IsExpected: true}: "missing"}
		if got := words[m.Mismatch()]; got != want {
			t.Errorf("%s: got %q, want %q", readings, got, want)
		}
	}
}
