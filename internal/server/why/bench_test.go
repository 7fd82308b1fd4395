package why

import (
	"fmt"
	"net/netip"
	"strconv"
	"testing"

	"rollcall/internal/model/reports"
	"rollcall/registry"
)

// BenchmarkNotes has a history of 5,000 reports of 20 hosts, nearly all about other hosts.
func BenchmarkNotes(b *testing.B) {
	store := registry.New(registry.Options{})
	r := reports.Report{Version: 1, Complete: true, Name: "lb1", Config: "/a.cfg", Prefix: "/web"}
	for i := range 20 {
		r.Hosts = append(r.Hosts, reports.Host{Key: fmt.Sprint("fe", i), Addr: netip.MustParseAddrPort(fmt.Sprintf("10.0.1.%d:80", i)), State: "up", Hash: "-"})
	}
	for i := range 5000 {
		r.Generation, r.Hosts[0].Sessions = strconv.Itoa(i), i
		if _, err := store.Put("/_lbsync/web/lb1", registry.PutOptions{Value: r.Text()}); err != nil {
			b.Fatal(err)
		}
	}
	for b.Loop() {
		Notes(store, new(Clients), nil, "/web/fe10")
	}
}
