package ownrules

import (
	"regexp"
	"slices"
	"strings"

	"rollcall/internal/model/reports"
	"rollcall/lbsync/internal/haproxyconf"
	"rollcall/lbsync/internal/haproxyroutes"
)

var (
	// productLine matches the rules for routes and HTTPS that some release has written or proposed.
	productLine = regexp.MustCompile(`var\(txn\.rc_host\)|^use_backend rollcall\.|lf-string %\[path,field\(-1,/\)\]\.|` +
		` code 308 if !rc_stays |^http-request del-header \S+ unless rc_front$|` +
		`^http-request redirect scheme https code 308 if !\{ ssl_fc \} .*/https/names \}|` +
		`^http-response del-header Content-Length if \{ ssl_fc \} \{ status 204 \}$`)
	// publicSample matches those whose patterns are no passwords.
	publicSample = regexp.MustCompile(`^(?:(?:req\.)?f?hdr(?:_\w+)?\((?i:host)\)|var\(txn\.rc_\w+\)|var\(sess\.\w*peer\)|` +
		`(?:path|base|src|dst|sc\d?|ssl_fc|http_auth|req[._]ssl)(?:_\w+)?(?:\([^)]*\))?|method|status)(?:,|$)`)
	// keyedConverter matches the rest of a sample from a converter that takes a key.
	keyedConverter = regexp.MustCompile(`,(?:hmac|jwt_\w+|aes_\w+|concat)\(.*`)
	// mapFile matches a sample, and the file of its converter.
	mapFile = regexp.MustCompile(`([^\s\[]*?),map\w*\((/[^,)]+)`)
)

// OfHAProxy returns the summary of the operator's sections; nil if some file cannot be read.
func OfHAProxy(c haproxyconf.Config) *reports.Rules {
	if c.Unread {
		return nil
	}
	all := collection{}
	for _, s := range c.Sections {
		switch {
		case isLocalLine(s.Head):
		case s.Kind() == "userlist":
			all.addUsers(s, c.Sections)
		case s.IsProxy() && !isProductBackend(s) && !isAdminPage(s):
			all.addProxy(s)
		}
	}
	return all.summary()
}

func isLocalLine(l haproxyconf.Line) bool { return strings.Contains(l.Text, localMark) }

func isProductBackend(s *haproxyconf.Section) bool {
	return s.Kind() == "backend" && strings.HasPrefix(s.Name(), "rollcall.")
}

// isAdminPage reports whether a section only shows statistics or answers probes.
func isAdminPage(s *haproxyconf.Section) bool {
	showsPage := slices.ContainsFunc(s.Lines, func(l haproxyconf.Line) bool {
		return l.Words[0] == "stats" || l.Words[0] == "monitor-uri" || slices.Contains(l.Words, "prometheus-exporter")
	})
	return showsPage && !slices.ContainsFunc(s.Lines, func(l haproxyconf.Line) bool {
		return slices.Contains([]string{"server", "use_backend", "default_backend"}, l.Words[0])
	})
}

// addUsers adds the names in a userlist that some section for visitors uses.
func (c collection) addUsers(list *haproxyconf.Section, all []*haproxyconf.Section) {
	usesList := func(l haproxyconf.Line) bool {
		return !isLocalLine(l) && strings.Contains(l.Joined(), "("+list.Name()+")")
	}
	isUsed := slices.ContainsFunc(all, func(s *haproxyconf.Section) bool {
		return !isLocalLine(s.Head) && !isAdminPage(s) && slices.ContainsFunc(s.Lines, usesList)
	})
	for _, l := range list.Lines {
		if isUsed && !isLocalLine(l) {
			words := []string{list.Name(), l.Words[0], l.Argument(), haproxyconf.After(l.Words, "groups"), haproxyconf.After(l.Words, "users")}
			c.add(reports.PasswordRules, rule{words, []string{l.File.Path}})
		}
	}
}

func (c collection) addProxy(s *haproxyconf.Section) {
	lines := slices.DeleteFunc(s.Effective(), isLocalLine)
	acls := map[string][]haproxyconf.Line{}
	isHTTP := false
	for _, l := range lines {
		switch l.Words[0] {
		case "acl":
			acls[l.Argument()] = append(acls[l.Argument()], l)
		case "mode":
			isHTTP = l.Argument() == "http"
		}
	}
	for _, l := range lines {
		if l.Words[0] == "bind" {
			c.addBind(l, isHTTP)
			continue
		}
		action, condition := cutCondition(l.Words)
		kind, public := classifyAction(action)
		isProduct := productLine.MatchString(l.Joined()) || haproxyroutes.FollowsRoutes(l.Words)
		if kind == "" || isProduct {
			continue
		}
		r := rule{files: []string{l.File.Path}}
		r.addSamples(public...)
		r.addCondition(condition, acls)
		c.add(kind, r)
	}
}

