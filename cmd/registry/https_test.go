package main

import (
	"strings"
	"testing"

	"rollcall/internal/server/node"
	"rollcall/internal/server/node/nodetest"
)

func TestHTTPSWithoutClusterCA(t *testing.T) {
	t.Parallel()
	n, _ := nodetest.Run(t, node.Config{})
	for _, test := range []struct {
		line string
		code int
		text string
	}{
		{"https enable", exitFailure, "email address required"},
		{"https enable shop.example.com --ca https://127.0.0.1:1/dir", exitFailure, "invalid email address"},
		{"https enable ops@example.com --ca http://127.0.0.1:1/dir", exitFailure, "starting with https://"},
		{"https enable ops@example.com --ca https://127.0.0.1:1/dir", exitRefused, "the cluster CA"},
		{"https set -", exitFailure, "standard input: it is empty"},
		{"https add", exitFailure, "domain name required"},
		{"https add fullchain.pem", exitFailure, "uploads files"},
		{"https renew a.test/api", exitFailure, "omit the path"},
		{"https rm A.test.", exitRefused, "a.test has no certificate"},
		{"https disable -o json", 0, `{"action":"disable","names":[]}`},
		{"https ls -o json", 0, `{"enabled":false,"sites":[],"balancers":[]}`},
		{"route set a.test web --https yes", exitFailure, "must be on, no-redirect or off"},
		{"route set a.test web", 0, "a.test: web\n"},
		{"ls /_https", exitRefused, "Key not found"},
		{"route set a.test web --https off -o json", 0, `"https":"off"`},
	} {
		env := testEnv(strings.Fields(test.line), "ROLLCALL_ENDPOINTS="+n.URL(), "ROLLCALL_HTTPS=off", "ROLLCALL_FORCE=true")
		got := runCommand(t.Context(), env)
		if got.code != test.code || !strings.Contains(got.stdout+got.stderr, test.text) {
			t.Errorf("%s: got %+v, want exit code %d and %q", test.line, got, test.code, test.text)
		}
	}
}
