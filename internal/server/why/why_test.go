package why

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"rollcall/internal/model/reports"
	"rollcall/internal/model/traffic"
	"rollcall/registry"
)

func TestOutlierIsNamedWhileInService(t *testing.T) {
	t.Parallel()
	addr := netip.MustParseAddrPort("10.0.1.1:80")
	counted := traffic.Summary{Name: "lb1", Config: "/a.cfg", Services: map[string]traffic.Service{
		"web": {Verdict: traffic.Answering, Hosts: map[netip.AddrPort]traffic.Host{addr: {Outlier: traffic.Delays}}},
	}}
	for state, want := range map[string]bool{"up": true, "drain": false} {
		r := reports.Report{Version: 1, Complete: true, Name: "lb1", Config: "/a.cfg", Prefix: "/web", Service: "web"}
		r.Hosts = []reports.Host{{Key: "fe1", Addr: addr, State: state, Hash: "-"}}
		store := registry.New(registry.Options{})
		for key, value := range map[string]string{
			"/web/fe1": addr.String(), "/_lbsync/web/lb1": r.Text(), counted.Key("/_lbsync"): counted.Text(),
		} {
			if _, err := store.Put(registry.Key(key), registry.PutOptions{Value: value}); err != nil {
				t.Fatal(err)
			}
		}
		notes := fmt.Sprint(Notes(store, new(Clients), nil, "/web/fe1"))
		if strings.Contains(notes, "weight lowered by lb1 a.cfg: answers come late or never") != want {
			t.Errorf("%s: %s", state, notes)
		}
	}
}
