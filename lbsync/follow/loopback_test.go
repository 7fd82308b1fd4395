package follow

import (
	"net"
	"os"
	"path/filepath"
	"testing"

	"rollcall/internal/model/pool"
	"rollcall/lbsync/config"
)

// An entry leads to this machine's loopback only if it has the machine's address, and a file of the machine's agent agrees.
func TestHostsOnLoopback(t *testing.T) {
	etc := t.TempDir()
	if err := os.Mkdir(filepath.Join(etc, "register.d"), 0o700); err != nil {
		t.Fatal(err)
	}
	for name, content := range map[string]string{
		"web.yaml":    "key: /services/web/vm1\n" + `value: '{"addr": "{ip}:8080", "loopback": "127.0.0.1"}'`,
		"six.yml":     "key: /services/web/{hostname}\n" + `value: '{"addr": "{ip}:8086", "loopback": "::1", "zone": "{zone}"}'`,
		"lbsync.yaml": "key: /services/web/vm1\n" + `value: '{"addr": "{ip}:4002", "loopback": "127.0.0.1"}'`,
		"admin.yaml":  "key: /services/admin/vm1\n" + `value: '{"addr": "{ip}:9000", "loopback": "127.0.0.1"}'`,
		"plain.yaml":  "key: /services/web/vm1\nvalue: 127.0.0.1:9001",
	} {
		if err := os.WriteFile(filepath.Join(etc, "register.d", name), []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	newWeb := func() *Service {
		t.Helper()
		web := config.Service{Prefix: "/services/web", Remote: &config.Remote{Endpoints: []string{"http://192.0.2.9:4001"}}}
		cfg := &config.Config{Endpoints: []string{"http://192.0.2.8:4001"}, Listen: "127.0.0.1:4002"}
		cfg.Services = map[string]config.Service{"web": web}
		f, err := New(cfg, Options{})
		if err != nil {
			t.Fatal(err)
		}
		s := f.Service("web")
		s.agentDir = filepath.Join(etc, "register.d")
		s.listeners.own = func() ([]net.Addr, error) {
			return []net.Addr{&net.IPNet{IP: net.IPv4(10, 0, 0, 1), Mask: net.CIDRMask(24, 32)}}, nil
		}
		return s
	}
	outcome := func(s *Service, value string) string {
		entries := []pool.Entry{{Key: "vm1", Value: value}}
		s.update(t.Context(), update{isListing: true, entries: newEntrySet(entries), set: entries})
		s.decide(t.Context(), nil)
		if len(s.rejected) > 0 {
			return string(s.rejected[0].Reason)
		}
		return s.pool.Servers[0].Addr.String()
	}
	const own = `{"addr":"10.0.0.1:8080","loopback":"127.0.0.1"}`
	for _, c := range []struct{ name, value, want string }{
		{"own", own, "127.0.0.1:8080"},
		{"own with IPv6", `{"addr":"10.0.0.1:8086","loopback":"::1"}`, "[::1]:8086"},
		{"another machine", `{"addr":"10.0.0.2:8080","loopback":"127.0.0.1"}`, "loopback_only"},
		{"a port without a file", `{"addr":"10.0.0.1:5432","loopback":"127.0.0.1"}`, "loopback_only"},
		{"the other loopback", `{"addr":"10.0.0.1:8080","loopback":"::1"}`, "loopback_only"},
		{"the port of another service", `{"addr":"10.0.0.1:9000","loopback":"127.0.0.1"}`, "loopback_only"},
		{"a file without the field", `{"addr":"10.0.0.1:9001","loopback":"127.0.0.1"}`, "loopback_only"},
		{"the port of lbsync", `{"addr":"10.0.0.1:4002","loopback":"127.0.0.1"}`, "own_address"},
		{"a plain address on loopback", "127.0.0.1:7000", "127.0.0.1:7000"},
		{"another field of that name", `{"addr":"10.0.0.2:8080","loopback":"10.0.0.3"}`, "10.0.0.2:8080"},
	} {
		if got := outcome(newWeb(), c.value); got != c.want {
			t.Errorf("%s: %s, want %s", c.name, got, c.want)
		}
	}
	if got := outcome(newWeb().remote, own); got != "loopback_only" {
		t.Errorf("a second site with the same addresses: %s", got)
	}

	s := newWeb()
	outcome(s, own)
	saved, err := pool.ParseValue(s.pool.Servers[0].Value(), 0)
	if err != nil || !saved.Loopback.IsValid() || !saved.Addr.Addr().IsLoopback() {
		t.Errorf("it is saved as %+v, %v", saved, err)
	}
	if err := os.RemoveAll(s.agentDir); err != nil {
		t.Fatal(err)
	}
	if got := outcome(s, own); got != "127.0.0.1:8080" {
		t.Errorf("a host in service whose file has gone: %s", got)
	}
}
