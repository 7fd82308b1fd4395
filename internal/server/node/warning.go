package node

import (
	"errors"
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strings"

	"rollcall/internal/model/dirs"
	"rollcall/internal/model/hoststate"
	"rollcall/internal/model/pool"
	"rollcall/internal/model/reports"
	"rollcall/registry"
)

var (
	// bridges are the networks from which Docker and Podman give addresses to containers.
	bridges = []netip.Prefix{netip.MustParsePrefix("172.16.0.0/12"), netip.MustParsePrefix("10.88.0.0/15")}
	// attempt matches a value that was probably meant to be an address: a script has put nothing, or too much, before the port.
	attempt = regexp.MustCompile(`^[0-9a-f.: ]*:[0-9]+\s*$|^$`)
)

// warnOf says why load balancers may not be able to use an entry. It says nothing of what is probably no host.
func (n *Node) warnOf(entry *registry.Node, from netip.Addr) string {
	if entry.Key.Parent() == registry.Root || strings.Contains(string(entry.Key), "/_") {
		return ""
	}
	server, err := hoststate.Parse(entry.Value)
	if rejected, is := errors.AsType[*pool.RejectError](err); is {
		if entry.HasLease() && attempt.MatchString(entry.Value) || n.isService(entry.Key.Parent()) {
			return fmt.Sprintf("load balancers cannot use this value (%s): %s", rejected.Reason, rejected.Reason.Help())
		}
		return ""
	}
	ip := server.Addr.Addr()
	isBridged := slices.ContainsFunc(bridges, func(p netip.Prefix) bool { return p.Contains(ip) })
	if isBridged && entry.HasLease() && from.IsGlobalUnicast() && !netip.PrefixFrom(ip, 16).Contains(from) {
		return fmt.Sprintf("this request comes from %s, and %s may be a container's address that other machines cannot reach: "+
			"if so, publish the port (docker run -p), and register %[1]s with that port", from, ip)
	}
	return ""
}

// isService tells whether a load balancer has reported on a directory.
func (n *Node) isService(dir registry.Key) bool {
	_, err := n.store.Get(registry.Key(reports.Dir(dirs.Reports, string(dir))), registry.GetOptions{Uncounted: true})
	return err == nil
}
