package follow

import (
	"net/netip"
	"slices"

	"rollcall/internal/model/reports"
	"rollcall/lbsync/guard"
)

// A Ref is the entry that an address comes from.
type Ref struct {
	Addr  netip.AddrPort
	Key   string
	value string // empty: not known
	Hash  string // [reports.ValueHash] of the value, kept because thousands take long
	Open  bool   // see [guard.HostStatus]

	isInherited bool
}

// IsInherited reports whether the host comes from an import or another prefix, so that lbsync has never seen its entry.
func (r Ref) IsInherited() bool { return r.isInherited }

// Refs are entries, sorted by address, each address once. They are replaced as a whole.
type Refs []Ref

// refsOf returns the entries of a decision's servers. It uses those of former again that are still the same. If the service inherits its
// saved pool, the hosts without a value are inherited.
func refsOf(d guard.Decision, former Refs, inherits bool) Refs {
	refs, was, hosts := make(Refs, 0, len(d.Servers)), RefReader{Refs: former}, d.Hosts
	for _, server := range d.Servers {
		for hosts[0].Addr != server.Addr { // All servers are among the hosts, in the same order.
			hosts = hosts[1:]
		}
		h := hosts[0]
		if h.Key == "" {
			continue
		}
		ref, known := was.Find(h.Addr)
		if !known || ref.Key != h.Key || ref.value != h.Value {
			ref = Ref{Addr: h.Addr, Key: h.Key, value: h.Value}
			if h.Value != "" {
				ref.Hash = reports.ValueHash(h.Value)
			}
		}
		ref.Open = h.Open
		ref.isInherited = inherits && h.Value == ""
		refs = append(refs, ref)
	}
	return refs
}

// Search finds the entry of an address, or its place.
func (r Refs) Search(addr netip.AddrPort) (at int, found bool) {
	return slices.BinarySearchFunc(r, addr, func(ref Ref, addr netip.AddrPort) int { return ref.Addr.Compare(addr) })
}

// With adds the entries of other addresses.
func (r Refs) With(others Refs) Refs {
	if len(others) == 0 {
		return r
	}
	all := make(Refs, 0, len(r)+len(others))
	for _, o := range others {
		at, found := r.Search(o.Addr)
		all = append(all, r[:at]...)
		if r = r[at:]; !found {
			all = append(all, o)
		}
	}
	return append(all, r...)
}

// A RefReader finds entries. It is fastest if the addresses come in their order.
type RefReader struct {
	Refs Refs
	next int
}

// Find returns the entry of an address.
func (r *RefReader) Find(addr netip.AddrPort) (ref Ref, known bool) {
	if r.next >= len(r.Refs) || r.Refs[r.next].Addr != addr {
		if r.next, known = r.Refs.Search(addr); !known {
			return Ref{}, false
		}
	}
	r.next++
	return r.Refs[r.next-1], true
}
