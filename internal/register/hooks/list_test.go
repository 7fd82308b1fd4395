package hooks

import (
	"bytes"
	"encoding/json"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"testing"

	"rollcall/internal/model/pool"
)

// readList returns what a load balancer reads from the entry of the member a, with what is ignored, or the error.
func readList(t *testing.T, text string) string {
	t.Helper()
	l, err := parseList([]byte(text+"\n"), 80)
	if err != nil {
		return "refused: " + err.Error()
	}
	value, err := json.Marshal(l.members["a"])
	if err != nil {
		t.Fatal(err)
	}
	server, err := pool.ParseValue(string(value), 0)
	if err != nil {
		t.Fatalf("%s: %v", text, err)
	}
	return strings.Join(append([]string{server.Value()}, slices.Sorted(maps.Keys(l.ignored))...), "; ")
}

// What has one meaning reaches the load balancers, and what has no effect is named.
func TestListIsUnderstood(t *testing.T) {
	t.Parallel()
	const a, value, other = `{"name":"a","addr":"10.0.0.1",`, `{"addr":"10.0.0.1","port":80,"weight":`, "\nb 10.0.0.2"
	for text, want := range map[string]string{
		a + `"weight":0}` + other:                           value + `100,"state":"drain"}`,
		a + `"State":"DOWN"}` + other:                       value + `100,"state":"down"}`,
		a + `"backup":true,"maxconn":5,"slowstart":"1m"}`:   value + `100,"backup":true,"maxconn":5,"slowstart":60}`,
		a + `"port":"80","weight":"7","zone":1}`:            value + `7,"zone":"1"}`,
		a + `"port":null,"weight":null,"zone":"","x":null}`: "10.0.0.1:80",
		`{"Name":"a","Addr":" 10.0.0.1:81\n","port":81}`:    "10.0.0.1:81",
		"# old line ends\ra 10.0.0.1#new":                   "10.0.0.1:80",
		"a 10.0.0.1 3 # rack#1":                             value + `100,"zone":"3"}`,
		"a 10.0.0.1:80 101":                                 value + `100,"zone":"101"}`,
		"a 10.0.0.1\n10.0.0.2 10.0.0.2:81":                  "10.0.0.1:80",
		a + `"wieght":1,"tags":{}}`:                         `10.0.0.1:80; the field "tags" is ignored; the field "wieght" is ignored`,
		a + `"port":0}`:                                     "10.0.0.1:80; port 0 is ignored",
		a + `"state":"running"}`:                            `10.0.0.1:80; unknown state "running" is treated as up: use up, drain or down`,
		"a 10.0.0.1\nb 10.0.0.1:80":                         "10.0.0.1:80; a and b have the same address 10.0.0.1:80, so only one counts",
		"a 2001:db8::1:8080":                                "[2001:db8::1:8080]:80; 2001:db8::1:8080 has no port (is 8080 the port? then write [2001:db8::1]:8080)",
	} {
		if got := readList(t, text); got != want {
			t.Errorf("%q: %s, want %s", text, got, want)
		}
	}
}

func TestListIsRefused(t *testing.T) {
	t.Parallel()
	const a = `{"name":"a","addr":"10.0.0.1:81",`
	for text, want := range map[string]string{
		"10.0.0.1\t10.0.0.2\t10.0.0.3":        "several addresses",
		"10.0.0.1 10.0.0.2":                   "several addresses",
		"10.0.0.1 10.0.0.2 10.0.0.3 10.0.0.4": "several addresses",
		"a 10.0.0.1 192.168.0.1":              "several addresses",
		"2001:db8::1, 2001:db8::2":            "several addresses",
		"10.0.0.1,10.0.0.2":                   "an IP address is required",
		"10.0.0.1 8080":                       "an IP address is required",
		"a 0.0.0.0":                           "an address that the load balancers can reach",
		`a {"addr":"10.0.0.1","weight":5}`:    "an IP address is required",
		"a 10.0.0.1 8080":                     "ADDRESS:PORT",
		"a 10.0.0.1#8080":                     "ADDRESS:PORT",
		"a 10.0.0.1 backup":                   "third column is a zone",
		"a 10.0.0.1 weight=5":                 `invalid zone "weight=5"`,
		a + `"port":82}`:                      "invalid port 82",
		a + `"weight":0.5}`:                   "invalid weight 0.5",
		a + `"weight":257}`:                   "invalid weight 257",
		a + `"backup":"maybe"}`:               "invalid backup",
		a + `"Addr":"10.0.0.2"}`:              `duplicate field "addr"`,
		a + `"weight":0}`:                     "every machine",
		`[{"addr":"10.0.0.1"},null]`:          "null is not an object",
		`[{"addr":["10.0.0.1","10.0.0.2"]}]`:  "an IP address is required",
	} {
		if got := readList(t, text); !strings.HasPrefix(got, "refused") || !strings.Contains(got, want) {
			t.Errorf("%q: %s, want %s", text, got, want)
		}
	}
}

// The log names what is ignored once, and not at each poll.
func TestIgnoredIsLogged(t *testing.T) {
	t.Parallel()
	var log bytes.Buffer
	c := Command{Line: `echo '{"addr":"10.0.0.1","wieght":5}'`, Port: 80, Log: slog.New(slog.NewTextHandler(&log, nil))}
	for range 2 {
		if members, err := c.Members(t.Context(), nil); err != nil || len(members) != 1 {
			t.Fatal(members, err)
		}
	}
	if text := fmt.Sprint(&log); strings.Count(text, "WARN") != 1 || !strings.Contains(text, "wieght") {
		t.Error(text)
	}
}
