package nginxroutes

import (
	"maps"
	"regexp"
	"slices"
	"strings"

	"rollcall/lbsync/internal/nginxconf"
)

// Routes and server_name see $host. The variables that follow can differ from it in case, port and final dot, and a client can set them to
// another name altogether.
var looseVariables = []string{"$http_host", "$ssl_server_name"}

// A hostRule is an access rule that depends on one of looseVariables.
type hostRule struct {
	directive *nginxconf.Directive // the one that names the variable
	variable  string
	// restricts reports whether the rule applies to a host name in its usual spelling. Names are those that it has literally.
	restricts func(host string) bool
	names     []string
}

func (r hostRule) advice() string {
	return Place(r.directive) + " tests " + r.variable + ", which can differ from the name that selects a route; test $host instead"
}

// UnsafeRules returns advice for each access rule of a server block that a request can bypass on its way to a route in a location.
func UnsafeRules(location, server, http *nginxconf.Directive) (advice []string) {
	for _, r := range hostRulesIn(slices.Concat(server.Inside(), location.Inside()), headerMaps(http)) {
		advice = append(advice, r.advice())
	}
	return advice
}

// hostRulesOf returns those of a server block, and of its locations with the route rules.
func hostRulesOf(server *nginxconf.Directive, maps map[string]headerMap) []hostRule {
	all := server.Inside()
	for _, d := range server.All() {
		if d.Name() == "location" && UsesRoutes(d) {
			all = append(all, d.Inside()...)
		}
	}
	return hostRulesIn(all, maps)
}

func hostRulesIn(directives []*nginxconf.Directive, maps map[string]headerMap) (rules []hostRule) {
	for _, d := range directives {
		if m, isMapped := maps[arg(d, 1)]; isMapped && d.Name() == "auth_basic" {
			rules = append(rules, m.rule(func(realm string) bool { return realm != "off" }))
		}
		if d.Name() != "if" {
			continue
		}
		c := conditionOf(d)
		if m, isMapped := maps[c.variable]; isMapped && denies(d) {
			rules = append(rules, m.rule(c.holds))
		}
		if slices.Contains(looseVariables, c.variable) && (denies(d) || leadsToDenial(d, directives)) {
			rules = append(rules, hostRule{d, c.variable, c.holds, []string{c.operand}})
		}
	}
	return rules
}

// denies reports whether an "if" answers with a client error.
func denies(d *nginxconf.Directive) bool {
	return slices.ContainsFunc(d.Find("return"), func(r *nginxconf.Directive) bool { return strings.HasPrefix(arg(r, 1), "4") })
}

// leadsToDenial reports whether an "if" sets a variable to a value, or a part of one, for which another "if" denies a request.
func leadsToDenial(d *nginxconf.Directive, directives []*nginxconf.Directive) bool {
	for _, other := range directives {
		if other.Name() != "if" || !denies(other) {
			continue
		}
		c := conditionOf(other)
		for _, set := range d.Find("set") {
			value := variableForm.ReplaceAllString(arg(set, 2), "")
			if arg(set, 1) == c.variable && value != "" && (c.holds(value) || c.operator == "=" && strings.Contains(c.operand, value)) {
				return true
			}
		}
	}
	return false
}

var variableForm = regexp.MustCompile(`\$\{\w+\}|\$\w+`)

// A condition is that of an "if".
type condition struct {
	variable, operator, operand string
	form                        *regexp.Regexp
}

func conditionOf(d *nginxconf.Directive) (c condition) {
	text := strings.TrimSuffix(strings.TrimPrefix(strings.Join(d.Words[1:], " "), "("), ")")
	var rest string
	c.variable, rest, _ = strings.Cut(strings.TrimSpace(text), " ")
	c.operator, c.operand, _ = strings.Cut(rest, " ")
	if strings.Contains(c.operator, "~") {
		c.form = compile(c.operand, strings.HasSuffix(c.operator, "*"))
	}
	return c
}

// holds reports whether the condition is provably true for a value of its variable.
func (c condition) holds(value string) bool {
	isNegated := strings.HasPrefix(c.operator, "!")
	switch {
	case c.operator == "":
		return value != "" && value != "0"
	case c.form != nil:
		return c.form.MatchString(value) != isNegated
	}
	return strings.HasSuffix(c.operator, "=") && !strings.Contains(c.operand, "$") && (value == c.operand) != isNegated
}

// A headerMap is a map of one of looseVariables.
type headerMap struct {
	block    *nginxconf.Directive
	values   map[string]string
	patterns []mapPattern
	// isPlain is true if it is known which names get the default.
	isPlain bool
}

type mapPattern struct {
	form  *regexp.Regexp
	value string
}

// headerMaps returns those of an http block by the variables that they define.
func headerMaps(http *nginxconf.Directive) map[string]headerMap {
	all := map[string]headerMap{}
	for _, block := range http.Find("map") {
		if !slices.Contains(looseVariables, arg(block, 1)) {
			continue
		}
		m := headerMap{block: block, values: map[string]string{}, isPlain: true}
		for _, entry := range block.Inside() {
			pattern, isPattern := strings.CutPrefix(entry.Name(), "~")
			if !isPattern {
				m.values[strings.ToLower(entry.Name())] = arg(entry, 1)
				m.isPlain = m.isPlain && entry.Name() != "hostnames"
			} else if form := compile(strings.CutPrefix(pattern, "*")); form != nil && m.isPlain {
				m.patterns = append(m.patterns, mapPattern{form, arg(entry, 1)})
			} else {
				m.isPlain = false
			}
		}
		all[arg(block, 2)] = m
	}
	return all
}

// valueOf returns the value for a host name, if it is known.
func (m headerMap) valueOf(host string) (value string, isKnown bool) {
	if value, found := m.values[host]; found {
		return value, true
	}
	for _, p := range m.patterns {
		if p.form.MatchString(host) {
			return p.value, true
		}
	}
	return m.values["default"], m.isPlain
}

// rule returns the one that restricts the names with certain values. A variable as a value, such as one of geo, stands for "1".
func (m headerMap) rule(restricts func(value string) bool) hostRule {
	restrictsHost := func(host string) bool {
		value, isKnown := m.valueOf(host)
		return isKnown && restricts(variableForm.ReplaceAllString(value, "1"))
	}
	return hostRule{m.block, arg(m.block, 1), restrictsHost, slices.Sorted(maps.Keys(m.values))}
}
