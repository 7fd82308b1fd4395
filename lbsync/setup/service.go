package setup

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"net/netip"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"rollcall/lbsync/pool"
)

// A service is what is proposed for one backend of the operator's. The template of lbsync.yaml reads the exported fields.
type service struct {
	// Name is that of the service. Old is the operator's backend or upstream.
	Name, Old string
	Prefix    string
	// Mode is empty for HTTP.
	Mode string
	// Verbatim is the key of lbsync.yaml.
	Verbatim bool
	// Lines are the operator's for the old backend.
	Lines []string
	// NginxKeys are further lines of lbsync.yaml, with which an upstream behaves as before.
	NginxKeys []string
	// servers are those of the old backend, as entries of the registry have them, by address.
	servers []pool.Server
	// notes say what is different.
	notes []string
}

func (s *service) note(format string, args ...any) {
	s.notes = append(s.notes, fmt.Sprintf(format, args...))
}

// keep adds a line that lbsync.yaml has as it is. A comment may be in an old character set.
func (s *service) keep(line string) { s.Lines = append(s.Lines, strings.ToValidUTF8(line, "?")) }

// otherServers is for what chooses a server for each client: the servers have a new order.
const otherServers = "with %q, clients may get other servers than before, once"

// names are those that are taken, of services and of directories of the registry.
type names map[string]bool

// newService returns a service for a backend. Its name ends in suffix.
func (n names) newService(old, suffix string) *service {
	word := strings.Map(func(r rune) rune {
		if r >= 'a' && r <= 'z' || r >= '0' && r <= '9' || r == '_' || r == '-' {
			return r
		}
		return '-'
	}, strings.ToLower(old))
	word = word[:min(len(word), maxName)]
	if word == "" || word[0] < 'a' || word[0] > 'z' {
		word = "s" + word
	}
	return &service{Name: n.free(word + suffix), Old: old, Prefix: n.free("/" + word)}
}

// maxName leaves room for a suffix and a number in the 63 characters of a service's name.
const maxName = 50

// free adds a number to a name that is taken, and takes it.
func (n names) free(name string) string {
	free := name
	for i := 2; n[free]; i++ {
		free = name + "-" + strconv.Itoa(i)
	}
	n[free] = true
	return free
}

// An oldServer is one server of the operator's.
type oldServer struct {
	// text is its whole line or directive.
	text string
	// address is HOST:PORT, or another form that no entry can have.
	address string
	// inDNS tells that the balancer follows the host's name in DNS, and oneAddress that it uses only one address of it.
	inDNS, oneAddress bool
	// options are in HAProxy's words, each with its value.
	options []string
}

// value returns the value of an option, or nothing.
func (o oldServer) value(name string) string {
	for _, option := range o.options {
		if value, ok := strings.CutPrefix(option, name+" "); ok {
			return value
		}
	}
	return ""
}

// Why a server cannot be an entry of the registry.
const (
	whySocket = "it is a Unix socket"
	whyOwn    = "this load balancer itself listens there"
	whyDNS    = "its name is followed in DNS"
	whyText   = "its address is no HOST:PORT"
	whyName   = "its name has no address here"
)

// readServers makes entries of the servers. One that an entry cannot describe stays as it is, among the service's lines. It returns why
// the whole backend has to stay, or nothing.
func (s *service) readServers(ctx context.Context, servers []oldServer, isOwn func(netip.AddrPort) bool) (why string) {
	weight := pool.DefaultWeight
	if slices.ContainsFunc(servers, func(o oldServer) bool { return o.value("weight") != "" }) {
		weight = 1 // The balancers' default, which counts beside the others.
	}
	isLocal := true
	why = "it has no server"
	for _, old := range servers {
		entries, reason := old.entries(ctx, weight, isOwn)
		if reason != "" {
			why = fmt.Sprintf("the registry cannot have \"%s\": %s", old.text, reason)
			isLocal = isLocal && (reason == whySocket || reason == whyOwn)
			s.keep(old.text)
			s.note("\"%s\" stays as it is: %s. Delete it below \"extra\" in lbsync.yaml when the registry has its servers", old.text, reason)
		}
		for _, one := range entries {
			if !strings.Contains(old.address, one.Addr.Addr().String()) {
				s.note("%s counts with its address of today, %s", old.address, one.Addr.Addr())
			}
			i, found := slices.BinarySearchFunc(s.servers, one, pool.Server.Compare)
			if found {
				s.note("the server %s is there twice, and counts once", one.Addr)
			} else {
				s.servers = slices.Insert(s.servers, i, one)
			}
		}
	}
	if len(s.servers) > 0 || !isLocal {
		return ""
	}
	return why
}

// entries returns an entry for each of the server's addresses, or why there cannot be one. Weight is for a server that has none.
func (o oldServer) entries(ctx context.Context, weight int, isOwn func(netip.AddrPort) bool) (entries []pool.Server, why string) {
	addrs, why := o.addrs(ctx)
	for _, addr := range addrs {
		one := pool.Server{Addr: addr, Weight: weight, State: pool.Up, Backup: slices.Contains(o.options, "backup")}
		one.MaxConn, _ = strconv.Atoi(o.value("maxconn")) // The balancer has checked the numbers.
		if text := o.value("weight"); text != "" {
			one.Weight, _ = strconv.Atoi(text)
		}
		switch {
		case slices.Contains(o.options, "disabled"):
			one.State = pool.Down
		case one.Weight == 0:
			one.State, one.Weight = pool.Drain, 1
		}
		if isOwn(addr) {
			return nil, whyOwn
		}
		if _, err := pool.ParseValue(one.Value(), 0); err != nil {
			return nil, err.Error()
		}
		entries = append(entries, one)
	}
	return entries, why
}

var (
	// socketForm matches the addresses of Unix sockets, and of those that HAProxy has from the program that starts it.
	socketForm = regexp.MustCompile(`^(?:/|unix[@:]|abnsz?@|fd@|sockpair@)`)
	// family may stand before an IP address in HAProxy's file.
	family = regexp.MustCompile(`^(?:ipv[46]|tcp[46]?)@`)
)

func (o oldServer) addrs(ctx context.Context) (addrs []netip.AddrPort, why string) {
	host, portText, err := net.SplitHostPort(family.ReplaceAllString(o.address, ""))
	port, portErr := pool.ParsePort(portText)
	_, notIP := netip.ParseAddr(host)
	switch {
	case socketForm.MatchString(o.address):
		return nil, whySocket
	case o.inDNS && notIP != nil:
		return nil, whyDNS
	case cmp.Or(err, portErr) != nil || host == "":
		return nil, whyText
	}
	ips, err := net.DefaultResolver.LookupNetIP(ctx, "ip", host)
	if err != nil {
		return nil, whyName
	}
	for _, ip := range ips {
		addrs = append(addrs, netip.AddrPortFrom(ip.Unmap(), port))
	}
	slices.SortFunc(addrs, netip.AddrPort.Compare) // IPv4 comes first.
	if o.oneAddress {
		addrs = addrs[:1]
	}
	return addrs, ""
}
