package reports

import (
	"net/netip"
	"slices"
	"testing"
)

func TestParseAbout(t *testing.T) {
	addr := netip.MustParseAddrPort("10.0.1.1:80")
	r := Report{Version: 1, Name: `"hosts":[ "fe1 `, Failing: []netip.AddrPort{addr}}
	for _, key := range []string{"fe1", "fe10", "zone/fe1", RemoteKey + "fe1", "fe1"} {
		r.Hosts = append(r.Hosts, Host{Key: key, Addr: addr, State: "up", Hash: Unknown})
	}
	for _, key := range []string{"fe1", "zone/fe1", "fe2", ""} {
		want := r
		want.Hosts = slices.DeleteFunc(slices.Clone(r.Hosts), func(h Host) bool { return h.Key != key })
		if got, err := ParseAbout(r.Text(), key); err != nil || !got.Equal(want) {
			t.Errorf("%q: %+v, %v", key, got, err)
		}
	}
}
