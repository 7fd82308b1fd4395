package setup

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"rollcall/lbsync/config"
	"rollcall/lbsync/internal/haproxyconf"
)

// routes are HAProxy's lines that choose backends.
type routes struct {
	// named are the backends that have their names in a line.
	named map[string]bool
	// computed are the lines that make a name of the request.
	computed []computedRoute
}

type computedRoute struct {
	haproxyconf.Line
	in *section
}

// targetOf returns the backend that a line chooses, or "".
func targetOf(line haproxyconf.Line) string {
	if line.Words[0] != "use_backend" && line.Words[0] != "default_backend" {
		return ""
	}
	return line.Argument()
}

func isComputed(target string) bool { return strings.Contains(target, "%") }

func routesOf(all []*section) routes {
	r := routes{named: map[string]bool{}}
	for _, s := range all {
		for _, line := range s.Lines {
			if target := targetOf(line); isComputed(target) {
				r.computed = append(r.computed, computedRoute{line, s})
			} else if target != "" {
				r.named[target] = true
			}
		}
	}
	return r
}

var (
	// fixedEnds matches the text around what HAProxy computes of a name.
	fixedEnds = regexp.MustCompile(`^([^%]*)(%.*\]|%.*)([^\]%]*)$`)
	// oneSample matches a name without quotes, of which one sample is computed.
	oneSample = regexp.MustCompile(`^([\w.:-]*)%\[([^%"']*)\]([\w.:-]*)$`)
)

// mayChoose reports whether the computed name may be that of a backend.
func (r computedRoute) mayChoose(old *section) bool {
	parts := fixedEnds.FindStringSubmatch(strings.Trim(r.Words[1], `"'`))
	return strings.HasPrefix(old.Name(), parts[1]) && strings.HasSuffix(old.Name(), parts[3]) &&
		(r.in.value("mode") != config.ModeHTTP || old.value("mode") != config.ModeTCP)
}

// isTarget reports whether a line may send requests to a section.
func (r routes) isTarget(old *section) bool {
	return r.named[old.Name()] || slices.ContainsFunc(r.computed, func(route computedRoute) bool { return route.mayChoose(old) })
}

// check returns why requests for a backend cannot be sent to a new one, or "".
func (r routes) check(old *section) (why string) {
	for _, route := range r.computed {
		if route.mayChoose(old) && (!oneSample.MatchString(route.Words[1]) || !strings.Contains(route.Text, route.Words[1])) {
			return quote(route.Line) + " may compute its name, which would change"
		}
	}
	if !old.listens() && !r.isTarget(old) {
		return "no frontend uses it"
	}
	return ""
}

// translate has each line that computes the name of a moved backend convert it to the new one. The sample is still evaluated once.
func (r routes) translate(all []*section, names map[string]string) {
	for _, route := range r.computed {
		var renames []string
		for _, old := range all {
			if name := names[old.Name()]; name != "" && old.hasServers() && route.mayChoose(old) {
				renames = append(renames, fmt.Sprintf(",regsub(^%s$,%s)", regexp.QuoteMeta(old.Name()), name))
			}
		}
		if len(renames) == 0 {
			continue
		}
		parts, converters := oneSample.FindStringSubmatch(route.Words[1]), strings.Join(renames, "")
		if parts[3] != "" {
			converters = ",concat(" + parts[3] + ")" + converters
		}
		if parts[1] != "" {
			converters = ",regsub(^," + parts[1] + ")" + converters
		}
		row := route.in.row(route.Line)
		*row = strings.Replace(*row, route.Words[1], "%["+parts[2]+converters+"]", 1)
	}
}

// backendSamples are the samples that take the name of a backend.
const backendSamples = `nbsrv|avg_queue|connslots|queue|be_conn|be_conn_free|be_sess_rate`

// uses matches what uses a backend by its name.
var uses = regexp.MustCompile(`(?m)(^\s*(?:use_backend|default_backend)\s+["']?|\b(?:` + backendSamples + `)\(["']?)([^\s"')#]+)`)

// rename has lines use backends by new names.
func rename(rows []string, names map[string]string) {
	for i, row := range rows {
		rows[i] = uses.ReplaceAllStringFunc(row, func(use string) string {
			parts := uses.FindStringSubmatch(use)
			if name := names[parts[2]]; name != "" {
				return parts[1] + name
			}
			return use
		})
	}
}

// widenScopes has each statistics page that shows an old backend show the new one, too. A frontend may have the old name.
func widenScopes(all []*section, names map[string]string) {
	for _, s := range all {
		for _, line := range s.Lines {
			row := s.row(line)
			if *row == "" || len(line.Words) != 3 || line.Words[0] != "stats" || line.Words[1] != "scope" {
				continue
			}
			scope := line.Words[2]
			if scope == "." && s.Kind() == "listen" {
				scope = s.Name()
			}
			if names[scope] != "" {
				*row = indentOf(*row) + "stats scope " + names[scope] + "\n" + *row
			}
		}
	}
}
