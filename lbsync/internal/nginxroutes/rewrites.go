package nginxroutes

import (
	"regexp"
	"slices"
	"strings"

	"rollcall/lbsync/internal/nginxconf"
)

// Unless a location sets Host, nginx sends the upstream's name, and an application puts that into its redirects and cookies. nginx and the
// operator's lines take it out again, but only the name that the location's own proxy_pass has.

// SendsUpstreamName reports whether a location sends the upstream's name as Host. Blocks are the location and those around it, the
// innermost first.
func SendsUpstreamName(blocks ...*nginxconf.Directive) bool {
	headers, _ := InForce("proxy_set_header", blocks)
	return !slices.ContainsFunc(headers, func(d *nginxconf.Directive) bool {
		return strings.EqualFold(arg(d, 1), "host") && arg(d, 2) != "$proxy_host"
	})
}

// MissingRewrites returns the lines that a location needs at its end, so that it treats the name of a route's upstream as that of its own.
// They change nothing for other requests. Blocks are those of [SendsUpstreamName].
func MissingRewrites(blocks ...*nginxconf.Directive) []string {
	upstream := upstreamOf(blocks[0])
	if upstream == "" || !SendsUpstreamName(blocks...) {
		return nil
	}
	name := regexp.MustCompile(`(?i)^(https?://|\.?)` + regexp.QuoteMeta(upstream) + `(/.*)?$`)
	return slices.Concat(twins("proxy_redirect", name, blocks), twins("proxy_cookie_domain", name, blocks))
}

// upstreamOf returns the name in a location's proxy_pass; empty if that has a path or TLS.
func upstreamOf(location *nginxconf.Directive) string {
	for _, pass := range location.Find("proxy_pass") {
		if name, found := strings.CutPrefix(strings.TrimSuffix(arg(pass, 1), "/"), "http://"); found && !strings.ContainsAny(name, "/$") {
			return name
		}
	}
	return ""
}

// InForce returns the directives with a name that apply in the first block, and whether it inherits them.
func InForce(name string, blocks []*nginxconf.Directive) (found []*nginxconf.Directive, areInherited bool) {
	for i, block := range blocks {
		if found := block.Find(name); len(found) > 0 {
			return found, i > 0
		}
	}
	return nil, true
}

// twins returns a line for any upstream in addition to each directive that has the name of one. A location with such a line inherits none,
// so the inherited ones come first.
func twins(directive string, name *regexp.Regexp, blocks []*nginxconf.Directive) []string {
	present, areInherited := InForce(directive, blocks)
	if present == nil && directive == "proxy_redirect" {
		words := []string{directive, "default"}
		present = []*nginxconf.Directive{{Words: words, Written: words}}
	}
	var copies, added []string
	for _, d := range present {
		switch pattern := arg(d, 1); {
		case strings.Contains(pattern, variable) || strings.Contains(pattern, "$proxy_host"):
			return nil
		case pattern == "default":
			added = append(added, directive+" http://$proxy_host/ /;")
		case name.MatchString(pattern) && len(d.Written) == 3:
			added = append(added, directive+" "+name.ReplaceAllString(pattern, "$1$$proxy_host$2")+" "+d.Written[2]+";")
		}
		if areInherited {
			copies = append(copies, d.Line())
		}
	}
	if added == nil {
		return nil
	}
	return append(copies, added...)
}

// A leak is a location with the route rules that lacks lines of [MissingRewrites].
type leak struct {
	location *nginxconf.Directive
	upstream string
	lines    []string
}

// leakOf returns the first one among the locations that pass other requests to one of lbsync's upstreams, or nil.
func leakOf(server, http *nginxconf.Directive, upstreams map[string]string) *leak {
	for _, location := range server.Find("location") {
		own := upstreamOf(location)
		if !slices.ContainsFunc(location.Find("if"), mentionsRoutes) {
			continue
		}
		for _, name := range upstreams {
			if !strings.EqualFold(name, own) {
				continue
			}
			if lines := MissingRewrites(location, server, http); lines != nil {
				return &leak{location, own, lines}
			}
		}
	}
	return nil
}
