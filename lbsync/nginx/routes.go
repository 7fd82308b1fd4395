package nginx

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"rollcall/internal/model/route"
	"rollcall/lbsync/internal/nginxconf"
	"rollcall/lbsync/internal/nginxroutes"
)

// RouteRules are the lines with which a location follows the routes. A request without a route continues with the location's own proxy_pass.
var RouteRules = []string{
	"if ($rollcall_route = 503) { return 503; }",
	"if ($rollcall_route) { proxy_pass http://$rollcall_route; }",
}

// WithoutRoutes defines the variable of [RouteRules] for an nginx that starts before lbsync has written its file.
const WithoutRoutes = "map \"\" $rollcall_route { default \"\"; }\n"

// checkRouteRules returns an error if no file of nginx uses the routes, or else the [route.Findings] about single ones. If a file cannot be
// read, nothing is proved.
func (d *Driver) checkRouteRules() error {
	c := d.readServers()
	if c.Unread {
		return nil
	}
	if !nginxroutes.UsesRoutes(c.Main) {
		return errors.New("nginx does not use $rollcall_route: add the route rules to a location and reload it, " +
			"see docs/reference/route-rules.md")
	}
	if findings := d.withUnloaded(d.review(c)); len(findings) > 0 {
		return findings
	}
	return nil
}

// A review is what was found about the files that some workers run.
type review struct {
	findings route.Findings
	workers  map[int]map[int]bool
}

// withUnloaded adds the findings whose causes the operator has removed from the files without a reload.
func (d *Driver) withUnloaded(found route.Findings) route.Findings {
	if len(found)+len(d.reviewed.findings) == 0 {
		return nil
	}
	workers, all := findProcesses(d.main).workers, route.Findings{}
	if len(workers) > 0 && maps.EqualFunc(workers, d.reviewed.workers, maps.Equal) {
		for name, fault := range d.reviewed.findings {
			if fault.Reason != route.Answered {
				fault.Detail = "the files are corrected, but nginx has not loaded them; reload nginx"
			}
			all[name] = fault
		}
	}
	maps.Copy(all, found)
	d.reviewed = review{all, workers}
	return all
}

func (d *Driver) review(c *nginxconf.Config) route.Findings {
	if len(d.routes) == 0 {
		return nil
	}
	return nginxroutes.Review(c.Main, d.routes, d.upstreamNames())
}

// upstreamNames returns those of the services.
func (d *Driver) upstreamNames() map[string]string {
	names := map[string]string{}
	for _, service := range d.conf.Services {
		names[service] = upstreamName(service, d.options.Services[service].Balancing)
	}
	return names
}

// A routedDriver is the [lbsync.Target].Base of a file with routes.
type routedDriver struct{ *Driver }

// ForRouteRules returns an earlier file with the variable of [RouteRules], which the operator may have added since.
func (routedDriver) ForRouteRules(file []byte) []byte {
	if bytes.Contains(file, []byte(" $rollcall_route {")) {
		return file
	}
	return slices.Concat(file, []byte("\n"+WithoutRoutes))
}

// DirectServices returns those that the operator's own directives lead to, with [route.AnyService] if there may be others. The files
// count as they were when the workers started, if these are visible.
func (d routedDriver) DirectServices() map[string]bool {
	if d.conf.Template != "" { // It may put the hosts of a service into any upstream.
		return nil
	}
	var targets map[string]bool
	if loaded := d.workers.latest; loaded != nil {
		targets = loaded.targets
	} else {
		targets = nginxroutes.Targets(d.readServers())
	}
	direct := map[string]bool{route.AnyService: targets[route.AnyService], route.SomeBackend: len(targets) > 0}
	for service, upstream := range d.upstreamNames() {
		if targets[strings.ToLower(upstream)] {
			direct[service] = true
		}
	}
	return direct
}

// Avoid reports whether the next rendering avoids the reason for which nginx has refused a file.
func (d routedDriver) Avoid(refusal error) bool {
	if !strings.Contains(refusal.Error(), "could not build map_hash") || d.keyLimit == len(keyLimits)-1 {
		return false
	}
	d.keyLimit++
	return true
}

// A request's host name selects an upstream, or a variable that selects one by the path or by the client:
//
//	map $host $rollcall_route { default $rollcall_wildcard; shop.example.com $rollcall_1; }
//	map $rollcall_path $rollcall_1 { default $rollcall_2; "~^/api..." api; }
//	split_clients $remote_addr $rollcall_2 { 90% blue; * green; }
//
// A regular expression that matches replaces the operator's captures, such as $1. So none matches a host name without a route, unless there
// are many wildcards.

const (
	// unavailable is the value for 503, which nginx would not answer for an upstream without servers.
	unavailable = "503"
	// noRoute is the value with which a request continues in the operator's location.
	noRoute = `""`
	// fewWildcards is how many are tried one after the other. More are looked up in a hash table.
	fewWildcards = 32
)

