package ownrules

import (
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"rollcall/internal/model/reports"
	"rollcall/lbsync/internal/nginxconf"
)

// maxNames is how many server names a summary has. An nginx with more counts as serving any.
const maxNames = 100

var (
	// productFile matches the start of the files that lbsync writes.
	productFile = regexp.MustCompile(`\A\s*# (?:Written by (?:registry )?lbsync|lbsync writes this file)`)
	// productBlock matches the blocks for routes and HTTPS that some release has written or proposed.
	productBlock = regexp.MustCompile(`^if \( ?\$rollcall_(?:route(?: = 503| = ?)?|challenge|redirect) ?\)$|^location .*acme-challenge`)
	// publicVariable matches those whose patterns are no passwords.
	publicVariable = regexp.MustCompile(`^\(?(?:\$(?:host|http_host|server_name|ssl_server_name|server_port|scheme|https|uri|request_uri|` +
		`request_method|remote_addr|realip_remote_addr|rollcall_route))+\)?$`)
	// placeholderNames are the server names of a block for any name.
	placeholderNames = []string{"", "_", "localhost", "rollcall.invalid"}
	variableName     = regexp.MustCompile(`\$\w+`)
)

// An nginxSummary collects the rules of one configuration.
type nginxSummary struct {
	collection
	dir string
	// tables are the map and geo blocks by the variables that they define.
	tables map[string]*nginxconf.Directive
	names  []string
	// servesAny is true if a server block passes on requests for any name.
	servesAny bool
}

// OfNginx returns the summary of a configuration without lbsync's own files; nil if some file cannot be read.
func OfNginx(c *nginxconf.Config) *reports.Rules {
	if c.Unread {
		return nil
	}
	n := &nginxSummary{collection: collection{}, dir: filepath.Dir(c.Main.File.Path), tables: map[string]*nginxconf.Directive{}}
	for _, http := range c.Main.Find("http") {
		for _, d := range operatorsIn(http) {
			if d.Name() == "map" || d.Name() == "geo" {
				n.tables[d.Words[len(d.Words)-1]] = d
			}
		}
		n.addBlock(http, rule{})
	}
	for _, stream := range c.Main.Find("stream") {
		n.addStream(stream)
	}
	summary := n.summary()
	slices.Sort(n.names)
	n.names = slices.Compact(n.names)
	if !n.servesAny && len(n.names) <= maxNames {
		summary.Names = n.names
	}
	return summary
}

// operatorsIn returns the directives of a block that count.
func operatorsIn(block *nginxconf.Directive) (found []*nginxconf.Directive) {
	for _, d := range block.Block {
		row, _, _ := strings.Cut(d.File.Text[d.Start:], "\n")
		switch {
		case strings.Contains(row, localMark), productBlock.MatchString(strings.Join(d.Words, " ")):
		case !d.IsInclude():
			found = append(found, d)
		default:
			for _, file := range d.Block {
				if !productFile.MatchString(file.File.Text) {
					found = append(found, operatorsIn(file)...)
				}
			}
		}
	}
	return found
}

func (n *nginxSummary) addStream(stream *nginxconf.Directive) {
	for _, server := range operatorsIn(stream) {
		for _, d := range operatorsIn(server) {
			if d.Name() == "listen" && len(d.Words) > 1 && portOf(d.Words[1]) != "" {
				n.add(reports.PortRules, rule{[]string{portOf(d.Words[1])}, []string{d.File.Path}})
			}
		}
	}
}

// addBlock adds the rules of a block. Around has the names, locations and conditions that lead to it.
func (n *nginxSummary) addBlock(block *nginxconf.Directive, around rule) {
	for _, d := range operatorsIn(block) {
		r := rule{slices.Clone(around.words), append([]string{d.File.Path}, around.files...)}
		switch d.Name() {
		case "server":
			n.addServer(d)
		case "location", "limit_except":
			r.add(d.Words...)
			n.addBlock(d, r)
		case "if":
			n.addIf(&r, d)
			n.addBlock(d, r)
		default:
			n.addDirective(r, d)
		}
	}
}

