package bootstrap

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"regexp"
	"slices"
	"strings"
	"time"

	"rollcall/internal/base/ownaddr"
	"rollcall/internal/base/smallfile"
	"rollcall/internal/security/enroll"
)

// chooseAddress decides what the node advertises.
func (o *NodeOptions) chooseAddress(ctx context.Context, peer string) error {
	if host := o.boundHost(); len(o.Addresses) == 0 && host != "" {
		o.Addresses = []string{host}
	}
	if len(o.Addresses) > 0 && !isDebianAlias(ctx, o.Addresses[0]) {
		return nil
	}
	ip, err := ownaddr.Towards(peer)
	if err != nil {
		return fmt.Errorf("%w with --address", err)
	}
	// Other machines may not know a name that is only in /etc/hosts, so it is just one for the certificate.
	o.Addresses = slices.Insert(o.Addresses, 0, ip.String())
	return nil
}

// isDebianAlias reports whether a host is 127.0.1.1 on this machine, as its own name and "hostname -i" are on Debian.
func isDebianAlias(ctx context.Context, host string) bool {
	ctx, cancel := context.WithTimeout(ctx, time.Second) // The answer is in /etc/hosts.
	defer cancel()
	ips, _ := net.DefaultResolver.LookupIP(ctx, "ip4", host)
	return slices.ContainsFunc(ips, ownaddr.IsDebianAlias)
}

// boundHost returns the host in Listen, and nothing if the node listens on all addresses.
func (o *NodeOptions) boundHost() string {
	if host, _, _ := net.SplitHostPort(o.Listen); !net.ParseIP(host).IsUnspecified() {
		return host
	}
	return ""
}

// sayAddresses tells the operator of a node with several addresses what else is possible.
func (m *machine) sayAddresses(node enroll.Member) {
	u, err := parseAddress(node.URLs[0])
	if err != nil {
		return
	}
	var others []string
	for _, ip := range node.Addresses {
		if ip.String() != u.Hostname() && (ownaddr.IsLocal(ip) || slices.Contains(m.Node.Addresses, ip.String())) { // A corrected one stays in the certificate.
			others = append(others, ip.String())
		}
	}
	if len(others) == 0 {
		return
	}
	kind := "address"
	if ip, _ := netip.ParseAddr(u.Hostname()); ownaddr.IsPrivate(ip) {
		kind = "private address"
	}
	m.say("It advertises the %s %s. Hosts and load balancers can also join at %s.", kind, u.Hostname(), strings.Join(others, " or "))
	if m.isAlone() {
		m.say("If other nodes cannot reach %s, repeat this command with --address %s.", u.Hostname(), others[0])
	}
}

// isAlone reports whether this node has never met another one.
func (m *machine) isAlone() bool { return len(enroll.Seeds(m.tls().Cert)) == 0 }

// advertised matches the lines of registry.yaml that have the node's address, as init writes them.
var advertised = regexp.MustCompile(`(?m)^(advertise: \["https://|gossip_advertise: ")[^"]*:(\d+"\]?)$`)

// movedSettings returns registry.yaml with a corrected --address. It returns nothing if that is no change, or if other nodes know the present one.
func (m *machine) movedSettings(ctx context.Context) (string, error) {
	if len(m.Node.Addresses) == 0 || !m.isAlone() {
		return "", nil
	}
	node := m.Node
	if err := node.complete(ctx, ""); err != nil {
		return "", err
	}
	m.Node.Addresses = node.Addresses
	present, err := smallfile.Read(m.etc("registry.yaml"))
	moved := advertised.ReplaceAllString(string(present), "${1}"+net.JoinHostPort(node.Addresses[0], "")+"${2}")
	if moved == string(present) {
		return "", err
	}
	if _, err := net.DefaultResolver.LookupHost(ctx, node.Addresses[0]); err != nil { // The node would not start again.
		return "", fmt.Errorf("--address: %w", err)
	}
	return moved, nil
}
