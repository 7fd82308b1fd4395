package setup

import (
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"

	"rollcall/lbsync/config"
	"rollcall/lbsync/haproxy"
)

// routes are HAProxy's lines that choose backends.
type routes struct {
	// named are the backends that have their names in a line.
	named map[string]bool
	// computed are the lines that make a name of the request.
	computed []computedRoute
}

type computedRoute struct {
	haproxy.Line
	in *section
}

// targetOf returns the backend that a line chooses, or "".
func targetOf(line haproxy.Line) string {
	if len(line.Words) < 2 || line.Words[0] != "use_backend" && line.Words[0] != "default_backend" {
		return ""
	}
	return line.Words[1]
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
	// oneSample matches a computed part that is a single sample.
	oneSample = regexp.MustCompile(`^%\[([^%]*)\]$`)
)

// to returns what has to stand before some rows, so that requests for an old backend get to the new one also where its name is computed.
// It says why the old backend has to stay, or nothing.
func (r routes) to(old *section, name string) (rules map[*string]string, why string) {
	rules = map[*string]string{}
	for _, route := range r.computed {
		parts := fixedEnds.FindStringSubmatch(strings.Trim(route.Words[1], `"'`))
		word, begins := strings.CutPrefix(old.Name(), parts[1])
		word, ends := strings.CutSuffix(word, parts[3])
		if !begins || !ends || route.in.value("mode") == config.ModeHTTP && old.value("mode") == config.ModeTCP {
			continue // The line never chooses this backend.
		}
		sample, condition := oneSample.FindStringSubmatch(parts[2]), route.Words[2:]
		if sample == nil || word == "" || slices.ContainsFunc(condition, func(word string) bool { return word == "unless" || word == "||" || word == "or" }) {
			return nil, quote(route.Line) + " may compute its name, which would change"
		}
		rule := fmt.Sprintf("use_backend %s if { %s -m str %s }", name, sample[1], word)
		if len(condition) > 0 {
			rule += " " + strings.Join(condition[1:], " ")
		}
		row := route.in.row(route.Line)
		rules[row] = indentOf(*row) + rule + "\n"
	}
	if !old.listens() && len(rules) == 0 && !r.named[old.Name()] {
		return nil, "no frontend names it"
	}
	return rules, ""
}

// isRule reports whether a line can have an effect on requests or responses, and may contain samples.
func isRule(line haproxy.Line) bool {
	return sideOf(line) == ruleSide || slices.Contains([]string{"acl", "use_backend", "stick", "tcp-response", "unique-id-format", "http-error"}, line.Words[0]) ||
		slices.ContainsFunc(line.Words, isCondition)
}

var (
	// chosenName matches what gives the name or the id of the backend or the server that has a request.
	chosenName = regexp.MustCompile(`\b(?:srv|be)_(?:name|id)\b|%(?:\{[^}]*\})?[sb](?:[^\w)]|$)`)
	// lookupByName matches the converters that look up a backend or a server by a computed name.
	lookupByName = regexp.MustCompile(`,(?:nbsrv|srv_is_up|srv_queue)(?:[\s,\]]|$)`)
	// nameVariable matches the variables that tell an external check whom it checks.
	nameVariable = regexp.MustCompile(`HAPROXY_(?:PROXY_\w+|SERVER_(?:NAME|ID))`)
)

// checkNames returns what depends on the name of a backend, or on those of its servers, and cannot get the new one; or "". HAProxy itself
// refuses other lines with names that no longer exist.
func (m *mover) checkNames(old *section) (why string) {
	inLua := regexp.MustCompile(`["'.]` + regexp.QuoteMeta(old.Name()) + `\b`)
	for _, s := range m.all {
		lines := s.effective()
		reaches := s == old || slices.ContainsFunc(lines, func(l haproxy.Line) bool { return targetOf(l) == old.Name() || isComputed(targetOf(l)) })
		for _, line := range lines {
			text, last := strings.Join(line.Words, " "), line.Words[len(line.Words)-1]
			switch {
			case isRule(line) && (reaches && chosenName.MatchString(text) || lookupByName.MatchString(text)),
				strings.HasPrefix(text, "lua-load") && len(line.Words) > 1 && fileMatches(line.Words[1], inLua),
				s == old && strings.HasPrefix(text, "external-check command") && fileMatches(last, nameVariable):
				return quote(line) + " may depend on its name or those of its servers, which would change"
			}
		}
	}
	return ""
}

// fileMatches reports whether a script has a text. One that cannot be read has none.
func fileMatches(path string, text *regexp.Regexp) bool {
	script, _ := os.ReadFile(path)
	return text.Match(script)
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
			if row := s.row(line); *row != "" && len(line.Words) == 3 && line.Words[0] == "stats" && line.Words[1] == "scope" && names[line.Words[2]] != "" {
				*row = indentOf(*row) + "stats scope " + names[line.Words[2]] + "\n" + *row
			}
		}
	}
}
