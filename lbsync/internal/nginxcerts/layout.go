package nginxcerts

import (
	"net/netip"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"rollcall/lbsync/internal/certs"
	"rollcall/lbsync/internal/nginxconf"
	"rollcall/lbsync/internal/nginxroutes"
	"rollcall/lbsync/internal/paths"
)

// A layout is what the operator's files say about HTTPS.
type layout struct {
	config *nginxconf.Config
	dir    ownDir
	// http is nil if lbsync cannot read it.
	http *nginxconf.Directive
	// hasMaps is true if the configuration includes httpFile.
	hasMaps bool
	// closedDir keeps nginx's workers from the copies. It is usually empty.
	closedDir     string
	plain, secure []nginxroutes.Port
	servers       map[*nginxconf.Directive]*server
	// named has the certificate files that nginx loads when it starts, without symbolic links.
	named map[string]bool
}

func newLayout(config *nginxconf.Config, dir ownDir) *layout {
	l := &layout{config: config, dir: dir, servers: map[*nginxconf.Directive]*server{}, named: map[string]bool{}}
	for _, d := range config.Main.All() {
		l.hasMaps = l.hasMaps || l.includes(d, httpFile)
		if namesCertificate(d) {
			l.named[l.pathOf(d)] = true
		}
	}
	isRoot := func(user *nginxconf.Directive) bool { return slices.Contains(user.Words, "root") }
	if !slices.ContainsFunc(config.Main.Find("user"), isRoot) {
		l.closedDir = dir.closedParent()
	}
	for _, http := range config.Main.Find("http") {
		l.http = http
		inherited := http.Find("ssl_certificate")
		for _, block := range http.Find("server") {
			l.servers[block] = l.newServer(block, inherited)
		}
		l.addPorts(nginxroutes.Ports(http))
	}
	return l
}

func (l *layout) addPorts(all []nginxroutes.Port) {
	for _, port := range all {
		switch {
		case port.With("quic") != nil:
		case port.With("ssl") != nil:
			l.secure = append(l.secure, port)
		default:
			l.plain = append(l.plain, port)
		}
	}
	l.plain = preferNumber(l.plain, 80)
	l.secure = preferNumber(l.secure, 443)
}

// preferNumber returns the ports with a number. If there is none, it returns all, because that number may be forwarded to any of them.
func preferNumber(all []nginxroutes.Port, wanted uint16) (found []nginxroutes.Port) {
	for _, port := range all {
		if _, number := splitAddress(port.Address()); number == wanted {
			found = append(found, port)
		}
	}
	if found == nil {
		return all
	}
	return found
}

// splitAddress splits the address of a listen directive. The host is empty for all IPv4 addresses, and the port is 0 for a Unix socket.
func splitAddress(address string) (host string, port uint16) {
	if strings.HasPrefix(address, "unix:") {
		return address, 0
	}
	colon := strings.LastIndexByte(address, ':')
	number, err := strconv.ParseUint(address[colon+1:], 10, 16)
	host = address[:max(colon, 0)]
	if err != nil {
		host = address
		number = 80
	}
	if host == "*" || host == "0.0.0.0" {
		host = ""
	}
	return host, uint16(number)
}

// listeners returns where this machine reaches the TLS ports.
func (l *layout) listeners() (all []certs.Listener) {
	for _, port := range l.secure {
		host, number := splitAddress(port.Address())
		switch host {
		case "", "localhost":
			host = "127.0.0.1"
		case "[::]":
			host = "::1"
		}
		ip, err := netip.ParseAddr(strings.Trim(host, "[]"))
		if err == nil {
			all = append(all, certs.Listener{Addr: netip.AddrPortFrom(ip, number), NeedsProxyHeader: port.With("proxy_protocol") != nil})
		}
	}
	return all
}

func (l *layout) includes(d *nginxconf.Directive, name string) bool {
	isLink := func(file *nginxconf.Directive) bool { return paths.AreSame(file.File.Path, l.dir.file(name)) }
	return d.IsInclude() && (l.config.Includes(d, l.dir.file(name)) || slices.ContainsFunc(d.Block, isLink))
}

func namesCertificate(d *nginxconf.Directive) bool {
	return len(d.Words) == 2 && strings.Contains(d.Name(), "ssl_") && strings.Contains(d.Name(), "_certificate")
}

// pathOf returns the file that a directive names.
func (l *layout) pathOf(d *nginxconf.Directive) string { return paths.Resolve(l.writtenPathOf(d)) }

// writtenPathOf does not follow symbolic links.
func (l *layout) writtenPathOf(d *nginxconf.Directive) string {
	path := d.Words[len(d.Words)-1]
	if !filepath.IsAbs(path) {
		path = filepath.Join(filepath.Dir(l.config.Main.File.Path), path)
	}
	return path
}
