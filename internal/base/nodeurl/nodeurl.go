// Package nodeurl converts between a node's URL and its bare address, HOST or HOST:PORT, which is what people type.
package nodeurl

import (
	"net"
	"net/netip"
	"net/url"
	"strings"
)

// DefaultPort is a node's port for clients.
const DefaultPort = "4001"

// Bare returns HOST:PORT for a bare address, with the default port if it has none. It reports false for anything else, such as a URL.
func Bare(address string) (hostPort string, isBare bool) {
	address = strings.TrimSuffix(strings.TrimSpace(address), "/")
	if _, err := netip.ParseAddr(address); err == nil {
		return net.JoinHostPort(address, DefaultPort), true
	}
	u, err := url.Parse("//" + address)
	if err != nil || u.Host != address || u.Hostname() == "" {
		return "", false
	}
	if u.Port() == "" {
		return net.JoinHostPort(u.Hostname(), DefaultPort), true
	}
	return address, true
}

// Secure returns the https URL for a bare address, and anything else unchanged.
func Secure(address string) string {
	if hostPort, isBare := Bare(address); isBare {
		return "https://" + hostPort
	}
	return strings.TrimSpace(address)
}

// Short returns an https URL without what [Secure] adds.
func Short(endpoint string) string {
	u, err := url.Parse(endpoint)
	switch {
	case err != nil || u.Scheme != "https":
		return endpoint
	case u.Port() == DefaultPort:
		return u.Hostname()
	case u.Port() == "":
		return net.JoinHostPort(u.Hostname(), "443")
	}
	return u.Host
}
