package haproxyroutes

import (
	"crypto/x509"
	"encoding/pem"
	"net/netip"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"rollcall/internal/base/smallfile"
	"rollcall/lbsync/internal/haproxyconf"
)

// An address is that of a bind or server line.
type address struct {
	// host is the whole address of a socket without a port.
	host, port string
}

var (
	socketForm = regexp.MustCompile(`^(?:(?:unix|uxst)@|(/|abnsz?@|sockpair@))`)
	ipFamily   = regexp.MustCompile(`^\w+@`)
)

func parseAddress(text string) address {
	if socketForm.MatchString(text) {
		return address{host: socketForm.ReplaceAllString(text, "$1")}
	}
	text = ipFamily.ReplaceAllString(text, "")
	host, port, found := strings.CutLast(text, ":")
	if !found { // a server at the client's port, or a file descriptor
		return address{text, "?"}
	}
	return address{strings.Replace(strings.Trim(host, "[]"), "localhost", "127.0.0.1", 1), port}
}

func (a address) isSocket() bool { return a.port == "" }

// isLocal reports whether only this machine can connect.
func (a address) isLocal() bool {
	ip, _ := netip.ParseAddr(a.host) // The zero value is no loopback address.
	return a.isSocket() || ip.IsLoopback()
}

// A listener is one address of a bind line.
type listener struct {
	address
	bind     haproxyconf.Line
	frontend *proxy
}

func listenersOf(p *proxy) (all []listener) {
	for _, l := range p.lines("bind") {
		for text := range strings.SplitSeq(word(l.Words, 1), ",") {
			all = append(all, listener{parseAddress(text), l, p})
		}
	}
	return all
}

func (l listener) hasTLS() bool { return slices.Contains(l.bind.Words, "ssl") }

// accepts reports whether a server line leads to the listener.
func (l listener) accepts(server haproxyconf.Line) bool {
	to := parseAddress(word(server.Words, 2))
	isAny := slices.Contains([]string{"", "*", "0.0.0.0", "::"}, l.host)
	return to == l.address || isAny && to.port == l.port && to.isLocal()
}

// hidesClients reports whether the lines for routes get no address of a client, or the same for all. servers are those of this HAProxy.
func (l listener) hidesClients(servers []haproxyconf.Line) bool {
	isRelay := func(server haproxyconf.Line) bool {
		return l.accepts(server) && !slices.Contains(server.Words, "usesrc")
	}
	if l.bind.Conditional || slices.Contains(l.bind.Words, "accept-proxy") || slices.Contains(l.bind.Words, "accept-netscaler-cip") {
		return false
	}
	return (l.isSocket() || l.isLocal() && slices.ContainsFunc(servers, isRelay)) && l.frontend.hashesPeer()
}

// hashesPeer reports whether the side of a split depends on the address of the connection's other end.
func (p *proxy) hashesPeer() (does bool) {
	isRestored := false
	for _, l := range p.all {
		switch restores := slices.ContainsFunc(l.Words, restoresClient); {
		case restores && l.Words[0] == "tcp-request":
			return false
		case restores:
			isRestored = true
		case strings.Contains(word(l.Words, 1), "(txn.rc_client"):
			does = !isRestored && strings.HasPrefix(word(l.Words, 2), "src,")
		}
	}
	return does
}

func restoresClient(word string) bool {
	return word == "set-src" || word == "expect-proxy" || word == "expect-netscaler-cip"
}

// certificates returns those of the files and directories that the bind line names, as far as they can be read.
func (l listener) certificates() (all []*x509.Certificate) {
	for i, w := range l.bind.Words {
		path := word(l.bind.Words, i+1)
		if w != "crt" || !filepath.IsAbs(path) {
			continue
		}
		inside, _ := filepath.Glob(filepath.Join(path, "*")) // A file has none.
		for _, file := range append(inside, path) {
			text, _ := smallfile.ReadBalancer(file) // Then nothing is proven.
			for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
				if c, err := x509.ParseCertificate(block.Bytes); err == nil {
					all = append(all, c)
				}
			}
		}
	}
	return all
}
