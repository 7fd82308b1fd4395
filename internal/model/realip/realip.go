// Package realip says how a load balancer learns a visitor's address from the cloud load balancer or CDN in front of it.
package realip

import (
	"errors"
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strings"

	"rollcall/internal/base/text"
)

// The words that stand in the place of a header.
const (
	proxyProtocol = "proxy-protocol"
	None          = "none"
)

// Manual is the section that messages refer to.
const Manual = "docs/guides/load-balancers.md#the-visitors-address"

const (
	// maxText leaves room in a join request.
	maxText = 8 << 10
	// minBits is the prefix length of the widest private network, fc00::/7.
	minBits = 7
)

// A Source is where the visitor's address comes from. The zero value is the connection's own address.
type Source struct {
	// Header has the address as its last value. It is empty for the PROXY protocol.
	Header string
	// Networks contain the proxies. No other sender is trusted.
	Networks []netip.Prefix
}

// IsSet reports whether any proxy is believed.
func (s Source) IsSet() bool { return len(s.Networks) > 0 }

// IsProxyProtocol reports whether the proxies send the PROXY protocol.
func (s Source) IsProxyProtocol() bool { return s.IsSet() && s.Header == "" }

// IsWide reports whether it believes a large part of the internet.
func (s Source) IsWide() bool {
	return slices.ContainsFunc(s.Networks, func(network netip.Prefix) bool { return network.Bits() < minBits })
}

// headerForm needs a hyphen, which the headers with an address have, and which most typos and Host lack.
var headerForm = regexp.MustCompile(`^[A-Za-z][A-Za-z0-9]{0,30}-[A-Za-z0-9-]{1,40}$`)

// Parse reads a text such as "proxy-protocol=10.0.0.0/24" or "X-Forwarded-For=192.0.2.0/24,2001:db8::/32". The zero value is "none" or "".
func Parse(value string) (Source, error) {
	if value == "" || value == None {
		return Source{}, nil
	}
	name, list, _ := strings.Cut(value, "=")
	isMisspelled := name != proxyProtocol && strings.HasPrefix(strings.ToLower(name), "proxy-pro")
	switch {
	case len(value) > maxText:
		return Source{}, fmt.Errorf("the list has more than %d bytes; use fewer and wider networks", maxText)
	case strings.EqualFold(name, "Forwarded"):
		return Source{}, errors.New("HAProxy and nginx cannot read an address from the header Forwarded; use X-Forwarded-For")
	case !headerForm.MatchString(name) || isMisspelled || list == "":
		return Source{}, fmt.Errorf("%.80q is invalid: use proxy-protocol=NETWORKS, none, or a header as in X-Real-IP=NETWORKS", value)
	}
	var s Source
	if name != proxyProtocol {
		s.Header = name
	}
	for word := range strings.SplitSeq(list, ",") {
		network, err := parseNetwork(strings.TrimSpace(word))
		if err != nil {
			return Source{}, err
		}
		s.Networks = append(s.Networks, network)
	}
	slices.SortFunc(s.Networks, netip.Prefix.Compare) // Load balancers with the same networks get the same lines.
	s.Networks = slices.Compact(s.Networks)
	return s, nil
}

func parseNetwork(word string) (netip.Prefix, error) {
	ip, err := netip.ParseAddr(word)
	if err == nil && ip.Zone() == "" {
		return netip.PrefixFrom(ip.Unmap(), ip.Unmap().BitLen()), nil
	}
	network, err := netip.ParsePrefix(word)
	if err != nil || network.Addr().Is4In6() {
		return netip.Prefix{}, fmt.Errorf("%.80q is neither an IP address nor a network such as 10.0.0.0/24", word)
	}
	return network.Masked(), nil
}

// String returns the text that [Parse] reads.
func (s Source) String() string {
	if !s.IsSet() {
		return None
	}
	name := s.Header
	if s.IsProxyProtocol() {
		name = proxyProtocol
	}
	return name + "=" + strings.Join(s.networkWords(), ",")
}

// Describe returns words that follow "the address comes from".
func (s Source) Describe() string {
	switch {
	case !s.IsSet():
		return "the connection"
	case s.IsProxyProtocol():
		return "the PROXY header of " + text.List(s.networkWords(), 3)
	}
	return "the header " + s.Header + " of " + text.List(s.networkWords(), 3)
}

func (s Source) networkWords() (words []string) {
	for _, network := range s.Networks {
		words = append(words, network.String())
	}
	return words
}
