package nginxcerts

import (
	"context"
	"fmt"
	"hash/crc32"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"rollcall/lbsync/internal/certs"
	"rollcall/lbsync/internal/nginxconf"
	"rollcall/lbsync/internal/nginxroutes"
	"rollcall/lbsync/internal/paths"
)

// The server block of "registry join" includes lbsync's files from the start. One of them opens port 443 once the cluster has HTTPS.

const (
	listenHeader = "# lbsync writes this file. It opens port 443 when the cluster has HTTPS.\n"
	usualMain    = "/etc/nginx/nginx.conf"
)

// dirOf returns the directory for the nginx with a main file. The machine may have another one.
func dirOf(dir certs.Dir, main string) ownDir {
	name := "nginx"
	if main != usualMain {
		name = fmt.Sprintf("nginx-%08x", crc32.ChecksumIEEE([]byte(main)))
	}
	return ownDir(filepath.Join(string(dir), name))
}

// An Include is one of lbsync's files, with its text for a cluster without HTTPS.
type Include struct{ Path, Text string }

// FirstIncludes returns the files that a new configuration includes in its http block, and at the top of its server block.
func FirstIncludes(dir certs.Dir, main string) (inHTTP Include, inServer []Include) {
	own := dirOf(dir, main)
	const header = "# lbsync writes this file when the cluster has HTTPS.\n"
	return Include{own.file(httpFile), header}, []Include{{own.file(listenFile), listenHeader}, {own.file(serverFile), header}}
}

// openPort writes the listen lines of the server block that includes listenFile. It reports whether they have changed. Obstacle says why
// the port stays closed. A port that is open stays so, unless the operator gives the block a line of their own for it.
func (l *layout) openPort(ctx context.Context, isOff bool) (hasChanged bool, obstacle string, err error) {
	block := l.listeningBlock()
	if block == nil {
		return false, "", nil
	}
	present, _ := os.ReadFile(l.dir.file(listenFile)) // A missing file is written.
	text := listenHeader
	for _, plain := range block.Find("listen") {
		host, isWanted := l.hostForHTTPS(block, plain)
		start := "listen " + host + ":443 "
		if !isWanted || strings.Contains(text, start) {
			continue
		}
		if !strings.Contains(string(present), start) {
			if isOff {
				continue
			}
			if err := l.tryPort(ctx, host); err != nil {
				obstacle = "port 443 is not available: " + err.Error()
				continue
			}
		}
		text += l.secureListenLine(block, host, plain)
	}
	return text != string(present), obstacle, writeIfChanged(l.dir.file(listenFile), text)
}

// listeningBlock returns the server block that includes listenFile, or nil.
func (l *layout) listeningBlock() *nginxconf.Directive {
	for block := range l.servers {
		if slices.ContainsFunc(block.Block, func(d *nginxconf.Directive) bool { return l.includes(d, listenFile) }) {
			return block
		}
	}
	return nil
}

// hostForHTTPS returns the IP address of a listen directive. It is not wanted if the operator has given the block its port 443.
func (l *layout) hostForHTTPS(block, plain *nginxconf.Directive) (host string, isWanted bool) {
	if len(plain.Words) < 2 || l.isOwnListen(plain) {
		return "", false
	}
	host, port := splitAddress(plain.Words[1])
	isOperators := func(d *nginxconf.Directive) bool { return !l.isOwnListen(d) && listensAt443(d, host) }
	isWanted = port != 0 && !slices.ContainsFunc(block.Find("listen"), isOperators)
	if host == "" {
		host = "*"
	}
	return host, isWanted
}

func (l *layout) isOwnListen(d *nginxconf.Directive) bool {
	return paths.Resolve(d.File.Path) == paths.Resolve(l.dir.file(listenFile))
}

func listensAt443(d *nginxconf.Directive, host string) bool {
	if d.Name() != "listen" || len(d.Words) < 2 || slices.Contains(d.Words, "quic") {
		return false
	}
	ownHost, port := splitAddress(d.Words[1])
	return port == 443 && ownHost == strings.TrimPrefix(host, "*")
}

// secureListenLine has the parameter http2 unless the directive of newer versions decides.
func (l *layout) secureListenLine(block *nginxconf.Directive, host string, plain *nginxconf.Directive) string {
	words := []string{"listen", host + ":443", "ssl", "default_server"}
	if directives, _ := nginxroutes.InForce("http2", []*nginxconf.Directive{block, l.http}); directives == nil {
		words = append(words, "http2")
	}
	for _, option := range []string{"proxy_protocol", "ipv6only=off"} {
		if slices.Contains(plain.Words, option) {
			words = append(words, option)
		}
	}
	return strings.Join(words, " ") + ";\n"
}

// tryPort listens on port 443 for a moment, unless nginx has it. If another program has it, "nginx -t" passes, and every reload fails.
// The block has no name, so it gets no visitors beside another default server.
func (l *layout) tryPort(ctx context.Context, host string) error {
	for _, d := range l.http.All() {
		if listensAt443(d, host) && slices.Contains(d.Words, "default_server") {
			return fmt.Errorf(`it has another default server; delete the word "default_server" in %s, and reload nginx`, nginxroutes.Place(d))
		}
	}
	if slices.ContainsFunc(l.http.All(), func(d *nginxconf.Directive) bool { return listensAt443(d, host) }) {
		return nil
	}
	network := "tcp4"
	if strings.HasPrefix(host, "[") {
		network = "tcp6"
	}
	listener, err := new(net.ListenConfig).Listen(ctx, network, strings.TrimPrefix(host, "*")+":443")
	if err != nil {
		return err
	}
	return listener.Close()
}
