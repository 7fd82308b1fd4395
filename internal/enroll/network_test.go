package enroll

import (
	"net/netip"
	"slices"
	"strings"
	"testing"

	"rollcall/internal/pki"
)

func TestNetworkPrefers(t *testing.T) {
	for _, c := range []struct{ joinedAt, advertised, want string }{
		{"10.0.0.1", "10.0.0.2", "10.0.0.2"},
		{"10.0.9.1", "10.0.0.2", "10.0.0.2"},
		{"10.0.0.1", "203.0.113.2", "10.0.0.2 203.0.113.2"},
		{"198.51.100.1", "10.0.0.2", "203.0.113.2 10.0.0.2"},
		{"192.168.0.1", "10.0.0.2", "192.168.0.2 10.0.0.2"},
		{"2001:db8:1::1", "10.0.0.2", "[2001:db8::2] 10.0.0.2"},
		{"127.0.0.1", "203.0.113.2", "203.0.113.2"},
		{"203.0.113.1", "node.example", "node.example"},
	} {
		m := Member{URLs: []string{"https://" + c.advertised + ":4001"}, Addresses: globalIPs([]string{"192.168.0.2", "10.0.0.2", "203.0.113.2", "2001:db8::2", "::1"})}
		Network{netip.MustParseAddr(c.joinedAt)}.prefer(&m)
		if got := strings.NewReplacer("https://", "", ":4001", "").Replace(strings.Join(m.URLs, " ")); got != c.want {
			t.Errorf("%+v: %s", c, got)
		}
	}
}

// With a subnet for each zone, machines must not all prefer the node that they have joined at.
func TestNetworkKeepsOrderOfZones(t *testing.T) {
	urls := []string{"https://203.0.113.1", "https://10.0.2.5", "https://10.0.1.5"}
	if got := (Network{netip.MustParseAddr("10.0.1.5")}).Sort(urls); !slices.Equal(got, []string{urls[1], urls[2], urls[0]}) {
		t.Error(got)
	}
}

// A host loses the right to an address when it has moved within that network.
func TestSources(t *testing.T) {
	m := Machine{Identity: pki.Identity{Role: pki.Host}}
	seen := globalIPs([]string{"10.0.0.4", "203.0.113.4", "10.0.0.5"})
	for _, ip := range seen {
		m.noteSource(ip)
	}
	if !slices.Equal(m.Sources, seen[1:]) {
		t.Error(m.Sources)
	}
}
