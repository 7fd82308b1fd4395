package setting

import (
	"strings"
	"testing"
)

const invalid = "(invalid)"

var entryCases = []struct{ key, value, want string }{
	{"web/response-timeout", "300s", "5m"},
	{"web/response-timeout", "1m30s\n", "90s"},
	{"web/idle-timeout", "168h", "168h"},
	{"web/idle-timeout", "169h", invalid},
	{"web/idle-timeout", "0", invalid},
	{"web/idle-timeout", "-5m", invalid},
	{"web/idle-timeout", "90", invalid},
	{"web/idle-timeout", "1500ms", invalid},
	{"web/protocol", "h2c", "h2c"},
	{"web/protocol", "h2c\nserver x 192.0.2.1", invalid},
	{"web/sticky", "", invalid},
	{"web/sticky", "default", ""},
	{"web/colour", "default", ""},
	{"web/colour", "blue", invalid},
	{"web/http-check", "none", "none"},
	{"web/http-check", "/up?a=1 status=+200\nhost=shop.example", "/up?a=1 host=shop.example status=200"},
	{"web/http-check", "/up status=200-399", "/up"},
	{"web/http-check", "/up status=299-200", invalid},
	{"web/http-check", "/up host=", invalid},
	{"web/http-check", "/up host=a host=b", invalid},
	{"web/http-check", "/up host=%[env(SECRET)]", invalid},
	{"web/http-check", "/up body x", invalid},
	{"web/http-check", "/$SECRET", invalid},
	{"web/http-check", "/" + strings.Repeat("a", maxCheckLen), invalid},
	{"Web/sticky", "cookie", invalid},
	{"web/sticky/x", "cookie", invalid},
	{"web", "cookie", invalid},
}

func TestParseEntry(t *testing.T) {
	for _, c := range entryCases {
		e := ParseEntry(c.key, c.value)
		got := e.Value
		if e.Err != nil {
			got += invalid
		}
		if got != c.want {
			t.Errorf("%s = %q: got %q, want %q", c.key, c.value, got, c.want)
		}
	}
}

// A valid value is canonical, and has nothing that ends a line or begins a quote, comment or variable in a load balancer's file.
func FuzzParseEntry(f *testing.F) {
	for _, c := range entryCases {
		f.Add(c.key, c.value)
	}
	f.Fuzz(func(t *testing.T, key, value string) {
		got := ParseEntry(key, value).Value
		if ParseEntry(key, got).Value != got || strings.ContainsAny(got, "\n\r\t\x00\"'\\#$;{}[]") {
			t.Errorf("%s = %q: got %q", key, value, got)
		}
	})
}
