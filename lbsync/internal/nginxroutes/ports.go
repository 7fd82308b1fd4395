package nginxroutes

import (
	"strings"

	"rollcall/lbsync/internal/nginxconf"
)

// A Port is an address on which an http block listens.
type Port struct{ listener *listener }

// Ports returns all ports of an http block.
func Ports(http *nginxconf.Directive) (all []Port) {
	for _, l := range newSite(http, nil).listeners {
		all = append(all, Port{l})
	}
	return all
}

// Address returns the address as its first listen directive spells it.
func (p Port) Address() string { return arg(p.listener.directive, 1) }

// With returns a listen directive that has a parameter, such as "ssl", or nil. The parameter applies to all server blocks of the port.
func (p Port) With(parameter string) *nginxconf.Directive { return p.listener.parameters[parameter] }

// Default returns the server block for the names that no other block has.
func (p Port) Default() *nginxconf.Directive { return p.listener.fallback.block }

// ServerFor returns the server block for a host name or a wildcard, and whether one of its names matches. If the files do not tell, it
// returns the default.
func (p Port) ServerFor(host string) (block *nginxconf.Directive, isNamed bool) {
	found, isNamed := p.listener.serverFor(strings.Replace(host, "*", anyLabel, 1))
	if found == nil {
		return p.Default(), false
	}
	return found.block, isNamed
}