// keyLimits are the longest keys of a map: for a map_hash_bucket_size of 64, for one of 32, which is the default on some CPUs, and for a hash
// table that nginx cannot build at all. Longer names become regular expressions, which are slower.
var keyLimits = []int{46, 14, 0}

// mapParameters are not keys in a map, unless they begin with a backslash.
var mapParameters = []string{"default", "hostnames", "include", "volatile"}

// routeMaps collects the blocks for a table.
type routeMaps struct {
	table     route.Table
	maxKey    int
	upstreams map[string]string // by the services that have a server in service
	variables map[string]string // by the source and body of their block; equal blocks share one
	blocks    strings.Builder
}

// renderRoutes returns the blocks that define $rollcall_route. Pools are those of the same file, so no route names a missing upstream.
func renderRoutes(table route.Table, pools []Pool, maxKey int) []byte {
	m := routeMaps{table: table, maxKey: maxKey, upstreams: map[string]string{}, variables: map[string]string{}}
	for _, p := range pools {
		if p.hasServer() {
			m.upstreams[p.service] = p.Name
		}
	}
	byHost, byParent := map[string][]route.Rule{}, map[string][]route.Rule{}
	for _, r := range table {
		if parent, isWildcard := r.Name.Parent(); isWildcard {
			byParent[parent] = append(byParent[parent], r)
		} else {
			byHost[r.Name.Host()] = append(byHost[r.Name.Host()], r)
		}
	}
	source, key := "$host", func(parent string) string { return `"~^[^.]+\.` + regexp.QuoteMeta(parent) + `$"` }
	if len(byParent) > fewWildcards {
		source, key = m.variable("map $host", `default ""; "~^[^.]+\.(?<rollcall_domain>.+)$" $rollcall_domain;`), m.hostKey
	}
	wildcards, hosts := m.entries(byParent, key, noRoute), m.entries(byHost, m.hostKey, "$rollcall_wildcard")
	return table.AppendComments(fmt.Appendf(nil, routesFormat, otherSpelling, &m.blocks, source, wildcards, hosts))
}

// hasServer reports whether one is in service, of the registry's or of the operator's.
func (p *Pool) hasServer() bool {
	return hasDirective(p.Lines, "server") || slices.ContainsFunc(p.Servers, func(s Server) bool { return !s.Down })
}

const routesFormat = `
# Routes: $rollcall_route is an upstream, 503 for a route without hosts, or empty for no route.
map $request_uri $rollcall_path { default $request_uri; "~*%s" "$request_uri\n$uri/"; }
%smap %s $rollcall_wildcard {
    default "";
%s}
map $host $rollcall_route {
    default $rollcall_wildcard;
%s}
`

// entries returns the lines of a map for rules by their host names.
func (m *routeMaps) entries(byName map[string][]route.Rule, key func(string) string, otherwise string) string {
	var lines strings.Builder
	for _, name := range slices.Sorted(maps.Keys(byName)) {
		fmt.Fprintf(&lines, "    %s %s;\n", key(name), m.byPath(byName[name], otherwise))
	}
	return lines.String()
}

func (m *routeMaps) hostKey(host string) string {
	switch {
	case len(host) > m.maxKey:
		return `"~^` + regexp.QuoteMeta(host) + `$"`
	case slices.Contains(mapParameters, host):
		return `\` + host
	}
	return host
}

// The operator's locations see the normalized path, and a rule for $request_uri sees the path as sent. A request follows a route only if both
// select it. $rollcall_path is the path as sent, so that a rewrite changes no route. Where normalizing may select another route, the
// normalized path follows in a second line.
const (
	// otherSpelling matches a fragment, an empty segment, a dot segment, or the escape of a character that a route's path may have.
	otherSpelling = `^[^?]*(?:#|//|/\.\.?(?:[/?]|$)|%(?:2[d-f]|3[0-9]|[46][1-9a-f]|[57][0-9a]|5f|7e))`
	// pathFormat has the keys for a path in all lines of $rollcall_path, and in only one.
	pathFormat = ` "~^%[1]s(?:[/?].*)?(?:$|\n%[1]s/)" %[2]s; "~^(?:%[1]s[/?\n]|.*\n%[1]s/)" %[3]s;`
)

// byPath returns the value for the rules of one host name, which are sorted. Otherwise is that for a request that none matches.
func (m *routeMaps) byPath(rules []route.Rule, otherwise string) string {
	ambiguous := noRoute
	if _, hasAllPaths := m.table.Match(rules[0].Name.Host(), ""); hasAllPaths { // The name is not the default application's.
		ambiguous = unavailable
	}
	var paths strings.Builder
	for _, r := range slices.Backward(rules) { // The first match wins, and a prefix sorts before what it begins.
		if path := r.Name.Path(); path != "" {
			fmt.Fprintf(&paths, pathFormat, regexp.QuoteMeta(path), m.byClient(r.To), ambiguous)
		} else {
			otherwise = m.byClient(r.To)
		}
	}
	if paths.Len() == 0 {
		return otherwise
	}
	return m.variable("map $rollcall_path", "default "+otherwise+";"+paths.String())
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
