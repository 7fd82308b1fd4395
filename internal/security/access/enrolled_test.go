package access

import (
	"net/http"
	"net/http/httptest"
	"net/netip"
	"testing"

	"rollcall/internal/base/ownaddr"
	"rollcall/registry/httpapi"
)

// A host on a node's machine calls from loopback and registers the machine's address. That gives it no other address, and no other caller
// gets the node's.
func TestOwnAddressOverLoopback(t *testing.T) {
	t.Parallel()
	own, err := ownaddr.IP()
	if err != nil { // A machine without a network has only this one.
		own = netip.MustParseAddr("::1").AsSlice()
	}
	s := newSite(t, "tokens: {fe1: "+hashOf("t")+"}\nrules: [{role: host, token: fe1, keys: [/web/fe1], own_address: true}]")
	r := httptest.NewRequest(http.MethodPut, "/", nil)
	r.Header.Set("Authorization", "Bearer t")
	caller, err := s.control.Identify(r)
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		from, value string
		allowed     bool
	}{{"127.0.0.1", own.String(), true}, {"127.0.0.1", "198.51.100.7", false}, {"198.51.100.7", own.String(), false}} {
		if err := caller.MayWrite(httpapi.Write{Key: "/web/fe1", Value: c.value, From: netip.MustParseAddr(c.from)}); (err == nil) != c.allowed {
			t.Errorf("%s from %s: %v", c.value, c.from, err)
		}
	}
}