func (n *nginxSummary) addServer(server *nginxconf.Directive) {
	has := func(suffix string) bool {
		return slices.ContainsFunc(server.All(), func(d *nginxconf.Directive) bool { return strings.HasSuffix(d.Name(), suffix) })
	}
	if has("stub_status") && !has("_pass") {
		return
	}
	var names []string
	for _, d := range server.Find("server_name") {
		names = append(names, d.Words[1:]...)
	}
	names = slices.DeleteFunc(names, func(name string) bool { return slices.Contains(placeholderNames, name) })
	slices.Sort(names)
	n.addBlock(server, rule{words: names})
	if !has("_pass") {
		return
	}
	n.servesAny = n.servesAny || len(names) == 0
	for _, name := range names {
		n.names = append(n.names, digest(strings.ToLower(name)))
		n.servesAny = n.servesAny || strings.ContainsAny(name, "*~") || name[0] == '.'
	}
}

// addIf adds a condition, or only its variable and operator if the operand may be a password.
func (n *nginxSummary) addIf(r *rule, d *nginxconf.Directive) {
	words := strings.Fields(strings.Trim(strings.Join(d.Words[1:], " "), "() "))
	n.addVariables(r, words[:min(2, len(words))])
	if len(words) > 2 && publicVariable.MatchString(words[0]) {
		r.add(withoutValue(strings.Join(words[2:], " ")))
	}
}

func (n *nginxSummary) addDirective(r rule, d *nginxconf.Directive) {
	kind, public := classifyDirective(append(slices.Clone(d.Words), "", ""))
	if kind == "" {
		return
	}
	if kind == reports.AddressRules { // It may stand in any block.
		r.words = nil
	}
	n.addVariables(&r, public)
	if d.Name() == "auth_basic_user_file" && len(d.Words) > 1 {
		path := d.Words[1]
		if !filepath.IsAbs(path) {
			path = filepath.Join(n.dir, path)
		}
		r.addFile(path, userOf)
	}
	n.add(kind, r)
}

// userOf returns the name in a row of an htpasswd file.
func userOf(row string) string { return row[:max(0, strings.IndexByte(row, ':'))] }

// classifyDirective takes at least three words. It returns their kind and those that are no secret. The kind is empty for no rule.
func classifyDirective(words []string) (kind reports.RuleKind, public []string) {
	switch words[0] {
	case "auth_basic", "auth_request":
		if words[1] != "off" && !strings.Contains(words[1], "$") {
			return reports.PasswordRules, words[:1]
		}
		return reports.PasswordRules, words
	case "auth_basic_user_file":
		return reports.PasswordRules, words[:1]
	case "allow", "deny", "satisfy":
		return reports.DenialRules, words
	case "return":
		if strings.HasPrefix(words[1], "4") {
			return reports.DenialRules, words[:2]
		}
		if strings.HasPrefix(words[1], "2") || strings.HasPrefix(words[1], "5") {
			return reports.RedirectRules, words[:2]
		}
		return reports.RedirectRules, words
	case "rewrite":
		if words[2] != "$uri" { // That is a line for routes.
			return reports.RedirectRules, words
		}
	case "add_header", "proxy_hide_header":
		if !strings.EqualFold(words[1], "Upgrade") { // That is a line for HTTPS.
			return reports.ResponseHeaderRules, beforeCookie(words)
		}
	case "proxy_set_header", "grpc_set_header":
		if words[2] != "" && !proxyHeader.MatchString(words[1]) {
			return reports.RequestHeaderRules, []string{strings.ToLower(words[1])}
		}
	case "set":
		if words[1] == "$rollcall_route" {
			return reports.BackendRules, words
		}
	case "set_real_ip_from", "real_ip_header", "real_ip_recursive":
		return reports.AddressRules, lowered(words)
	case "listen":
		if slices.Contains(words, "proxy_protocol") && portOf(words[1]) != "" {
			return reports.AddressRules, []string{"proxy_protocol"}
		}
	}
	return "", nil
}

// addVariables adds words, and the entries of the tables that define their variables, unless the keys may be passwords.
func (n *nginxSummary) addVariables(r *rule, words []string) {
	r.add(words...)
	for _, name := range variableName.FindAllString(strings.Join(words, " "), -1) {
		table := n.tables[name]
		if table == nil || table.Name() == "map" && !publicVariable.MatchString(table.Words[1]) {
			continue
		}
		var keys []string
		for _, entry := range operatorsIn(table) {
			keys = append(keys, withoutValue(entry.Name()))
			r.files = append(r.files, entry.File.Path)
		}
		slices.Sort(keys)
		r.add(keys...)
	}
}
