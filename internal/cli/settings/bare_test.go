package settings

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

func TestChooseURLs(t *testing.T) {
	for _, c := range []struct {
		endpoints, found string
		expectsTLS       bool
		want             string
	}{
		{"a", "https://a:4001", false, "https://a:4001"},
		{"a", "http://a:4001", true, "http://a:4001"},
		{"a", "https://a:4001 http://a", true, "http://a"},
		{"a b:1 http://c", "https://b:1", false, "https://a:4001 https://b:1 http://c"},
		{"a:1 b:1", "http://a:1 https://b:1", true, "http://a:1 https://b:1"},
		{"a:1", "", false, "http://a:1"},
		{"a:1", "", true, "https://a:1"},
		{"fd00::1", "", false, "http://[fd00::1]:4001 http://[fd00::1]"},
		{"a/registry", "", true, "a/registry"},
	} {
		got := chooseURLs(strings.Fields(c.endpoints), strings.Fields(c.found), c.expectsTLS)
		if strings.Join(got, " ") != c.want {
			t.Errorf("%+v: got %v", c, got)
		}
	}
}

func TestFindNodes(t *testing.T) {
	members := http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.Header().Set("X-Etcd-Cluster-Id", "1") })
	plain := httptest.NewServer(members)
	defer plain.Close()
	secure := httptest.NewTLSServer(members)
	defer secure.Close()
	website := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	defer website.Close()
	for address, want := range map[bareAddress]string{
		{website.URL, secure.Listener.Addr().String()}: secure.URL,
		{website.URL, plain.Listener.Addr().String()}:  plain.URL,
		{plain.URL, "127.0.0.1:1"}:                     plain.URL,
		{website.URL, "127.0.0.1:1"}:                   "",
	} {
		if got := strings.Join(findNodes([]bareAddress{address}), " "); got != want {
			t.Errorf("%+v: found %q, want %q", address, got, want)
		}
	}
}

func TestBareAddressGetsClientSettings(t *testing.T) {
	for file, want := range map[string]string{
		"endpoints: [127.0.0.1:1]\ntoken_file: tok\n": "endpoints=[http://:1] token-file=tok",
		fullFile: "cacert=ca cert=crt endpoints=[https://:1] key=pem token-file=tok",
	} {
		if got, err := applied(machineDir(t, file), "--endpoints 127.0.0.1:1", nil); err != nil || got != want {
			t.Errorf("%q: got %q, %v; want %q", file, got, err, want)
		}
	}
}
