// Package nginxroutes finds out what the operator's configuration of nginx does to routes. It reports only what the files prove.
package nginxroutes

import (
	"fmt"
	"slices"
	"strings"

	"rollcall/internal/model/route"
	"rollcall/lbsync/internal/nginxconf"
)

// variable is the one that the route rules use.
const variable = "$rollcall_route"

// Review returns the findings about the routes of a table. Main has all of the operator's files, and upstreams has the names of lbsync's by
// their services.
func Review(main *nginxconf.Directive, table route.Table, upstreams map[string]string) route.Findings {
	findings := route.Findings{}
	for _, http := range main.Find("http") {
		if usesRoutesOutsideServers(http) { // Any variable may stand for the route.
			continue
		}
		s := newSite(http, upstreams)
		for _, rule := range table {
			if fault := s.review(rule, table); fault.Reason != "" {
				findings[rule.Name] = fault
			}
		}
	}
	return findings
}

// A way is how requests for a host name get to the route rules.
type way struct {
	listener *listener
	server   *server
	host     string
}

func (s *site) review(rule route.Rule, table route.Table) route.Fault {
	if answer := s.answerOf(rule.Name); answer != nil {
		return route.Fault{Reason: route.Answered, Detail: Place(answer)}
	}
	ways, obstacle := s.waysOf(rule.Name)
	if obstacle != "" {
		return route.Fault{Reason: route.Shadowed, Detail: obstacle}
	}
	for _, w := range ways {
		if rule.Target.Share%100 != 0 && w.listener.isUnix && !w.server.knowsUnixClients {
			return route.Fault{Reason: route.SharesIgnored, Detail: "all clients of the Unix socket in " + Place(w.listener.directive) +
				` have the same address; add "set_real_ip_from unix:" and real_ip_header`}
		}
	}
	for _, w := range ways {
		if matched, _ := table.Match(w.host, rule.Name.Path()); matched.Name != rule.Name {
			continue
		}
		if i := slices.IndexFunc(w.server.hostRules, func(r hostRule) bool { return r.restricts(w.host) }); i >= 0 {
			return route.Fault{Reason: route.UnsafeRule, Detail: w.server.hostRules[i].advice()}
		}
	}
	return s.reviewRedirects(rule, ways)
}

func (s *site) reviewRedirects(rule route.Rule, ways []way) route.Fault {
	for _, w := range ways {
		leak := w.server.leak
		for side := range rule.Target.Sides {
			if leak != nil && !strings.EqualFold(s.upstreams[side.Service], leak.upstream) {
				return route.Fault{Reason: route.NameLeaks, Detail: fmt.Sprintf("add %q to the location in %s", strings.Join(leak.lines, " "), Place(leak.location))}
			}
		}
	}
	return route.Fault{}
}

// Place returns the file and line of a directive.
func Place(d *nginxconf.Directive) string {
	return fmt.Sprintf("%s:%d", d.File.Path, 1+strings.Count(d.File.Text[:d.Start], "\n"))
}

// mentionsRoutes reports whether a directive reads the variable of the routes. The directives of its block do not count.
func mentionsRoutes(d *nginxconf.Directive) bool {
	words := d.Words
	if d.Name() == "map" && len(words) == 3 {
		words = words[:2]
	}
	return slices.ContainsFunc(words, func(word string) bool { return strings.Contains(word, variable[1:]) })
}

// UsesRoutes reports whether a directive, or one below it, reads the variable of the routes.
func UsesRoutes(d *nginxconf.Directive) bool { return slices.ContainsFunc(d.All(), mentionsRoutes) }

func usesRoutesOutsideServers(http *nginxconf.Directive) bool {
	return slices.ContainsFunc(http.Inside(), func(d *nginxconf.Directive) bool {
		return d.Name() != "server" && d.Name() != "log_format" && UsesRoutes(d)
	})
}

// arg returns an argument of a directive, or "" if it has too few: nginx may not have checked the files.
func arg(d *nginxconf.Directive, i int) string {
	if i < len(d.Words) {
		return d.Words[i]
	}
	return ""
}
