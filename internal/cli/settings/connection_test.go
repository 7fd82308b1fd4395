package settings

import (
	"path/filepath"
	"strings"
	"testing"

	"rollcall/internal/security/enroll"
)

func pinnedToken() enroll.Secret {
	secret, _ := enroll.ParseSecret("rc-reader-aaaaaaaa-bbbbbbbbbbbbbbbbbbbbbbbbbb")
	secret.Pin = strings.Repeat("c", 26)
	secret.Nodes = "a,b"
	return secret
}

func TestConnection(t *testing.T) {
	secret := pinnedToken()
	short := secret.Credential()
	long := secret.Text()
	join := strings.Replace(short, "reader", "host", 1) + "-" + secret.Pin
	for _, c := range []struct{ variable, file, endpoint, want string }{
		{long, "", "", "https://a:4001 https://b:4001 pinned " + short},
		{long, "", "https://tunnel", "https://tunnel pinned " + short},
		{long, "", "http://a:4001", "http://a:4001"},
		{long, "other", "", "http://default other"},
		{"", long, "", "https://a:4001 https://b:4001 pinned " + short},
		{short, "", "https://a", "https://a " + short},
		{short, "", "", "http://default"},
		{join, "", "https://a", "https://a"},
		{"other", "", "https://a", "https://a"},
	} {
		connection := Connection{Endpoints: []string{"http://default"}, HasEndpoints: c.endpoint != "", Variable: c.variable}
		if connection.HasEndpoints {
			connection.Endpoints = []string{c.endpoint}
		}
		if c.file != "" {
			connection.TokenFile = writeFile(t, filepath.Join(t.TempDir(), "token"), c.file)
		}
		got, options, err := connection.Resolve()
		if options.TLS != nil && options.TLS.VerifyConnection != nil {
			got = append(got, "pinned")
		}
		if options.Token != nil {
			token, _ := options.Token()
			got = append(got, token)
		}
		if err != nil || strings.Join(got, " ") != c.want {
			t.Errorf("%+v: got %q, %v", c, got, err)
		}
	}
	for _, damaged := range []string{long[:len(long)-2], long[1:], "Bearer " + long} {
		if _, _, err := (Connection{Variable: damaged}).Resolve(); err == nil || strings.Contains(err.Error(), "bbbb") {
			t.Errorf("%s: %v", damaged, err)
		}
	}
}
