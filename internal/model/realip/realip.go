// Package realip says how a load balancer learns a visitor's address from the cloud load balancer or CDN in front of it.
package realip

import (
	"fmt"
	"net/netip"
	"regexp"
	"strings"
)

// The words that stand in the place of a header.
const (
	proxyProtocol = "proxy-protocol"
	none          = "none"
)

// A Source is where the visitor's address comes from. The zero value is the connection's own address.
type Source struct {
	// Header has the address as its last value. It is empty for the PROXY protocol.
	Header string
	// Networks are those of the proxies. Nobody else is believed.
	Networks []netip.Prefix
}

// IsSet reports whether any proxy is believed.
func (s Source) IsSet() bool { return len(s.Networks) > 0 }

// IsProxyProtocol reports whether the proxies send the PROXY protocol.
func (s Source) IsProxyProtocol() bool { return s.IsSet() && s.Header == "" }

var headerForm = regexp.MustCompile(`^[A-Za-z][A-Za-z0-9-]{0,62}$`)

// Parse reads a text such as "proxy-protocol=10.0.0.0/24" or "X-Forwarded-For=192.0.2.0/24,2001:db8::/32". The zero value is "none" or "".
func Parse(text string) (Source, error) {
	if text == "" || text == none {
		return Source{}, nil
	}
	name, list, _ := strings.Cut(text, "=")
	if !headerForm.MatchString(name) || list == "" {
		return Source{}, fmt.Errorf("%.80q is invalid: use %s=NETWORKS, HEADER=NETWORKS or %s", text, proxyProtocol, none)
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
	return s, nil
}

func parseNetwork(word string) (netip.Prefix, error) {
	ip, err := netip.ParseAddr(word)
	if err == nil && ip.Zone() == "" {
		return netip.PrefixFrom(ip, ip.BitLen()), nil
	}
	network, err := netip.ParsePrefix(word)
	if err != nil {
		return netip.Prefix{}, fmt.Errorf("%.80q is neither an IP address nor a network such as 10.0.0.0/24", word)
	}
	return network.Masked(), nil
}

// String returns the text that [Parse] reads.
func (s Source) String() string {
	if !s.IsSet() {
		return none
	}
	name := s.Header
	if s.IsProxyProtocol() {
		name = proxyProtocol
	}
	var words []string
	for _, network := range s.Networks {
		words = append(words, network.String())
	}
	return name + "=" + strings.Join(words, ",")
}
