package nginxcerts

import (
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"maps"
	"slices"
	"strings"

	"rollcall/internal/base/smallfile"
	"rollcall/internal/model/https"
	"rollcall/lbsync/internal/nginxconf"
	"rollcall/lbsync/internal/nginxroutes"
)

const (
	// anyName stands for the names of future routes.
	anyName https.Name = "*.invalid"
	// maxServers is how many server blocks one advice covers.
	maxServers = 10
)

// An advisor collects the edits that the operator's files need. Comments say where the lines belong.
type advisor struct {
	*plan
	knowsHTTP2Directive func() bool
	edited              map[*server]bool
	lines               []string
	// covered has the names in the operator's certificates, by path.
	covered map[string][]https.Name
}

func advise(p *plan, knowsHTTP2Directive func() bool) (advice string, lines []string) {
	switch {
	case len(p.plain)+len(p.secure) == 0:
		return "found no server block for HTTPS; let lbsync read " + p.config.Main.File.Path + " and the files it includes", nil
	case p.hasMaps && p.closedDir != "":
		return fmt.Sprintf(`nginx's workers cannot reach the encrypted certificates in %s; run "chmod o+x %s"`, p.dir, p.closedDir), nil
	}
	a := advisor{plan: p, knowsHTTP2Directive: knowsHTTP2Directive, edited: map[*server]bool{}, covered: map[string][]https.Name{}}
	names := slices.Concat(slices.Sorted(maps.Keys(p.copies)), p.Challenges)
	challenges := p.challenges()
	if len(names) == 0 && !p.hasMaps && p.reportedThumbprint() == "" {
		names = []https.Name{anyName}
		challenges = names
	}
	for _, name := range names {
		a.adviseCertificate(name)
	}
	for _, name := range challenges {
		isAnswered := p.reachesRules(name) || p.Thumbprint != "" && p.scriptThumbprint(name) == p.Thumbprint
		if !isAnswered && !a.isForeign(name) {
			a.adviseRules(name)
		}
	}
	if len(a.edited) > 0 {
		advice = "nginx's configuration lacks lines for HTTPS; add them and reload nginx"
	}
	for _, name := range names { // A missing redirect is no error: rollcall-https has printed none.
		if p.shouldRedirect(name) && !p.reachesRules(name) && !p.operatorRedirects(name) {
			a.adviseRules(name)
		}
	}
	if len(a.edited) > 0 && !p.hasMaps { // nginx refuses the operator's map_hash_bucket_size after a map.
		a.add("At the end of the http block", p.http, a.include(httpFile))
	}
	return advice, a.lines
}

// isForeign reports whether a name's visitors get a certificate of the operator's that covers it.
func (a *advisor) isForeign(name https.Name) bool {
	covers := func(path string) bool {
		names, isRead := a.covered[path]
		if !isRead && a.direct[path] == "" {
			names = namesInFile(path)
			a.covered[path] = names
		}
		return slices.Contains(names, name) || slices.Contains(names, name.Wildcard()) || strings.Contains(path, "$")
	}
	return slices.ContainsFunc(a.matches(a.secure, name), func(m match) bool {
		return !m.hasCopies && slices.ContainsFunc(m.certificates, covers)
	})
}

// namesInFile returns the names of a file's first certificate.
func namesInFile(path string) []https.Name {
	text, _ := smallfile.Read(path) // nginx reports a missing file.
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		leaf, err := x509.ParseCertificate(block.Bytes)
		if err == nil {
			return https.NamesOf(leaf)
		}
	}
	return nil
}

// add adds a comment about a place, and the lines for it.
func (a *advisor) add(comment string, at *nginxconf.Directive, lines ...string) {
	comment = "# " + comment + " (" + nginxroutes.Place(at) + ")"
	if !slices.Contains(a.lines, comment) {
		a.lines = slices.Concat(a.lines, []string{comment}, lines)
	}
}

func (a *advisor) include(name string) string { return "include " + a.dir.file(name) + ";" }

// needsAdvice reports whether there is a server block, and room for it in the advice.
func (a *advisor) needsAdvice(m match) bool {
	return m.server != nil && !a.edited[m.server] && len(a.edited) < maxServers
}

// best returns the match that is most likely meant for the name. Its server is nil if there are no ports.
func (a *advisor) best(ports []nginxroutes.Port, name https.Name) (found match) {
	for _, m := range a.matches(ports, name) {
		if m.isNamed {
			return m
		}
		if found.server == nil || !nginxroutes.UsesRoutes(found.block) && nginxroutes.UsesRoutes(m.block) {
			found = m
		}
	}
	return found
}

