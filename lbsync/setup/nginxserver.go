package setup

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"rollcall/lbsync/internal/nginxconf"
)

// An nginxServer is one address of a server line.
type nginxServer struct {
	oldServer
	addr netip.AddrPort
	// written is the address or name as the line has it.
	written  string
	failures failures
}

// failures are a server's max_fails and fail_timeout.
type failures struct {
	most    int
	timeout time.Duration
}

// keys returns the lines of lbsync.yaml for the values that are not nginx's defaults.
func (f failures) keys() (lines []string) {
	if f.most != nginxconf.DefaultMaxFails {
		lines = append(lines, fmt.Sprintf("max_fails: %d", f.most))
	}
	if f.timeout != nginxconf.DefaultFailTimeout {
		lines = append(lines, fmt.Sprintf("fail_timeout: %ds", f.timeout/time.Second))
	}
	return lines
}

// readNginxServer returns a server for each address of a line, or why it cannot be in the registry.
func readNginxServer(ctx context.Context, line *nginxconf.Directive, isOwn func(netip.AddrPort) bool) (servers []nginxServer, why string) {
	s := nginxServer{written: line.Words[1], failures: failures{nginxconf.DefaultMaxFails, nginxconf.DefaultFailTimeout}}
	s.text, s.address = line.Line(), s.written
	if !strings.Contains(s.address, ":") || strings.HasSuffix(s.address, "]") {
		s.address += ":80"
	}
	if host, _, _ := net.SplitHostPort(s.address); net.ParseIP(host) == nil {
		s.label = host
	}
	for _, word := range line.Words[2:] {
		if why := s.readParameter(word); why != "" {
			return nil, why
		}
	}
	entries, why := s.entries(ctx, 1, isOwn)
	for _, entry := range entries {
		if len(entries) == 1 || resolverReturns(entry.Addr.Addr(), entries[0].Addr.Addr()) {
			s.addr, s.address = entry.Addr, entry.Addr.String()
			servers = append(servers, s)
		}
	}
	return servers, why
}

// readParameter reads a word after the address. It returns why an entry cannot express it, or nothing.
func (s *nginxServer) readParameter(word string) (why string) {
	name, value, _ := strings.Cut(word, "=")
	switch name {
	case "weight":
		s.options = append(s.options, "weight "+value)
	case "max_conns":
		s.options = append(s.options, "maxconn "+value)
	case "backup":
		s.options = append(s.options, "backup")
	case "down":
		s.options = append(s.options, "disabled")
	case "max_fails":
		s.failures.most, _ = strconv.Atoi(value) // nginx has checked the number.
	case "fail_timeout":
		s.failures.timeout = time.Duration(nginxSeconds(value)) * time.Second
	case "resolve":
		return whyDNS
	default:
		return fmt.Sprintf("a registry entry has no equivalent of %q", word)
	}
	return ""
}

var (
	timePart  = regexp.MustCompile(`(\d+)([yMwdhms]?)`)
	timeUnits = map[string]int{"y": 365 * 86400, "M": 30 * 86400, "w": 7 * 86400, "d": 86400, "h": 3600, "m": 60, "s": 1, "": 1}
)

// nginxSeconds reads a time that nginx accepts, such as 30 or 1m30s.
func nginxSeconds(text string) (seconds int) {
	for _, part := range timePart.FindAllStringSubmatch(text, -1) {
		number, _ := strconv.Atoi(part[1]) // nginx has checked it.
		seconds += number * timeUnits[part[2]]
	}
	return seconds
}

// resolverReturns reports whether nginx gets an address of a name whose lowest address is first. It asks for the families that this machine
// has beside loopback, so localhost may be one server or two.
func resolverReturns(ip, first netip.Addr) bool {
	if ip.Is4() == first.Is4() {
		return true
	}
	addrs, _ := net.InterfaceAddrs() // Without an answer, all addresses count.
	has := func(ipv4 bool) bool {
		return slices.ContainsFunc(addrs, func(addr net.Addr) bool {
			own, err := netip.ParsePrefix(addr.String())
			return err == nil && !own.Addr().IsLoopback() && own.Addr().Is4() == ipv4
		})
	}
	return has(false) || !has(true)
}