func (c collection) addBind(l haproxyconf.Line, isHTTP bool) {
	files := []string{l.File.Path}
	for address := range strings.SplitSeq(l.Argument(), ",") {
		port := portOf(address)
		if port != "" && !isHTTP {
			c.add(reports.PortRules, rule{[]string{port}, files})
		}
		if port != "" && slices.Contains(l.Words, "accept-proxy") {
			c.add(reports.AddressRules, rule{[]string{"accept-proxy"}, files})
		}
	}
}

func cutCondition(words []string) (action, condition []string) {
	i := slices.IndexFunc(words, func(word string) bool { return word == "if" || word == "unless" })
	if i < 0 {
		return words, nil
	}
	return words[:i], words[i:]
}

// classifyAction returns the kind of a line without its condition, and those of its words that are no secret. The kind is empty for a line
// that is no rule.
func classifyAction(words []string) (kind reports.RuleKind, public []string) {
	first := func(count int) []string { return words[:min(count, len(words))] }
	switch strings.Join(first(1), "") {
	case "redirect":
		return reports.RedirectRules, beforeCookie(words)
	case "use_backend":
		return reports.BackendRules, words
	case "http-response", "http-after-response":
		if strings.Contains(strings.Join(first(2), " "), "-header") {
			return reports.ResponseHeaderRules, beforeCookie(words)
		}
	case "tcp-request":
		switch {
		case slices.Contains(words, "expect-proxy"), slices.Contains(words, "set-src"):
			return reports.AddressRules, words
		case slices.Contains(words, "reject"), slices.Contains(words, "accept"), slices.Contains(words, "silent-drop"):
			return reports.DenialRules, words
		}
	case "http-request":
		return classifyRequest(append(slices.Clone(words), "", ""))
	}
	return "", nil
}

// classifyRequest is classifyAction for an http-request line with at least three words.
func classifyRequest(words []string) (kind reports.RuleKind, public []string) {
	status := haproxyconf.After(words, "status") + haproxyconf.After(words, "deny_status")
	switch action := words[1]; {
	case status == "413": // A limit on uploads is tuning, like nginx's client_max_body_size.
		return "", nil
	case action == "auth":
		return reports.PasswordRules, words[:2]
	case action == "allow", haproxyroutes.Denies(words):
		return reports.DenialRules, []string{action, status}
	case action == "return":
		return reports.RedirectRules, []string{action, status}
	case action == "redirect", strings.HasSuffix(action, "-path"):
		return reports.RedirectRules, beforeCookie(words)
	case action == "set-src":
		return reports.AddressRules, lowered(words)
	case strings.HasSuffix(action, "-header") && !proxyHeader.MatchString(words[2]):
		return reports.RequestHeaderRules, []string{action, strings.ToLower(words[2])}
	}
	return "", nil
}

// addSamples adds words, and the maps that they name, unless the keys may be passwords.
func (r *rule) addSamples(words ...string) {
	for _, word := range words {
		r.add(keyedConverter.ReplaceAllString(word, ""))
	}
	for _, found := range mapFile.FindAllStringSubmatch(strings.Join(words, " "), -1) {
		isLbsyncs := strings.Contains(strings.Join(words, " "), "txn.rc_key")
		if !isLbsyncs && publicSample.MatchString(found[1]) {
			r.addFile(found[2], func(row string) string { return withoutValue(strings.Fields(row)[0]) })
		}
	}
}

// addCondition adds a condition with the tests of its named ACLs.
func (r *rule) addCondition(words []string, acls map[string][]haproxyconf.Line) {
	for len(words) > 0 {
		word := words[0]
		words = words[1:]
		name := strings.TrimLeft(word, "!")
		end := slices.Index(words, "}")
		switch {
		case name == "{" && end >= 0:
			r.add(word)
			r.addTest(words[:end])
			words = words[end+1:]
		case name == "{":
			return
		case acls[name] == nil:
			r.add(word)
		default:
			r.add(strings.TrimSuffix(word, name) + "{")
			for _, l := range acls[name] {
				r.addTest(l.Words[2:])
			}
		}
	}
}

// addTest adds a sample with its patterns, or only the name of one whose patterns may be passwords.
func (r *rule) addTest(words []string) {
	if len(words) == 0 {
		return
	}
	if !publicSample.MatchString(words[0]) {
		fetch, _, _ := strings.Cut(words[0], ",")
		r.add(fetch)
		return
	}
	r.addSamples(words[0])
	for i, word := range words[1:] {
		if words[i] == "-f" {
			r.addFile(word, withoutValue)
		} else {
			r.add(withoutValue(word))
		}
	}
}
