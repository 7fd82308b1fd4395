package setup

import (
	"cmp"
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"rollcall/lbsync/config"
	"rollcall/lbsync/follow"
	"rollcall/lbsync/internal/nginxconf"
	"rollcall/lbsync/internal/paths"
)

// proposeNginx proposes a service in place of each upstream that can behave as before. lbsync's file has upstreams of the same names, and
// is included instead, so that everything that names them stays as it is. Those in left stay, each for a reason.
func proposeNginx(ctx context.Context, o Options, left map[string]string) (*proposal, error) {
	p := &proposal{
		Kind: "nginx", Source: o.File, ConfigPath: o.Config, connection: o.connection(),
		Check: config.Command{"nginx", "-t"}, Reload: config.Command{"nginx", "-s", "reload"},
	}
	if o.File != nginxFile {
		p.Check, p.Reload = append(p.Check, "-c", o.File), append(p.Reload, "-c", o.File)
	}
	conf, readErr := nginxconf.Read(o.File)
	if errors.Is(readErr, nginxconf.ErrEndless) {
		return nil, readErr
	}
	if err := checkOwn(ctx, o.File, p.Check); err != nil {
		return nil, err
	}
	if readErr != nil {
		return nil, readErr
	}
	site := &nginxSite{Config: conf, edits: map[*nginxconf.File][]nginxEdit{}}
	site.propose(ctx, p, left)
	if len(p.Services) == 0 {
		return nil, p.nothing("no upstream has servers")
	}
	if err := site.protectReloads(ctx, p); err != nil {
		return nil, err
	}
	site.reviewPasses(p)
	if !o.Routes {
		p.offerRoutes()
	} else if err := site.proposeRoutes(p); err != nil {
		return nil, err
	}
	if dir := filepath.Dir(o.File); o.Config == usualConfig && !strings.HasPrefix(dir+"/", filepath.Dir(nginxFile)+"/") {
		p.note("the unit rollcall-lbsync cannot write to %s: add \"ReadWritePaths=%[1]s\" below [Service] with \"systemctl edit rollcall-lbsync\"", dir)
	}
	p.sources, p.checkChanged = site.ownFiles(), site.checkChanged
	return p, p.complete(ctx)
}

// propose adds the services for the upstreams of http and of stream, with a file for each of the two, and changes the operator's files.
func (n *nginxSite) propose(ctx context.Context, p *proposal, left map[string]string) {
	isOwn, names, shared := follow.Listening(ctx, p.Endpoints, n.Listeners()), names{}, n.sharedUpstreams()
	for _, block := range slices.Concat(n.Main.Find("http"), n.Main.Find("stream")) {
		file := &poolsFile{Path: n.poolsPath(block)}
		for _, upstream := range block.Find("upstream") {
			s := names.newService(upstream.Words[1], "", p.joined)
			if block.Name() == "stream" {
				s.Mode = config.ModeTCP
			}
			if s.Mode != "" && servesUDP(block, s.Old) {
				s.NginxKeys = []string{"probe: none"} // A failed TCP connection says nothing about these hosts.
			}
			why := cmp.Or(left[s.Old], checkZone(block, upstream))
			if shared[upstream] {
				why = "both http and stream include its file"
			}
			if why == "" {
				why = s.readUpstream(ctx, upstream, isOwn)
			}
			if why != "" {
				p.note("the upstream %s is not migrated: %s", s.Old, why)
				continue
			}
			file.Services = append(file.Services, s)
			n.remove(upstream)
		}
		if len(file.Services) > 0 {
			n.include(block, file)
			p.Services, p.Files = append(p.Services, file.Services...), append(p.Files, file)
		}
	}
}

