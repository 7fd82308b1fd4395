package haproxy

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"rollcall/lbsync/internal/haproxyconf"
	"rollcall/lbsync/internal/paths"
	"rollcall/lbsync/internal/procs"
)

// listeners returns where HAProxy listens by the files that it loads: the operator's, as they are now, and lbsync's.
func (d *Driver) listeners() []string {
	d.naming.Lock()
	source := d.renderer.source
	d.naming.Unlock()
	found := append(Binds(source), d.renderer.bind)
	for _, file := range haproxyconf.ReadFiles(d.loading().others()) {
		found = append(found, Binds(file.Text)...)
	}
	return found
}

// Binds returns the addresses of the lines by which HAProxy listens: "bind ADDRESS", "stats socket ADDRESS", "peer NAME ADDRESS".
func Binds(text string) (addrs []string) {
	for l := range (&haproxyconf.File{Text: strings.ReplaceAll(text, `"`, "")}).Lines() {
		switch words := l.Words; {
		case len(words) > 1 && words[0] == "bind":
			addrs = append(addrs, strings.Split(words[1], ",")...)
		case len(words) > 2 && (words[0] == "peer" || words[0] == "stats" && words[1] == "socket"):
			addrs = append(addrs, strings.Split(words[2], ",")...)
		}
	}
	return addrs
}

// Unbound returns the addresses that HAProxy has to bind at a reload. Those on which it listens do not count: the new process takes these
// listeners over, even if their address is not on the machine any more. It returns none if HAProxy's network cannot be seen.
func (d *Driver) Unbound() []netip.AddrPort {
	if !d.sighting.found || !sharesNetwork(d.sighting.pid) {
		return nil
	}
	texts := []string{d.renderer.source, "bind " + d.renderer.bind}
	for _, file := range haproxyconf.ReadFiles(d.loading().others()) {
		texts = append(texts, file.Text)
	}
	found := procs.Listeners()
	return slices.DeleteFunc(toBind(strings.Join(texts, "\n")), func(a netip.AddrPort) bool { return slices.Contains(found, a) })
}

// sharesNetwork tells whether a process is in this one's network namespace.
func sharesNetwork(pid int) bool {
	return paths.AreSame("/proc/self/net/tcp", fmt.Sprintf("/proc/%d/net/tcp", pid))
}

// toBind returns the addresses with an IP in the lines of a configuration that begin with bind. It leaves out those that need not be on
// this machine.
func toBind(text string) (addrs []netip.AddrPort) {
	for row := range strings.Lines(text) {
		words := haproxyconf.Words(strings.ReplaceAll(row, `"`, ""))
		if len(words) < 2 || words[0] != "bind" || slices.Contains(words, "transparent") || slices.Contains(words, "namespace") {
			continue
		}
		for one := range strings.SplitSeq(words[1], ",") {
			one = strings.TrimPrefix(strings.TrimPrefix(one, "ipv4@"), "ipv6@")
			if addr, err := netip.ParseAddrPort(one); err == nil && !addr.Addr().IsUnspecified() {
				addrs = append(addrs, addr)
			}
		}
	}
	return addrs
}
