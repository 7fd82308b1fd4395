package nginx

import (
	"net/netip"
	"slices"

	"rollcall/internal/model/route"
)

// An old worker has the previous routes. A long response that it is sending need not hold up a wait for the new ones.

// takesRequests reports whether a client of an old worker may begin a request that one of the present routes would send elsewhere.
func (d *Driver) takesRequests(w *worker) bool {
	switch {
	case w.sealed || !w.streaming:
		return !w.sealed
	case !w.config.keepsClients: // nginx closes each connection after its responses.
		return false
	case len(w.config.files) != 1 || !w.config.exact:
		return true
	}
	isOfOtherSite := otherSites(w.config.files[0], d.routes, d.upstreamNames())
	for _, c := range w.conns {
		if c.Outgoing && !isOfOtherSite(c.Remote) {
			return true
		}
	}
	return false
}

// otherSites returns whether, with the routes of a previous file, a host got requests only for names whose routes are still the same.
func otherSites(file []byte, present route.Table, upstreams map[string]string) func(netip.AddrPort) bool {
	previous, hosts := route.ReadComments(file), hostsByUpstream(file)
	var moved route.Table
	anyNew := false // Its requests went to any host of the operator's own proxy_pass.
	for name := range present.Changes(previous) {
		before, found := previous.Match(name.Host(), name.Path())
		moved, anyNew = append(moved, before), anyNew || !found
	}
	leadsTo := func(table route.Table, addr netip.AddrPort) bool {
		for service := range table.Services() {
			if name, known := upstreams[service]; !known || slices.Contains(hosts[name], addr) {
				return true
			}
		}
		return false
	}
	return func(addr netip.AddrPort) bool { return !leadsTo(moved, addr) && (!anyNew || leadsTo(previous, addr)) }
}

// hostsByUpstream returns the servers in service of each upstream of a file.
func hostsByUpstream(file []byte) map[string][]netip.AddrPort {
	hosts, end := map[string][]netip.AddrPort{}, len(file)
	for _, at := range slices.Backward(upstreamForm.FindAllSubmatchIndex(file, -1)) {
		hosts[string(file[at[2]:at[3]])], end = slices.Concat(upstreamsOf(file[at[0]:end])...), at[0]
	}
	return hosts
}
