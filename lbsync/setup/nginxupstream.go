package setup

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"unicode/utf8"

	"rollcall/lbsync/internal/nginxconf"
)

var (
	// hashMethods choose a server by its place in the list, or by its name, and by its weight.
	hashMethods = []string{"hash", "ip_hash"}
	// carriedOver are the directives that do the same in lbsync's file, in their order and before the servers.
	carriedOver = append([]string{
		"least_conn", "least_time", "keepalive", "keepalive_requests", "keepalive_time", "keepalive_timeout", "resolver", "resolver_timeout", "zone",
	}, nginxconf.MethodsWithoutBackup...)
)

// An upstream is one of the operator's.
type upstream struct {
	directives []*nginxconf.Directive
	// servers are those that become entries of the registry, one for each address, in the operator's order.
	servers []nginxServer
	// keepsBackups is set if the lines of backups are carried over instead, and says why.
	keepsBackups string
}

// readUpstream makes the service behave as an upstream does. It returns why that cannot be shown, or nothing.
func (s *service) readUpstream(ctx context.Context, block *nginxconf.Directive, isOwn func(netip.AddrPort) bool) (why string) {
	u := &upstream{directives: block.Inside()}
	if why := u.readServers(ctx, block.Find("server"), isOwn); why != "" {
		return why
	}
	failures, why := u.commonFailures()
	if why != "" {
		return why
	}
	if why := u.carryOver(s); why != "" {
		return why
	}
	if why := s.readServers(ctx, u.oldServers(s), isOwn); why != "" {
		return why
	}
	s.Verbatim, s.NginxKeys = true, append(s.NginxKeys, failures.keys()...)
	for _, include := range block.Block {
		if include.IsInclude() {
			s.note("the upstream no longer includes %s, so changes there have no effect on it", include.Words[1])
		}
	}
	return u.compareHash(s)
}

// oldServers returns the servers that become entries of a service.
func (u *upstream) oldServers(s *service) (servers []oldServer) {
	uses := map[string]int{}
	for _, one := range u.servers {
		uses[one.label]++
	}
	for _, one := range u.servers {
		if uses[one.label] > 1 { // A drain by that name would leave the others in service.
			one.label = ""
		}
		servers = append(servers, one.oldServer)
		if !strings.Contains(one.written, one.addr.Addr().String()) {
			s.note("%s is registered with its current IP address, %s", one.written, one.addr.Addr())
		}
	}
	return servers
}

// find returns the last directive with one of the names, or nil.
func (u *upstream) find(names ...string) *nginxconf.Directive {
	for _, d := range slices.Backward(u.directives) {
		if slices.Contains(names, d.Name()) {
			return d
		}
	}
	return nil
}

// readServers reads the server lines. Backups that cannot be entries are carried over, since their lines do not depend on the others.
func (u *upstream) readServers(ctx context.Context, lines []*nginxconf.Directive, isOwn func(netip.AddrPort) bool) (why string) {
	if method := u.find(nginxconf.MethodsWithoutBackup...); method != nil {
		u.keepsBackups = "nginx accepts a backup only before \"" + method.Line() + "\""
	}
	for _, line := range lines {
		servers, why := readNginxServer(ctx, line, isOwn)
		for _, one := range servers {
			if slices.ContainsFunc(u.servers, func(other nginxServer) bool { return other.addr == one.addr }) {
				why = one.addr.String() + " is listed twice"
			}
			u.servers = append(u.servers, one)
		}
		switch {
		case why == "":
		case isBackup(line):
			u.keepsBackups = why
		default:
			return fmt.Sprintf("the registry cannot represent \"%s\": %s", line.Line(), why)
		}
	}
	return ""
}

func isBackup(d *nginxconf.Directive) bool {
	return d.Name() == "server" && slices.Contains(d.Words[2:], "backup")
}

// commonFailures returns the max_fails and fail_timeout of the servers: lbsync writes the same for all. It leaves out backups that are
// carried over.
func (u *upstream) commonFailures() (common failures, why string) {
	first := slices.IndexFunc(u.servers, nginxServer.isActive)
	if first < 0 {
		return common, "all its servers are down or backups"
	}
	common = u.servers[first].failures
	for _, s := range u.servers {
		switch {
		case s.failures == common || s.has("disabled"):
		case s.has("backup"):
			u.keepsBackups = "the other servers have different values of max_fails and fail_timeout"
		default:
			return common, fmt.Sprintf("\"%s\" and \"%s\" differ in max_fails or fail_timeout, and lbsync writes the same for all hosts. "+
				"Make them equal, and run init again", u.servers[first].text, s.text)
		}
	}
	if u.keepsBackups != "" {
		u.servers = slices.DeleteFunc(u.servers, func(s nginxServer) bool { return s.has("backup") })
	}
	return common, ""
}

// carryOver gives the service the lines that stay as they are, in their order. It returns why one cannot, or nothing.
func (u *upstream) carryOver(s *service) (why string) {
	for _, d := range u.directives {
		line := d.Line()
		switch {
		case isBackup(d) && u.keepsBackups != "":
			s.note("the backup \"%s\" remains a static line under \"extra\" in lbsync.yaml: %s. Do not register it", line, u.keepsBackups)
		case d.Name() == "server":
			continue
		case !slices.Contains(carriedOver, d.Name()):
			return fmt.Sprintf("directive %q may behave differently with lbsync's servers", d.Name())
		}
		if !utf8.ValidString(line) || strings.ContainsAny(line, "\r\n") {
			return fmt.Sprintf("lbsync.yaml cannot contain the line %q", line)
		}
		s.keep(line)
	}
	return ""
}

// compareHash returns why a hash method would choose other servers in lbsync's file, or nothing. That file lists them by address.
func (u *upstream) compareHash(s *service) (why string) {
	method := u.find(hashMethods...)
	if method == nil || len(u.servers) == 1 {
		return ""
	}
	byName, unit, same := slices.Contains(method.Words[1:], "consistent"), nginxconf.WeightUnit(s.servers), true
	var lines []string
	for i, entry := range s.servers {
		if byName {
			i = slices.IndexFunc(u.servers, func(old nginxServer) bool { return old.addr == entry.Addr })
		}
		old := u.servers[i]
		same = same && old.addr == entry.Addr && old.weight() == entry.Weight/unit && (!byName || old.written == entry.Addr.String())
		lines = append(lines, fmt.Sprintf("%s weight=%d", entry.Addr, entry.Weight/unit))
	}
	if same {
		return ""
	}
	return fmt.Sprintf("with \"%s\", clients would move to other servers, because lbsync lists them as %s. "+
		"If clients may move once, write the servers that way, and run init again", method.Line(), strings.Join(lines, ", "))
}

// checkZone returns why an upstream of a block has to stay with its zone, or nothing. lbsync can enlarge only a zone that holds one upstream.
func checkZone(block, upstream *nginxconf.Directive) (why string) {
	for _, zone := range upstream.Find("zone") {
		isSame := func(d *nginxconf.Directive) bool { return d.Words[1] == zone.Words[1] }
		for _, other := range block.Find("upstream") {
			if other != upstream && slices.ContainsFunc(other.Find("zone"), isSame) {
				return fmt.Sprintf("the upstream %s has the same zone, which could not grow with the hosts. "+
					"Give each upstream its own zone, and run init again", other.Words[1])
			}
		}
	}
	return ""
}
