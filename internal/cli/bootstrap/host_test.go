package bootstrap

import (
	"errors"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"rollcall/internal/base/httpprobe"
	"rollcall/internal/model/pki"
	"rollcall/internal/register/agent"
	"rollcall/internal/security/enroll"
)

func newHostRole(t *testing.T, o JoinOptions) *hostRole {
	t.Helper()
	o.Options = Options{Root: t.TempDir(), Name: "vm4", Out: io.Discard}
	o.Nodes = []string{"127.0.0.1"}
	o.Token.Role = pki.Host
	o.Service = "web"
	o.Port = 8080
	_, r, err := newJoiner(o)
	if err != nil {
		t.Fatal(err)
	}
	return r.(*hostRole)
}

// A repeated join changes only what its flags name, and never the file's mode.
func TestRepeatedJoinChangesHeaders(t *testing.T) {
	const (
		entry     = "key: \"/services/web/vm4\"\nvalue: \"{ip}:8080\"\n"
		health    = "check: \"http://127.0.0.1:8080/health\"\n"
		forwarded = "check_header: [\"X-Forwarded-Proto: https\"]\n"
		edited    = health + "check_host: a.test # ours\ncheck_header:\n  - 'A: 1'\n  - 'B: 2'\nfall: 5\n"
	)
	for name, tt := range map[string]struct {
		old     string
		host    *string
		headers []string
		want    string // empty for a refusal
	}{
		"older file":               {old: health, want: health},
		"older file, another path": {old: "check: \"http://127.0.0.1:8080/\"\n", want: health},
		"first HTTP check":         {old: "check: \"tcp://127.0.0.1:8080\"\n", want: health + forwarded},
		"no flags":                 {old: edited, want: edited},
		"no last newline":          {old: health + "fall: 5", host: new("b.test"), want: health + "fall: 5\ncheck_host: \"b.test\"\n"},
		"replace":                  {edited, new("b.test"), []string{"a: 3, 4"}, health + "check_host: \"b.test\"\ncheck_header: [\"B: 2\", \"a: 3, 4\"]\nfall: 5\n"},
		"remove":                   {edited, new(""), []string{"A:", "B:"}, health + "fall: 5\n"},
		"single value":             {health + "check_header: 'A: 1'\n", nil, []string{"B: 2"}, health + "check_header: [\"A: 1\", \"B: 2\"]\n"},
		"unusual YAML":             {old: health + "'check_host': a.test\n", host: new("b.test")},
	} {
		t.Run(name, func(t *testing.T) {
			h := newHostRole(t, JoinOptions{Check: "/health", CheckHost: tt.host, CheckHeaders: tt.headers})
			h.NoStart = true
			if err := errors.Join(os.MkdirAll(filepath.Dir(h.file()), 0o700), os.WriteFile(h.file(), []byte(entry+tt.old), 0o400)); err != nil {
				t.Fatal(err)
			}
			if err := h.check(t.Context()); (err != nil) != (tt.want == "") {
				t.Fatal(err)
			}
			if tt.want == "" {
				return
			}
			if err := (&change{machine: h.machine}).write(h.files(&enroll.Answer{})[0]); err != nil {
				t.Fatal(err)
			}
			got, _ := os.ReadFile(h.file())
			if info, _ := os.Stat(h.file()); string(got) != entry+tt.want || info.Mode() != 0o400 {
				t.Errorf("mode %v:\n%s\nwant:\n%s", info.Mode(), got, tt.want)
			}
		})
	}
}

func TestAdvice(t *testing.T) {
	forwarded := []string{forwardedHTTPS}
	labels := labelRemedies("_docker.yaml")
	urls := flagRemedies
	urls.takesURL = true
	for _, tt := range []struct {
		remedies      remedies
		sent          []string
		status        int
		header, value string
		want          string
	}{
		{flagRemedies, nil, 200, "Location", "/other", ""},
		{flagRemedies, nil, 304, "", "", ""},
		{flagRemedies, nil, 500, "Set-Cookie", "id=secret", ""},
		{flagRemedies, nil, 200, "Set-Cookie", "PHPSESSID=secret; path=/", "cookie PHPSESSID"},
		{flagRemedies, nil, 301, "Location", "/health/", "--check /health/"},
		{urls, nil, 301, "Location", "/health/", "@127.0.0.1:8080/health/"},
		{labels, nil, 301, "Location", "/health/", "rollcall.check=/health/"},
		{flagRemedies, nil, 302, "Location", "https://sso.test/login?state=secret", "exempt the path from logins"},
		{flagRemedies, nil, 301, "Location", "https://127.0.0.1/health", "--check-header 'X-Forwarded-Proto: https'"},
		{labels, nil, 301, "Location", "https://127.0.0.1/health", "in _docker.yaml"},
		{flagRemedies, forwarded, 301, "Location", "https://127.0.0.1/health", "trust the header"},
		{flagRemedies, forwarded, 301, "Location", "https://www.test/health", "--check-host www.test"},
		{flagRemedies, nil, 401, "", "", "needs a login"},
		{flagRemedies, nil, 404, "", "", "omit --check"},
		{labels, nil, 404, "", "", "remove the label"},
	} {
		check := agent.Check{Target: "http://user:secret@127.0.0.1:8080/health", Headers: tt.sent}
		a := tt.remedies.observe(&check)
		check.OnResponse(httpprobe.Response{Status: tt.status, Header: http.Header{tt.header: {tt.value}}})
		got := a.forFailure() + strings.Join(a.warnings("web"), "\n")
		if !strings.Contains(got, tt.want) || tt.want == "" && got != "" || strings.Contains(got, "secret") {
			t.Errorf("%d with %s: %q, want %q", tt.status, tt.value, got, tt.want)
		}
	}
}
