package snapshot

import (
	"net/netip"
	"testing"
)

func TestJoinedKey(t *testing.T) {
	for name, want := range map[Name]bool{"web/fe1": true, "services/web/fe1": true, "/web/fe1": false, "api/fe1": false} {
		if got := name.Matches("/services/web/fe1", "", netip.AddrPort{}); got != want {
			t.Errorf("%s: got %v", name, got)
		}
	}
}

func TestMatches(t *testing.T) {
	t.Parallel()
	for name, want := range map[Name]bool{
		"fe1": true, "web/fe1": true, "/web/fe1": true, "/web//fe1/": true, "i-1": true, "10.0.1.1": true, "10.0.1.1:80": true, "[::ffff:10.0.1.1]": true,
		"": false, "fe": false, "web": false, "/fe1": false, "api/fe1": false, "10.0.1.1:81": false, "10.0.1.10": false,
	} {
		if got := name.Matches("/web/fe1", "i-1", netip.MustParseAddrPort("10.0.1.1:80")); got != want {
			t.Errorf("%q: %v, want %v", name, got, want)
		}
		if name.Matches("", "", netip.AddrPort{}) {
			t.Errorf("%q matches a host of which nothing is known", name)
		}
	}
}
