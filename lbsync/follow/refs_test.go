package follow

import (
	"net/netip"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"rollcall/internal/model/pool"
	"rollcall/internal/model/reports"
	"rollcall/lbsync/guard"
)

func refAddr(i int) netip.AddrPort {
	return netip.AddrPortFrom(netip.AddrFrom4([4]byte{10, 0, byte(i >> 8), byte(i)}), 80)
}

// drawRefs returns the entries of some addresses, and the same as a map.
func drawRefs(t *rapid.T, name string) (refs Refs, byAddr map[netip.AddrPort]Ref) {
	byAddr = map[netip.AddrPort]Ref{}
	for _, i := range rapid.SliceOfDistinct(rapid.IntRange(0, 20), rapid.ID).Draw(t, name) {
		byAddr[refAddr(i)] = Ref{Addr: refAddr(i), Key: name}
		refs = append(refs, byAddr[refAddr(i)])
	}
	slices.SortFunc(refs, func(a, b Ref) int { return a.Addr.Compare(b.Addr) })
	return refs, byAddr
}

// Entries are found in whatever order they are asked for, and those of two lists together are the same as in two maps.
func TestHostRefs(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		own, want := drawRefs(t, "own")
		others, more := drawRefs(t, "others")
		for addr, ref := range more {
			if _, there := want[addr]; !there {
				want[addr] = ref
			}
		}
		both := own.With(others)
		reader := RefReader{Refs: both}
		for _, i := range rapid.SliceOf(rapid.IntRange(0, 21)).Draw(t, "asked") {
			got, known := reader.Find(refAddr(i))
			if ref, there := want[refAddr(i)]; got != ref || known != there {
				t.Fatalf("%v: got %+v, %v, want %+v, %v", refAddr(i), got, known, ref, there)
			}
		}
		if len(both) != len(want) {
			t.Fatalf("%d entries, not %d", len(both), len(want))
		}
	})
}

// A value is hashed again only if it has changed. Fallback servers have no entry.
func TestRefsOfADecision(t *testing.T) {
	var d guard.Decision
	for i, key := range []string{"fe0", "", "fe2", "fe3"} {
		d.Hosts = append(d.Hosts, guard.HostStatus{Key: key, Value: "v" + key, Addr: refAddr(i)})
	}
	for _, i := range []int{1, 2, 3} { // fe0 is out.
		d.Servers = append(d.Servers, pool.Server{Addr: refAddr(i)})
	}
	d.Hosts[3].Value = ""
	first := refsOf(d, Refs{{Addr: refAddr(2), Key: "fe2", value: "vfe2", Hash: "kept"}}, false)
	if want := (Refs{{Addr: refAddr(2), Key: "fe2", value: "vfe2", Hash: "kept"}, {Addr: refAddr(3), Key: "fe3"}}); !slices.Equal(first, want) {
		t.Errorf("got %+v", first)
	}
	d.Hosts[2].Value = "new"
	if again := refsOf(d, first, false); again[0] != (Ref{Addr: refAddr(2), Key: "fe2", value: "new", Hash: reports.ValueHash("new")}) {
		t.Errorf("got %+v", again)
	}
}
