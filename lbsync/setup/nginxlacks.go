package setup

import (
	"fmt"
	"slices"
	"strings"

	"rollcall/internal/base/text"
	"rollcall/lbsync/internal/nginxconf"
	"rollcall/lbsync/internal/nginxroutes"
)

// nginx's defaults for proxy_pass suit few applications. This file names what the operator's locations for lbsync's upstreams lack.

// A lack is something that a location may need. Its cure changes what applications get, so the operator decides.
type lack struct {
	// effect and lines are for the note.
	effect, lines string
	isMet         func(*nginxroutes.Pass) bool
	// isHeader is true if the lines set headers. isOptional is true if one location of an upstream is enough, such as /upload.
	isHeader, isOptional bool
}

var lacks = []lack{
	{
		effect: "hosts get the upstream's name as Host, not the visitor's", lines: "proxy_set_header Host $host;",
		isMet: setsHeader("Host"), isHeader: true,
	},
	{
		effect: "visitors can forge X-Forwarded-For, unless a proxy in front sets it", lines: "proxy_set_header X-Forwarded-For $remote_addr;",
		isMet: setsHeader("X-Forwarded-For"), isHeader: true,
	},
	{
		effect: "WebSockets fail",
		lines:  "proxy_http_version 1.1; proxy_set_header Upgrade $http_upgrade; proxy_set_header Connection $http_connection;",
		isMet:  setsHeader("Upgrade"), isHeader: true, isOptional: true,
	},
	{
		effect: "uploads over 1 MB get 413", lines: "client_max_body_size 100m;",
		isMet: func(p *nginxroutes.Pass) bool { return p.Option("client_max_body_size") != nil }, isOptional: true,
	},
}

// setsHeader accepts any value, because the operator has chosen it.
func setsHeader(name string) func(*nginxroutes.Pass) bool {
	return func(p *nginxroutes.Pass) bool {
		headers, _ := nginxroutes.InForce("proxy_set_header", p.Blocks())
		return slices.ContainsFunc(headers, func(d *nginxconf.Directive) bool { return len(d.Words) > 1 && strings.EqualFold(d.Words[1], name) })
	}
}

// lackNotes returns one note for each lack of the locations that pass HTTP to some upstreams.
func (n *nginxSite) lackNotes(upstreams []string) (notes []string) {
	all := nginxroutes.FindPasses(n.Main, "http")
	for _, l := range lacks {
		var places []string
		for _, upstream := range upstreams {
			places = append(places, l.places(all.Naming(upstream))...)
		}
		if len(places) > 0 {
			notes = append(notes, fmt.Sprintf(`%s: add "%s" to the block at %s`, l.effect, l.lines, listPlaces(places)))
		}
	}
	return notes
}

// places returns the blocks that need the lines for the passes to one upstream. A block with one header of its own inherits none, so new
// headers belong with the others.
func (l lack) places(passes []*nginxroutes.Pass) (places []string) {
	if l.isOptional && slices.ContainsFunc(passes, l.isMet) {
		return nil
	}
	hasHeaders := func(block *nginxconf.Directive) bool { return len(block.Find("proxy_set_header")) > 0 }
	for _, p := range passes {
		if p.Module() != "proxy" || l.isMet(p) {
			continue
		}
		block := p.Location
		if i := slices.IndexFunc(p.Blocks(), hasHeaders); l.isHeader && i >= 0 {
			block = p.Blocks()[i]
		}
		places = append(places, nginxroutes.Place(block))
	}
	return places
}

func listPlaces(places []string) string {
	var unique []string
	for _, place := range places {
		if !slices.Contains(unique, place) {
			unique = append(unique, place)
		}
	}
	return text.List(unique, 3)
}

// connectTimeout lets the kernel send its SYN at least three times. A busy host needs that, because one timeout takes a server of an
// imported upstream out of service.
const connectTimeout = "4s"

// shortenConnects adds a connect timeout to the locations that have none, and whose requests another host can take. Where none can,
// waiting is a visitor's best chance.
func (n *nginxSite) shortenConnects(p *proposal) {
	all := nginxroutes.FindPasses(n.Main, "http")
	var passes []*nginxroutes.Pass
	for _, s := range p.Services {
		hasStaticBackup := slices.ContainsFunc(s.Lines, func(line string) bool { return strings.HasPrefix(line, "server ") })
		if s.isHTTP() && (len(s.servers) > 1 || hasStaticBackup) {
			passes = append(passes, all.Naming(s.Old)...)
		}
	}
	isAdded := false
	for _, pass := range passes {
		isSameText := func(other *nginxroutes.Pass) bool { return other.File == pass.File && other.Start == pass.Start }
		objects := func(other *nginxroutes.Pass) bool { return isSameText(other) && !needsConnectTimeout(other) }
		if !slices.ContainsFunc(passes, objects) { // Several server blocks may include one location.
			n.appendTo(pass.Location, []string{pass.Module() + "_connect_timeout " + connectTimeout + ";"})
			isAdded = true
		}
	}
	if isAdded {
		p.note("a connect timeout of %s sends a visitor to the next host when one has lost power, instead of after 60s. "+
			"The cost: a host that accepts no connection for that long counts as failed", connectTimeout)
	}
}

// needsConnectTimeout reports whether nginx would try the next host after a timeout that the operator has not chosen. Nested locations
// would inherit it for other upstreams.
func needsConnectTimeout(p *nginxroutes.Pass) bool {
	retries := p.Option(p.Module() + "_next_upstream")
	tries := p.Option(p.Module() + "_next_upstream_tries")
	isRetried := (retries == nil || slices.Contains(retries.Words, "timeout")) && (tries == nil || tries.Words[1] != "1")
	isHTTP := p.Module() == "proxy" || p.Module() == "grpc"
	return isHTTP && isRetried && p.Option(p.Module()+"_connect_timeout") == nil && len(p.Location.Find("location")) == 0
}

// reviewPasses shortens the connects of a proposal's locations, and notes what else they lack.
func (n *nginxSite) reviewPasses(p *proposal) {
	var upstreams []string
	for _, s := range p.Services {
		if s.isHTTP() {
			upstreams = append(upstreams, s.Old)
		}
	}
	n.shortenConnects(p)
	p.notes = append(p.notes, n.lackNotes(upstreams)...)
}
