package setup

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"rollcall/lbsync/config"
	"rollcall/lbsync/follow"
)

// proposeNginx proposes a service in place of each upstream. lbsync's file has upstreams of the same names, and is included instead, so
// that everything that names them stays as it is. Those in left stay, each for a reason.
func proposeNginx(ctx context.Context, o Options, left map[string]string) (*proposal, error) {
	p := &proposal{
		Kind: "nginx", Source: o.File, ConfigPath: o.Config, Endpoints: o.Endpoints,
		Check: config.Command{"nginx", "-t"}, Reload: config.Command{"nginx", "-s", "reload"},
	}
	if o.File != nginxFile {
		p.Check, p.Reload = append(p.Check, "-c", o.File), append(p.Reload, "-c", o.File)
	}
	if err := checkOwn(ctx, o.File, p.Check); err != nil {
		return nil, err
	}
	site, err := readNginx(o.File)
	if err != nil {
		return nil, err
	}
	site.propose(ctx, p, left)
	if len(p.Services) == 0 {
		return nil, p.nothing("no upstream has servers")
	}
	p.note("lbsync writes \"max_fails=3 fail_timeout=5s\" for each server")
	p.note("each reload of nginx may cut some requests on kept connections")
	p.sources, p.checkChanged = site.files, site.checkChanged
	return p, p.complete(ctx)
}

// propose adds the services for the upstreams of http and of stream, with a file for each of the two, and changes the operator's files.
func (n *nginxSite) propose(ctx context.Context, p *proposal, left map[string]string) {
	var listeners []string
	for _, d := range n.main.all() {
		if d.words[0] == "listen" && len(d.words) > 1 {
			listeners = append(listeners, d.words[1])
		}
	}
	isOwn, names := follow.Listening(ctx, p.Endpoints, listeners), names{}
	for _, block := range slices.Concat(n.main.find("http"), n.main.find("stream")) {
		file := &poolsFile{Path: filepath.Join(filepath.Dir(p.Source), map[string]string{"http": "pools.conf", "stream": "pools-stream.conf"}[block.words[0]])}
		for _, upstream := range block.find("upstream") {
			s := names.newService(upstream.words[1], "")
			if block.words[0] == "stream" {
				s.Mode = config.ModeTCP
			}
			why := left[s.Old]
			if why == "" {
				why = s.readServers(ctx, s.readUpstream(upstream), isOwn)
			}
			if why != "" {
				p.note("the upstream %s stays as it is: %s", s.Old, why)
				continue
			}
			file.Services = append(file.Services, s)
			n.gone[upstream] = true
		}
		if len(file.Services) > 0 {
			n.pools[block] = file
			p.Services, p.Files = append(p.Services, file.Services...), append(p.Files, file)
		}
	}
	for _, file := range n.files {
		file.rows = []string{n.changed(file)}
	}
}

// readUpstream keeps the lines of an upstream, and returns its servers.
func (s *service) readUpstream(upstream *directive) (servers []oldServer) {
	var lost []string
	for _, d := range upstream.inside() {
		switch text := strings.Join(strings.Fields(d.text()), " "); {
		case d.words[0] == "server" && len(d.words) > 1:
			server := oldServer{text: text, address: d.words[1], inDNS: slices.Contains(d.words, "resolve"), withWeight: nginxWeight(text)}
			if !strings.Contains(server.address, ":") || strings.HasSuffix(server.address, "]") {
				server.address += ":80"
			}
			for _, word := range d.words[2:] {
				option := inHAProxy.Replace(word)
				server.options = append(server.options, option)
				if option == word && word != "backup" && !slices.Contains(lost, word) {
					lost = append(lost, word)
				}
			}
			servers = append(servers, server)
		case d.words[0] != "zone":
			s.keep(text)
			if strings.HasSuffix(d.words[0], "hash") {
				s.note(otherServers, text)
			}
		}
	}
	if s.Mode == "" && len(upstream.find("keepalive"))+len(upstream.find("keepalive_timeout")) == 0 {
		s.keep("keepalive_timeout 0;") // Else nginx would keep connections, which some servers close without a word.
	}
	if len(lost) > 0 {
		s.note("%q is not kept: lbsync writes such options of its own", strings.Join(lost, " "))
	}
	return servers
}

// inHAProxy gives the options that an entry of the registry has, too, their names in HAProxy.
var inHAProxy = strings.NewReplacer("weight=", "weight ", "max_conns=", "maxconn ", "down", "disabled")

// changed returns a file without the upstreams that lbsync's files have, which it includes instead.
func (n *nginxSite) changed(file *ownFile) string {
	type edit struct {
		start, end int
		text       string
	}
	var edits []edit
	for _, d := range n.main.all() {
		if d.file != file {
			continue
		}
		if n.gone[d] {
			start, end := wholeLines(file.text, d.start, d.end)
			edits = append(edits, edit{start, end, ""})
		}
		if pools := n.pools[d]; pools != nil {
			at, _ := wholeLines(file.text, d.end-1, d.end)
			edits = append(edits, edit{at, at, "    include " + pools.Path + ";\n"})
		}
	}
	slices.SortFunc(edits, func(a, b edit) int { return b.start - a.start }) // The last one first, so that the others stay where they are.
	text := file.text
	for _, e := range slices.Compact(edits) {
		text = text[:e.start] + e.text + text[e.end:]
	}
	return text
}

// wholeLines extends a part of a text to the whole of its lines if nothing else is there.
func wholeLines(text string, start, end int) (int, int) {
	first := strings.LastIndexByte(text[:start], '\n') + 1
	last := len(text)
	if i := strings.IndexByte(text[end:], '\n'); i >= 0 {
		last = end + i + 1
	}
	if strings.TrimSpace(text[first:start]+text[end:last]) == "" {
		return first, last
	}
	return start, end
}

// checkChanged has nginx check the configuration as it is after the operator's change, with copies of lbsync's files in dir. It writes all
// of it into one file. nginx looks for other files beside that, so there are links to them.
func (n *nginxSite) checkChanged(ctx context.Context, dir string) error {
	var text strings.Builder
	for _, d := range n.main.inside() {
		pools := n.pools[d]
		if pools == nil {
			text.WriteString(d.text() + "\n")
			continue
		}
		text.WriteString(d.words[0] + " {\n")
		for _, one := range d.inside() {
			if !n.gone[one] {
				text.WriteString(one.text() + "\n")
			}
		}
		text.WriteString("include " + pools.in(dir) + ";\n}\n")
	}
	own, beside := filepath.Dir(n.main.file.path), filepath.Join(dir, "conf")
	entries, err := os.ReadDir(own)
	if err := errors.Join(err, os.Mkdir(beside, 0o700)); err != nil {
		return err
	}
	for _, entry := range entries {
		if err := os.Symlink(filepath.Join(own, entry.Name()), filepath.Join(beside, entry.Name())); err != nil {
			return err
		}
	}
	main := filepath.Join(beside, ".changed.conf")
	if err := os.WriteFile(main, []byte(text.String()), 0o600); err != nil {
		return err
	}
	return run(ctx, config.Command{"nginx", "-t", "-c", main})
}
