package nginx

import (
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"rollcall/internal/route"
)

// RouteRules are the lines with which a location follows the routes. A request without a route continues with the location's own proxy_pass.
var RouteRules = []string{
	"if ($rollcall_route = 503) { return 503; }",
	"if ($rollcall_route) { proxy_pass http://$rollcall_route; }",
}

// WithoutRoutes defines the variable of [RouteRules] for an nginx that starts before lbsync has written its file.
const WithoutRoutes = "map \"\" $rollcall_route { default \"\"; }\n"

// routeUse matches $rollcall_route, except where a map defines it.
var routeUse = regexp.MustCompile(`\$\{?rollcall_route\b\s*[^\s{]`)

// checkRouteRules returns an error if all files of nginx can be read, and none uses the routes.
func (d *Driver) checkRouteRules() error {
	for _, text := range readConfiguration(d.main) {
		if text == nil || routeUse.Match(comment.ReplaceAll(text, nil)) {
			return nil
		}
	}
	return errors.New("nginx does not use $rollcall_route: add the route rules to a location and reload it, see docs/routes.md")
}

// A request's host name selects an upstream, or a variable that selects one by the path or by the client:
//
//	map $host $rollcall_route { default $rollcall_wildcard; shop.example.com $rollcall_1; }
//	map $request_uri $rollcall_1 { default $rollcall_2; "~^/api(?:[/?]|$)" api; }
//	split_clients $remote_addr $rollcall_2 { 90% blue; * green; }
//
// The path is matched as the client has sent it, which is what the host gets, and what HAProxy matches.

const (
	// unavailable is the value for 503, which nginx would not answer for an upstream without servers.
	unavailable = "503"
	// maxHashKey is the longest key that fits nginx's default map_hash_bucket_size of 64. A longer one would fail the whole configuration,
	// so it becomes a regular expression.
	maxHashKey = 46
)

// mapParameters are not keys in a map, unless they begin with a backslash.
var mapParameters = []string{"default", "hostnames", "include", "volatile"}

// routeMaps collects the blocks for a table.
type routeMaps struct {
	upstreams map[string]string // by the services that have a server in service
	variables map[string]string // by the source and body of their block; equal blocks share one
	blocks    strings.Builder
}

// renderRoutes returns the blocks that define $rollcall_route. Pools are those of the same file, so no route names a missing upstream.
func renderRoutes(table route.Table, pools []Pool) []byte {
	m := routeMaps{upstreams: map[string]string{}, variables: map[string]string{}}
	for _, p := range pools {
		hasOwnServer := hasDirective(p.Lines, "server")
		if hasOwnServer || slices.ContainsFunc(p.Servers, func(s Server) bool { return !s.Down }) {
			m.upstreams[p.service] = p.Name
		}
	}
	byHost := map[string][]route.Rule{}
	for _, r := range table {
		byHost[r.Name.Host()] = append(byHost[r.Name.Host()], r)
	}
	var hosts, wildcards strings.Builder
	for _, host := range slices.Sorted(maps.Keys(byHost)) {
		if parent, isWildcard := route.Name(host).Parent(); isWildcard {
			fmt.Fprintf(&wildcards, "    %s %s;\n", hostKey(parent), m.byPath(byHost[host], `""`))
		} else {
			fmt.Fprintf(&hosts, "    %s %s;\n", hostKey(host), m.byPath(byHost[host], "$rollcall_wildcard"))
		}
	}
	return table.AppendComments(fmt.Appendf(nil, routesFormat, &m.blocks, &wildcards, &hosts))
}

const routesFormat = `
# Routes: $rollcall_route is an upstream, 503 for a route without hosts, or empty for no route.
%smap $host $rollcall_parent { default ""; "~^[^.]+\.(?<rollcall_domain>.+)$" $rollcall_domain; }
map $rollcall_parent $rollcall_wildcard {
    default "";
%s}
map $host $rollcall_route {
    default $rollcall_wildcard;
%s}
`

func hostKey(host string) string {
	switch {
	case len(host) > maxHashKey:
		return `"~^` + regexp.QuoteMeta(host) + `$"`
	case slices.Contains(mapParameters, host):
		return `\` + host
	}
	return host
}

// byPath returns the value for the rules of one host name, which are sorted. Otherwise is that for a request that none matches.
func (m *routeMaps) byPath(rules []route.Rule, otherwise string) string {
	var paths strings.Builder
	for _, r := range slices.Backward(rules) { // The first match wins, and a prefix sorts before what it begins.
		if path := r.Name.Path(); path != "" {
			fmt.Fprintf(&paths, ` "~^%s(?:[/?]|$)" %s;`, regexp.QuoteMeta(path), m.byClient(r.To))
		} else {
			otherwise = m.byClient(r.To)
		}
	}
	if paths.Len() == 0 {
		return otherwise
	}
	return m.variable("map $request_uri", "default "+otherwise+";"+paths.String())
}

// byClient returns the value for a target.
func (m *routeMaps) byClient(to route.Target) string {
	switch to = to.Among(func(service string) bool { return m.upstreams[service] != "" }); {
	case to.First == "":
		return unavailable
	case to.Share == 100:
		return m.upstreams[to.First]
	case to.Share == 0: // nginx refuses 0%.
		return m.upstreams[to.Second]
	}
	return m.variable("split_clients $remote_addr", fmt.Sprintf("%d%% %s; * %s;", to.Share, m.upstreams[to.First], m.upstreams[to.Second]))
}

// variable returns the variable of a block, and writes the block if it is new.
func (m *routeMaps) variable(source, body string) string {
	if m.variables[source+body] == "" {
		m.variables[source+body] = "$rollcall_" + strconv.Itoa(len(m.variables)+1)
		fmt.Fprintf(&m.blocks, "%s %s { %s }\n", source, m.variables[source+body], body)
	}
	return m.variables[source+body]
}
