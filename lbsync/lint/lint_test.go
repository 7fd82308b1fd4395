package lint

import (
	"net/netip"
	"strings"
	"testing"

	"rollcall/internal/model/pool"
)

func TestText(t *testing.T) {
	for text, ok := range map[string]bool{
		"": false, "\n\n": false, "a": false, "a\n": true, "a\tb\n": true, "a\x00\n": false, "a\rb\n": false, "\xff\n": false, "\x7f\n": false,
		string(make([]byte, 3)) + "\n":      false,
		strings.Repeat("a", 100_000) + "\n": true, // Both balancers read it.
	} {
		if err := Text([]byte(text)); (err == nil) != ok {
			t.Errorf("%.20q: %v", text, err)
		}
	}
}

// Each pool must be in the file, wherever.
func TestServers(t *testing.T) {
	var pools []pool.Pool
	for _, ip := range []string{"10.0.0.1", "10.0.0.2", "10.0.0.3"} {
		server := pool.Server{Addr: netip.AddrPortFrom(netip.MustParseAddr(ip), 80)}
		pools = append(pools, pool.Pool{Name: ip, Servers: []pool.Server{server}}, pool.Pool{Name: "empty"})
	}
	for text, want := range map[string]string{
		"10.0.0.1\n10.0.0.2\n10.0.0.3\n": "",
		"10.0.0.3\n10.0.0.1\n10.0.0.2\n": "",
		"10.0.0.3\n10.0.0.1\n":           "rendered file has none of the 1 servers of 10.0.0.2",
	} {
		if err := Servers([]byte(text), pools); want == "" && err != nil || want != "" && (err == nil || err.Error() != want) {
			t.Errorf("%q: %v", text, err)
		}
	}
}