// servesUDP reports whether a server of the stream block may pass UDP to an upstream.
func servesUDP(stream *nginxconf.Directive, upstream string) bool {
	isUDP := func(listen *nginxconf.Directive) bool { return slices.Contains(listen.Words, "udp") }
	passes := func(pass *nginxconf.Directive) bool {
		return strings.EqualFold(pass.Words[1], upstream) || strings.Contains(pass.Words[1], "$")
	}
	return slices.ContainsFunc(stream.Find("server"), func(server *nginxconf.Directive) bool {
		return slices.ContainsFunc(server.Find("listen"), isUDP) && slices.ContainsFunc(server.Find("proxy_pass"), passes)
	})
}

// upstreams returns those of http or of stream.
func (n *nginxSite) upstreams(kind string) (found []*nginxconf.Directive) {
	for _, block := range n.Main.Find(kind) {
		found = append(found, block.Find("upstream")...)
	}
	return found
}

// sharedUpstreams returns the upstreams whose text counts in both http and stream, by whatever path. One edit would change both.
func (n *nginxSite) sharedUpstreams() map[*nginxconf.Directive]bool {
	shared := map[*nginxconf.Directive]bool{}
	inHTTP := n.upstreams("http")
	for _, a := range n.upstreams("stream") {
		for _, b := range inHTTP {
			if a.Start == b.Start && paths.AreSame(a.File.Path, b.File.Path) {
				shared[a], shared[b] = true, true
			}
		}
	}
	return shared
}

// poolsPath returns the path of lbsync's file for a block: beside the main file, and such that no pattern of the operator's includes it.
func (n *nginxSite) poolsPath(block *nginxconf.Directive) string {
	name := "pools"
	if block.Name() == "stream" {
		name = "pools-stream"
	}
	dir := filepath.Dir(n.Main.File.Path)
	path := filepath.Join(dir, name+".conf")
	if slices.ContainsFunc(n.Main.All(), func(d *nginxconf.Directive) bool { return n.Includes(d, path) }) {
		return filepath.Join(dir, name+".lbsync")
	}
	return path
}

// minTimeout has old workers serve kept connections for 5 more seconds after a reload, instead of closing them while a request is on its way.
const minTimeout = "keepalive_min_timeout"

// protectReloads adds keepalive_min_timeout to the http block if nginx has the directive. Reloads for stream services affect http, too.
func (n *nginxSite) protectReloads(ctx context.Context, p *proposal) error {
	http := n.Main.Find("http")
	if len(http) == 0 || len(http[0].Find("server")) == 0 || len(http[0].Find(minTimeout)) > 0 {
		return nil
	}
	known, err := nginxKnows(ctx, "nginx", minTimeout+" 5s;")
	if err != nil {
		return err
	}
	if !known {
		p.note("every host change reloads nginx, which can fail requests on keep-alive connections. nginx 1.27.4 has %s to prevent that. "+
			"With this version, see the recipe \"nginx in front of a local HAProxy\" in docs/guides/recipes.md", minTimeout)
		return nil
	}
	n.insert(http[0].File, http[0].End-1, minTimeout+" 5s;")
	p.note("\"%s 5s\" prevents most failed requests on keep-alive connections during reloads, for all sites. The cost: old workers run up to "+
		"5 seconds longer and use memory, a removed host can receive requests for that long, and drains wait for it", minTimeout)
	return nil
}

// nginxKnows reports whether nginx has a directive of the http block. The check ends at an unknown directive, before nginx opens any file.
func nginxKnows(ctx context.Context, program, directive string) (known bool, err error) {
	const end = "end_of_check"
	err = inCheckDir(func(dir string) error {
		path := filepath.Join(dir, "nginx.conf")
		if err := os.WriteFile(path, []byte("http { "+directive+" "+end+"; }\n"), 0o600); err != nil {
			return err
		}
		if r, isRefusal := errors.AsType[refusal](run(ctx, config.Command{program, "-t", "-c", path})); isRefusal {
			known = strings.Contains(r.fault, end)
			return nil
		}
		return ctx.Err()
	})
	return known, err
}
