package nginx

import (
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"rollcall/internal/model/pool"
	"rollcall/lbsync/config"
)

// After a failed reload, lbsync puts the previous upstreams back without the driver. Their locations must still exist.
func TestLocationsFitPreviousUpstreams(t *testing.T) {
	dir := t.TempDir()
	conf := Settings{
		Config: filepath.Join(dir, "pools.conf"), Locations: filepath.Join(dir, "locations.conf"), Services: []string{"web"}, Routes: true,
		Check: config.Command{"true", "{file}"},
	}
	var names []string
	for _, timeout := range []time.Duration{5 * time.Minute, 90 * time.Second} {
		service := config.Service{ResponseTimeout: config.Duration(timeout)}
		target, err := NewTarget(conf, Options{Services: map[string]config.Service{"web": service}})
		if err != nil {
			t.Fatal(err)
		}
		text, err := target.Driver.Render([]pool.Pool{newPoolOf(t, "web", "10.0.0.4")})
		if err != nil {
			t.Fatal(err)
		}
		names = append(names, regexp.MustCompile(`@\w+`).FindAllString(string(text), -1)...)
		if err := os.WriteFile(conf.Config, text, 0o600); err != nil {
			t.Fatal(err)
		}
		if err := target.Driver.CheckInstalled(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	locations, _ := os.ReadFile(conf.Locations)
	for _, name := range append(names, "@rollcall_proxy_5m_connect") {
		if !strings.Contains(string(locations), "location "+name+" {") {
			t.Errorf("%s is missing in:\n%s", name, locations)
		}
	}
}

func TestLocationsKeepForeignFile(t *testing.T) {
	path := filepath.Join(t.TempDir(), "locations.conf")
	const own = "location / { return 204; }\n"
	if err := os.WriteFile(path, []byte(own), 0o600); err != nil {
		t.Fatal(err)
	}
	err := newDriver(t, Settings{Locations: path, Routes: true}).CheckInstalled(t.Context())
	if now, _ := os.ReadFile(path); err == nil || !strings.Contains(err.Error(), "did not write") || string(now) != own {
		t.Errorf("got %v, and the file has:\n%s", err, now)
	}
}

func TestDeletedLocationsComeBack(t *testing.T) {
	path := filepath.Join(t.TempDir(), "locations.conf")
	d := newDriver(t, Settings{Locations: path, Routes: true})
	if !slices.Contains(d.operatorFiles().List(), path) {
		t.Error("the status would not notice that the file is back")
	}
	if _, err := d.Sync(t.Context(), nil); err != nil {
		t.Fatal(err)
	}
	if text, err := os.ReadFile(path); !strings.Contains(string(text), "location / {") {
		t.Errorf("got %v, and the file has:\n%s", err, text)
	}
}

// HAProxy 2.6 has computed these values, with "dynamic-cookie-key web".
func TestCookieValueMatchesHAProxy(t *testing.T) {
	for addr, want := range map[string]string{"10.0.0.4:8080": "0f18c841caad715b", "[2001:db8::1]:80": "3a645f384d6e543b"} {
		if got := cookieValue("web", netip.MustParseAddrPort(addr)); got != want {
			t.Errorf("%s has %s, want %s", addr, got, want)
		}
	}
}

func TestLocationsReuseConnectionsOnRequest(t *testing.T) {
	conf := Settings{Config: "pools.conf", Locations: "locations.conf", Services: []string{"web"}, Routes: true}
	for extra, reuses := range map[string]bool{"": false, "least_conn;": false, "keepalive 32;": true} {
		service := config.Service{Extra: map[string]string{extraKey: extra}}
		target, err := NewTarget(conf, Options{Services: map[string]config.Service{"web": service}})
		if err != nil {
			t.Fatal(err)
		}
		text, _ := target.Driver.Render([]pool.Pool{newPoolOf(t, "web", "10.0.0.4")})
		has := func(words string) bool { return strings.Contains(string(text), words) }
		if has("keepalive ") != reuses || has(`default close; web "";`) != reuses || !has(extra) {
			t.Errorf("with %q:\n%s", extra, text)
		}
	}
}
