package settings

import (
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"testing"
)

func TestChooseURLs(t *testing.T) {
	for _, c := range []struct {
		address string
		known   survey
		want    string
	}{
		{"a", survey{nodes: []string{"https://a:4001"}}, "https://a:4001"},
		{"a", survey{nodes: []string{"http://a:4001"}}, "http://a:4001"},
		{"a", survey{nodes: []string{"https://a:4001", "http://a"}}, "http://a"},
		{"a", survey{nodes: []string{"https://b:1"}}, "https://a:4001"},
		{"a", survey{websites: []string{"http://a"}}, "http://a:4001"},
		{"a:1", survey{}, "http://a:1"},
		{"fd00::1", survey{}, "http://[fd00::1]:4001 http://[fd00::1]"},

		{"a", survey{hasCA: true, nodes: []string{"http://a:4001"}}, "https://a:4001"},
		{"a", survey{hasCA: true, nodes: []string{"https://a:4001", "http://a"}}, "https://a:4001"},
		{"a:1", survey{hasCA: true, nodes: []string{"http://a:1", "https://b:1"}}, "http://a:1"},
		{"a:1", survey{hasCA: true}, "https://a:1"},
		{"a:1", survey{hasCA: true, isAgent: true}, "https://a:1 http://a:1"},
	} {
		address, _ := parseBare(c.address)
		if got := strings.Join(c.known.choose(address), " "); got != c.want {
			t.Errorf("%+v: got %s", c, got)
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
	for _, c := range []struct{ webPort, nodePort, nodes, websites string }{
		{"http://127.0.0.1:1", secure.Listener.Addr().String(), secure.URL, ""},
		{"http://127.0.0.1:1", plain.Listener.Addr().String(), plain.URL, ""},
		{plain.URL, "127.0.0.1:1", plain.URL, ""},
		{website.URL, "127.0.0.1:1", "", website.URL},
	} {
		address, _ := parseBare(c.nodePort)
		address.literal = c.webPort
		var got survey
		got.probe([]bareAddress{address})
		if strings.Join(got.nodes, " ") != c.nodes || strings.Join(got.websites, " ") != c.websites {
			t.Errorf("%+v: found %+v", c, got)
		}
	}
}

func TestPinnedTokenInClientSettingsNeedsTLS(t *testing.T) {
	dir := machineDir(t, "endpoints: [127.0.0.1:1]\ntoken_file: tok\n")
	writeFile(t, filepath.Join(dir, "tok"), pinnedToken().Text())
	if got, err := applied(dir, "", nil); err != nil || got != "endpoints=[https://:1] token-file=tok" {
		t.Errorf("got %q, %v", got, err)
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
