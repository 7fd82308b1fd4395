package pool

import (
	"testing"

	"rollcall/lbsync/lbtest/hostile"
)

// typed are values as people and scripts write them, with their canonical forms.
var typed = map[string]string{
	"10.0.1.1 ":                  "10.0.1.1",
	"\t 10.0.1.1:80\r\n":         "10.0.1.1:80",
	"\ufeff10.0.1.1\u00a0":       "10.0.1.1",
	"10.0.1.1 :8080":             "10.0.1.1:8080",
	"10.0.1.1\n: 8080":           "10.0.1.1:8080",
	"2001:db8::1 ":               "2001:db8::1",
	"2001:db8::1 :8080":          "[2001:db8::1]:8080",
	"2001:db8::1:18080":          "[2001:db8::1]:18080",
	"2001:db8:1:2:3:4:5:6:80":    "[2001:db8:1:2:3:4:5:6]:80",
	"[2001:db8::1 ]:80\n":        "[2001:db8::1]:80",
	"[2001:db8::1]":              "2001:db8::1",
	"[10.0.1.1]:9000":            "10.0.1.1:9000",
	"http://10.0.1.1:8080":       "10.0.1.1:8080",
	"HTTP://host.example:8080/":  "host.example:8080",
	"http://10.0.1.1 :8080/\n":   "10.0.1.1:8080",
	"http://[2001:db8::1]:8080/": "[2001:db8::1]:8080",
	"tcp://10.0.1.1:5432":        "10.0.1.1:5432",
	`"10.0.1.1:8080"`:            "10.0.1.1:8080",
	`'10.0.1.1:8080' `:           "10.0.1.1:8080",
	`10.0.1.1:"8080"`:            "10.0.1.1:8080",
	`"10.0.1.1":"8080"`:          "10.0.1.1:8080",

	` {"addr":"10.0.1.1"}`:                                 `{"addr":"10.0.1.1"}`,
	`{"addr":"http://10.0.1.1","port":80}`:                 `{"addr":"10.0.1.1","port":80}`,
	`'{"addr":"10.0.1.1"}'`:                                `{"addr":"10.0.1.1"}`,
	`"{\"addr\":\"10.0.1.1\"}"`:                            `{"addr":"10.0.1.1"}`,
	`{"addr":"10.0.1.1\n","port":"80"}`:                    `{"addr":"10.0.1.1","port":80}`,
	`{"addr":"http://10.0.1.1:80/","weight":"0"}`:          `{"addr":"10.0.1.1:80","weight":0}`,
	`{"addr":"[::1]","backup":"true","maxconn":"9"}`:       `{"addr":"::1","backup":true,"maxconn":9}`,
	`{"addr":"10.0.1.1 ","own":{"a":" <1> "},"zone":"12"}`: `{"addr":"10.0.1.1","own":{"a":" <1> "},"zone":"12"}`,
}

func TestTypedValues(t *testing.T) {
	for value, canonical := range typed {
		want, err := parseCanonical(canonical, 7000)
		if err != nil {
			t.Fatalf("%q: %v", canonical, err)
		}
		if got, err := ParseValue(value, 7000); err != nil || got != want {
			t.Errorf("%q: %+v, %v; want %+v", value, got, err, want)
		}
		if got := Canonical(value); got != canonical {
			t.Errorf("%q: canonical form %q, want %q", value, got, canonical)
		}
	}
}

func TestCanonicalKeepsOtherValues(t *testing.T) {
	values := []string{"Host.Example:80", "2001:DB8::1:8080", `{ "port": 80, "addr": "10.0.1.1" }` + "\n", " some text\n", `"42"`, `{"port":"80"}`}
	for _, rejected := range hostile.Values {
		values = append(values, rejected...)
	}
	for _, value := range values {
		if got := Canonical(value); got != value {
			t.Errorf("%.80q became %.80q", value, got)
		}
	}
}