func (a *advisor) adviseCertificate(name https.Name) {
	if a.serves(name) || a.isForeign(name) {
		return
	}
	target := a.best(a.plain, name)
	secure := a.best(a.secure, name)
	listens := secure.server != nil && (secure.isNamed || target.server == nil || target.server == secure.server || target.redirects(name))
	if listens {
		target = secure
	}
	if !a.needsAdvice(target) {
		return
	}
	a.edited[target.server] = true
	var lines []string
	if !listens {
		lines = a.listenLines(target)
	}
	needsDirective := len(target.block.Find("http2")) == 0 && a.knowsHTTP2Directive()
	if needsDirective {
		lines = append(lines, "http2 on;")
	}
	if !target.hasCopies {
		lines = append(lines, a.include(serverFile))
	}
	if len(lines) > 0 {
		a.add("At the top of the server block", target.block, lines...)
	}
	if !listens || needsDirective {
		a.adviseHTTP2(target.block)
	}
	if listens && !target.hasCopies && len(target.block.Find("ssl_certificate")) == 0 {
		a.adviseUploads(a.http) // The include takes the place of the certificates that the block inherits.
	}
	a.adviseDeletions(target)
	a.adviseHeader([]*nginxconf.Directive{target.block, a.http})
}

func (a *advisor) adviseUploads(block *nginxconf.Directive) {
	for _, d := range block.Find("ssl_certificate") {
		if a.direct[a.pathOf(d)] == "" {
			a.add(`First upload this certificate with "registry https set"`, d)
		}
	}
}

func (a *advisor) adviseDeletions(target match) {
	a.adviseUploads(target.block)
	for _, d := range target.block.Find("ssl_certificate") {
		a.add("Delete this ssl_certificate and its ssl_certificate_key", d)
	}
	if exit := target.exits[""]; exit != nil && leadsToHTTPS(exit) {
		a.add("Delete this redirect, which would loop", exit)
	}
}

// listenLines returns a line for port 443 at each address where a server block gets plain HTTP.
func (a *advisor) listenLines(target match) (lines []string) {
	listens := target.block.Find("listen")
	if len(listens) == 0 {
		listens = []*nginxconf.Directive{{Words: []string{"listen", "80"}}}
	}
	_, plainPort := splitAddress(target.port.Address())
	for _, listen := range listens {
		if len(listen.Words) < 2 {
			continue
		}
		if host, port := splitAddress(listen.Words[1]); port == plainPort {
			lines = append(lines, a.listenLine(target, host, listen)...)
		}
	}
	return lines
}

// listenLine returns nothing if the server block has the line, and only needs to be the default.
func (a *advisor) listenLine(target match, host string, plain *nginxconf.Directive) []string {
	words := []string{"listen", strings.TrimPrefix(host+":443", ":"), "ssl"}
	isSame := func(address string) bool {
		otherHost, port := splitAddress(address)
		return otherHost == host && port == 443
	}
	i := slices.IndexFunc(a.secure, func(port nginxroutes.Port) bool { return isSame(port.Address()) })
	if i < 0 && !a.knowsHTTP2Directive() { // The parameter applies to all server blocks of a port.
		words = append(words, "http2")
	}
	for _, option := range []string{"proxy_protocol", "ipv6only=off"} {
		if i < 0 && slices.Contains(plain.Words, option) { // An existing port keeps its options.
			words = append(words, option)
		}
	}
	if !target.isNamed {
		words = append(words, "default_server")
	}
	if !target.isNamed && i >= 0 && a.secure[i].With("default_server") != nil {
		a.add(`Delete the word "default_server"`, a.secure[i].With("default_server"))
	}
	for _, present := range target.block.Find("listen") {
		if len(present.Words) > 1 && isSame(present.Words[1]) {
			a.add(`Add the word "default_server"`, present)
			return nil
		}
	}
	return []string{strings.Join(words, " ") + ";"}
}

// adviseHeader puts the header beside the operator's, because a block with one header inherits no others. The innermost block is first.
func (a *advisor) adviseHeader(blocks []*nginxconf.Directive) {
	const line = "proxy_set_header X-Forwarded-Proto $rollcall_scheme;"
	for _, location := range blocks[0].Find("location") {
		a.adviseHeader(slices.Concat([]*nginxconf.Directive{location}, blocks))
	}
	passes := func(d *nginxconf.Directive) bool { return len(d.Find("proxy_pass")) > 0 }
	if !passes(blocks[0]) && !slices.ContainsFunc(blocks[0].Find("if"), passes) {
		return
	}
	headers, _ := nginxroutes.InForce("proxy_set_header", blocks)
	isScheme := func(d *nginxconf.Directive) bool {
		return len(d.Words) > 1 && strings.EqualFold(d.Words[1], "X-Forwarded-Proto")
	}
	switch {
	case len(headers) == 0:
		a.add("Anywhere in the server block", blocks[len(blocks)-2], line)
	case !slices.ContainsFunc(headers, isScheme):
		a.add("Below the proxy_set_header", headers[0], line)
	}
}

func (a *advisor) adviseRules(name https.Name) {
	target := a.best(a.plain, name)
	if !a.needsAdvice(target) {
		return
	}
	a.edited[target.server] = true
	switch {
	case target.rules == nil:
		a.add("At the top of the server block", target.block, a.include(plainFile))
	case target.exitFor(name) != nil:
		a.add("Move this include to the top of its server block", target.rules)
	}
}
