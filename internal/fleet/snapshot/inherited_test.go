package snapshot

import (
	"net/netip"
	"testing"

	"rollcall/internal/model/hoststate"
	"rollcall/internal/model/reports"
)

// One load balancer has released web/vm4, and another holds some host under a mistyped prefix.
func TestSafeToStopUnderAnotherPrefix(t *testing.T) {
	for name, tt := range map[string]struct {
		value, heldAddr, heldKey string
		isSafe                   bool
	}{
		"its address":                  {"10.0.0.4:80", "10.0.0.4:80", "imported", false},
		"another port of its machine":  {"10.0.0.4:80", "10.0.0.4:81", "vm4", true},
		"its name, without a port":     {"10.0.0.4", "10.0.0.4:80", "vm4", false},
		"another name, without a port": {"10.0.0.4", "10.0.0.5:80", "vm5", true},
	} {
		web := &Service{
			Prefix: "/web", Entries: map[string]hoststate.Entry{"vm4": {Value: tt.value}},
			Balancers: []hoststate.Balancer{hoststate.NewBalancer(reports.Report{Name: "lb1", Complete: true})},
		}
		snap := Snapshot{Services: []*Service{web}}
		web.Hosts = web.Summarize(snap.At)
		held := map[string]map[netip.AddrPort]string{"/wbe": {netip.MustParseAddrPort(tt.heldAddr): tt.heldKey}}
		snap.Roster.Add("lb2.1", reports.Member{ID: "1", Name: "lb2", Inherited: held}.Text())
		if got := snap.IsSafeToStop("/web/vm4"); got != tt.isSafe {
			t.Errorf("%s: safe to stop is %v", name, got)
		}
	}
}
