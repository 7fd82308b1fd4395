package enroll

import (
	"net/netip"
	"slices"
	"strings"
	"testing"

	"rollcall/internal/model/inventory"
	"rollcall/internal/model/pki"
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
	m := inventory.Machine{Role: pki.Host}
	seen := globalIPs([]string{"10.0.0.4", "203.0.113.4", "10.0.0.5"})
	for _, ip := range seen {
		noteSource(&m, ip)
	}
	if !slices.Equal(m.Sources, seen[1:]) {
		t.Error(m.Sources)
	}
}

// A host without a saved network may register by one network and check in by another. Its word alone gives it no address.
func TestEntryIsSource(t *testing.T) {
	n := newTestNode(t, newCA())
	id := identity(n.joins(request(n.token(pki.Host, false, "web"), "a", "web")))
	own := globalIPs([]string{"203.0.113.4", "203.0.113.9", "10.0.0.4"})
	must("", n.ledger.put(EntryKey("web", "a"), "203.0.113.4:80", 0))
	if n.noteInterfaces(id, own); !n.HasSource(id, own[0]) || n.HasSource(id, own[1]) {
		t.Errorf("%+v", n.ledger.machines(""))
	}
	if n.noteInterfaces(id, own[1:]); n.HasSource(id, own[0]) {
		t.Error("it keeps the right to an address that it has lost")
	}
}
