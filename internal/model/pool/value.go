package pool

import (
	"cmp"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"rollcall/internal/base/text"
)

const (
	// maxValueLen is far above any honest value and small enough to parse without thought.
	maxValueLen = 4096
	// maxKeyLen bounds a key; a longer one is a mistake or an attack.
	maxKeyLen = 1024
)

// ParseValue parses the value of an entry. The forms are
//
//	10.0.1.1   10.0.1.1:8080   2001:db8::1   [2001:db8::1]:8080   host.example   host.example:8080
//	{"addr":"10.0.1.1","port":8080,"weight":50,"state":"up","zone":"a","backup":false,"instance_id":"i-1"}
//
// Other spellings are accepted if they have one meaning: white space or quotes around the value or its parts, brackets around any IP
// address, and http://HOST:PORT. defaultPort is the port of values that have none; 0 rejects those. A failure is a *[RejectError].
func ParseValue(value string, defaultPort uint16) (Server, error) {
	s, err := parseCanonical(value, defaultPort)
	if err == nil || value == "" || len(value) > maxValueLen || !utf8.ValidString(value) {
		return s, err
	}
	if value, err = normalize(value); err != nil {
		return Server{}, err
	}
	return parseCanonical(value, defaultPort)
}

// parseCanonical parses the forms that every version of lbsync accepts. [Canonical] depends on that: a new spelling belongs in [normalize].
func parseCanonical(value string, defaultPort uint16) (Server, error) {
	switch {
	case value == "":
		return Server{}, reject(ReasonEmpty)
	case len(value) > maxValueLen:
		return Server{}, reject(ReasonTooLong)
	case !utf8.ValidString(value):
		return Server{}, reject(ReasonSyntax)
	case value[0] == '{':
		return parseJSON(value, defaultPort)
	case strings.ContainsAny(value, " \t\r\n"):
		return Server{}, reject(ReasonSyntax)
	}
	a, err := parseAddress(value)
	if err != nil {
		return Server{}, err
	}
	return a.server(defaultPort)
}

// An address is what stands in front of a port, and the port; 0 is none.
type address struct {
	ip   netip.Addr
	host string
	port uint16
}

func (a address) server(defaultPort uint16) (Server, error) {
	port := cmp.Or(a.port, defaultPort)
	if port == 0 {
		return Server{}, reject(ReasonNoPort)
	}
	return Server{Addr: netip.AddrPortFrom(a.ip, port), Host: a.host, Weight: DefaultWeight, State: Up}, nil
}

func parseAddress(s string) (address, error) {
	host, port, err := SplitPort(s)
	if err != nil {
		return address{}, err
	}
	if ip, err := netip.ParseAddr(host); err == nil {
		ip = ip.Unmap()
		if !allowed(ip) {
			return address{}, reject(ReasonAddress)
		}
		return address{ip: ip, port: port}, nil
	}
	if !isHostName(host) {
		return address{}, reject(ReasonSyntax)
	}
	return address{host: strings.ToLower(host), port: port}, nil
}

// SplitPort cuts a port off. Brackets are for IPv6 with a port and for nothing else.
func SplitPort(s string) (host string, port uint16, err error) {
	if rest, ok := strings.CutPrefix(s, "["); ok {
		host, text, found := strings.Cut(rest, "]:")
		if !found || !strings.Contains(host, ":") {
			return "", 0, reject(ReasonSyntax)
		}
		port, err = ParsePort(text)
		return host, port, err
	}
	if strings.Count(s, ":") != 1 {
		return s, 0, nil
	}
	host, text, _ := strings.Cut(s, ":")
	port, err = ParsePort(text)
	return host, port, err
}

// PortHint returns a question for the reader where an IPv6 address may be meant to end in a port, as in 2001:db8::1:8080. It is
// empty for all others.
func PortHint(addr netip.AddrPort) string {
	head, last, found := strings.CutLast(addr.Addr().String(), ":")
	if !found {
		return ""
	}
	ip, err := netip.ParseAddr(head)
	port, portErr := ParsePort(last)
	if err != nil || portErr != nil || port < 80 {
		return ""
	}
	return "(is " + last + " the port? then write " + netip.AddrPortFrom(ip, port).String() + ")"
}

// ParsePort reads 1 to 65535 in plain decimal digits without a leading zero.
func ParsePort(s string) (uint16, error) {
	n, err := strconv.ParseUint(s, 10, 16)
	if err != nil || n == 0 || strconv.FormatUint(n, 10) != s {
		return 0, reject(ReasonPort)
	}
	return uint16(n), nil
}

// metadata are the services of clouds that tell machines their credentials, where they are not link-local.
var metadata = []netip.Prefix{
	netip.MustParsePrefix("fd00:ec2::/32"),      // AWS
	netip.MustParsePrefix("fd20:ce::254/128"),   // Google
	netip.MustParsePrefix("100.100.100.200/32"), // Alibaba
	netip.MustParsePrefix("168.63.129.16/32"),   // Azure
	netip.MustParsePrefix("192.0.0.0/24"),       // Oracle; reserved for protocols
}

// translated are the prefixes of IPv6 addresses that lead to the IPv4 address in their last four bytes.
var translated = []netip.Prefix{netip.MustParsePrefix("64:ff9b::/96"), netip.MustParsePrefix("::/96")}

func isIn(ip netip.Addr, prefixes []netip.Prefix) bool {
	return slices.ContainsFunc(prefixes, func(p netip.Prefix) bool { return p.Contains(ip) })
}

// allowed tells whether a server can be reached at ip. Balancers take some of the others for "the address the client
// asked for"; link-local ones hold the metadata services of clouds.
func allowed(ip netip.Addr) bool {
	if isIn(ip, translated) && !ip.IsLoopback() {
		bytes := ip.As16()
		ip = netip.AddrFrom4([4]byte(bytes[12:]))
	}
	switch {
	case isIn(ip, metadata):
		return false
	case !ip.IsValid(), ip.Zone() != "", ip.IsUnspecified(), ip.IsMulticast(), ip.IsLinkLocalUnicast():
		return false
	case ip.Is4():
		first := ip.As4()[0]
		return first != 0 && first < 240
	}
	return true
}

// isHostName tells whether s is a dotted host name by RFC 1123 that no program takes for a number.
func isHostName(s string) bool {
	labels := strings.Split(s, ".")
	if len(s) > 253 || len(labels) < 2 {
		return false
	}
	for _, label := range labels {
		if !isLabel(label) {
			return false
		}
	}
	return !isNumber(labels[len(labels)-1])
}

func isLabel(s string) bool {
	if s == "" || len(s) > 63 || s[0] == '-' || s[len(s)-1] == '-' {
		return false
	}
	return text.ConsistsOf(s, "-")
}

// isNumber tells whether a resolver could read the last label as a part of an IPv4 address.
func isNumber(label string) bool {
	_, err := strconv.ParseUint(label, 0, 64)
	return err == nil || strings.Trim(label, "0123456789") == ""
}

// IsServiceName reports whether both balancers and host names can carry the name.
func IsServiceName(s string) bool {
	return s != "" && len(s) <= 63 && s[0] >= 'a' && s[0] <= 'z' && s == strings.ToLower(s) && text.ConsistsOf(s, "_-")
}

// CheckKey refuses keys that no honest host has. Only what [KeyName] returns of a key is rendered; this is so that a hostile one
// is noticed.
func CheckKey(key string) error {
	if key == "" || len(key) > maxKeyLen || !text.ConsistsOf(key, "/._:@+=~[]-") {
		return reject(ReasonKey)
	}
	return nil
}
