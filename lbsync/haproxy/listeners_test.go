package haproxy

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"rollcall/lbsync/config"
)

// The binds of the operator's file count as it is now, and so do those of lbsync's own.
func TestListenersOfFiles(t *testing.T) {
	main := filepath.Join(t.TempDir(), "haproxy.cfg")
	settings := Settings{
		Config: "/x/pools.cfg", Services: []string{"web"}, Bind: ":81",
		Check: config.Command{"haproxy", "-c", "-f", main, "-f", "{file}"}, Reload: config.Command{"true"},
	}
	target, err := NewTarget(settings, Options{})
	if err != nil {
		t.Fatal(err)
	}
	text := "global\n stats socket ipv4@127.0.0.1:9999 level admin\npeers p\n peer lb1 10.0.0.1:1024\nfrontend f\n" +
		"  bind 10.0.0.1:80,10.0.0.2:80 ssl crt /x\n  bind \":443\" # bind :444\n  stats enable\n  stats refresh 30s\n  stats auth admin:8080\n"
	if err := os.WriteFile(main, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	got := target.Listeners()
	for _, want := range []string{":81", "ipv4@127.0.0.1:9999", "10.0.0.1:1024", "10.0.0.1:80", "10.0.0.2:80", ":443"} {
		if !slices.Contains(got, want) {
			t.Errorf("%s is missing in %v", want, got)
		}
	}
	for _, never := range []string{":444", "30s", "admin:8080"} {
		if slices.Contains(got, never) {
			t.Errorf("%s counts as an address", never)
		}
	}
}
