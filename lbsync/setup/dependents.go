package setup

import (
	"regexp"
	"slices"
	"strings"

	"rollcall/internal/base/smallfile"
	"rollcall/lbsync/internal/haproxyconf"
)

// dependents are the lines that may depend on what a move changes, and that cannot be changed with it. HAProxy itself refuses other lines with
// names that no longer exist.
type dependents struct {
	// byName has a line that may depend on the name of a backend, or on those of its servers. That of anyBackend may do so for all.
	byName map[string]haproxyconf.Line
	// cookies are the rules that may read the values of cookies.
	cookies []cookieRule
	// setsVariables is true if the configuration changes its own environment.
	setsVariables bool
}

// A cookieRule is a line with its words in lower case.
type cookieRule struct {
	line haproxyconf.Line
	text string
}

const anyBackend = "*"

var (
	// chosenName matches what gives the name or the id of the backend or the server that has a request.
	chosenName = regexp.MustCompile(`\b(?:srv|be)_(?:name|id)\b|%(?:\{[^}]*\})?[sb]\b|^http-check send-state`)
	// timeFormat matches the format of a time, which has codes of its own.
	timeFormat = regexp.MustCompile(`\b(?:[mu]s_)?[lu]time\([^)]*\)`)
	// formatFile matches the file with the format of a response.
	formatFile = regexp.MustCompile(`\blf-file (\S+)`)
	// lookupByName matches the converters that look up a backend or a server by a computed name.
	lookupByName = regexp.MustCompile(`,(?:nbsrv|srv_is_up|srv_queue)(?:[\s,\]]|$)`)
	// nameVariable matches the variables that tell an external check whom it checks.
	nameVariable = regexp.MustCompile(`HAPROXY_(?:PROXY_\w+|SERVER_(?:NAME|ID))`)
	// luaName matches what may be the name of a backend in a Lua script.
	luaName = regexp.MustCompile(`["']([\w.:-]+)["']|(?:backends|proxies)\.(\w+)`)
	// luaChosenName is chosenName for Lua.
	luaChosenName = regexp.MustCompile(`:(?:srv|be)_(?:name|id)\(`)
	// onlyPresence matches a test of whether there is a cookie, whatever its value.
	onlyPresence = regexp.MustCompile(`cook\([^)]*\) -m found|cook_cnt\([^)]*\)`)
)

func dependentsOf(all []*section) dependents {
	d := dependents{byName: map[string]haproxyconf.Line{}}
	for _, s := range all {
		for _, line := range s.Effective() {
			text := line.Joined()
			for _, name := range append(namesUsed(s, line, text), trackedBackends(line)...) {
				d.byName[name] = line
			}
			d.setsVariables = d.setsVariables || strings.HasSuffix(line.Words[0], "setenv")
			if isRule(line) && strings.Contains(strings.ToLower(onlyPresence.ReplaceAllString(text, "")), "cook") {
				d.cookies = append(d.cookies, cookieRule{line, strings.ToLower(text)})
			}
		}
	}
	return d
}

// namesUsed returns the backends on whose names, or those of their servers, a line of a section may depend.
func namesUsed(s *section, line haproxyconf.Line, text string) (names []string) {
	if file := formatFile.FindStringSubmatch(text); file != nil {
		text += " " + string(readScript(file[1]))
	}
	switch {
	case strings.Contains(line.Words[0], "log"), line.Words[0] == "description":
	case lookupByName.MatchString(text):
		return []string{anyBackend}
	case chosenName.MatchString(timeFormat.ReplaceAllString(text, "")):
		return s.backends()
	case strings.HasPrefix(text, "external-check command ") && nameVariable.Match(readScript(line.Words[2])):
		return []string{s.Name()}
	case strings.HasPrefix(text, "lua-load") && len(line.Words) > 1:
		script := readScript(line.Words[1])
		if luaChosenName.Match(script) {
			return []string{anyBackend}
		}
		for _, found := range luaName.FindAllSubmatch(script, -1) {
			names = append(names, string(found[1])+string(found[2]))
		}
	}
	return names
}

// trackedBackends returns those whose servers a line tracks. HAProxy's fault about a missing server would not name its backend.
func trackedBackends(line haproxyconf.Line) (names []string) {
	if firstOption[line.Words[0]] == 0 {
		return nil
	}
	if backend, _, found := strings.Cut(oldServer{options: optionsOf(line)}.value("track"), "/"); found {
		return []string{backend}
	}
	return nil
}

// backends returns those that may get the requests of a section.
func (s *section) backends() (names []string) {
	if s.IsBackend() {
		names = append(names, s.Name())
	}
	for _, line := range s.Effective() {
		if target := targetOf(line); isComputed(target) {
			names = append(names, anyBackend)
		} else if target != "" {
			names = append(names, target)
		}
	}
	return names
}

// readScript returns nothing for a file that cannot be read, such as one that is only in HAProxy's chroot.
func readScript(path string) []byte {
	script, _ := smallfile.ReadBalancer(path)
	return script
}

// ruleKeywords begin lines that may contain samples, besides those that frontends and backends share.
var ruleKeywords = []string{"acl", "use_backend", "stick", "tcp-response", "unique-id-format", "http-error"}

// isRule reports whether a line can have an effect on requests or responses, and may contain samples.
func isRule(line haproxyconf.Line) bool {
	return sideOf(line) == ruleSide || slices.Contains(ruleKeywords, line.Words[0]) || slices.ContainsFunc(line.Words, isCondition)
}

// checkNames returns why a backend and its servers cannot get new names, or "".
func (d dependents) checkNames(old *section) (why string) {
	for _, name := range []string{old.Name(), anyBackend} {
		if line, found := d.byName[name]; found {
			return quote(line) + " may depend on its name or those of its servers, which would change"
		}
	}
	return ""
}

// readerOf returns a rule about cookies that has a cookie's name or one of its values, or that takes patterns from a file; or nil.
func (d dependents) readerOf(name string, values []string) *haproxyconf.Line {
	words := append([]string{name}, values...)
	for i, word := range words {
		words[i] = strings.ToLower(word)
	}
	for i, rule := range d.cookies {
		isMentioned := func(word string) bool { return hasWord(rule.text, word) }
		if slices.ContainsFunc(words, isMentioned) || strings.Contains(rule.text, " -f ") || strings.Contains(rule.text, ",map") {
			return &d.cookies[i].line
		}
	}
	return nil
}

// hasWord reports whether a text in lower case has a word that is not part of a longer one.
func hasWord(text, word string) bool {
	continues := func(at int) bool {
		return at >= 0 && at < len(text) && strings.IndexByte("abcdefghijklmnopqrstuvwxyz0123456789_", text[at]) >= 0
	}
	for at := 0; at < len(text); at++ {
		next := strings.Index(text[at:], word)
		if next < 0 {
			break
		}
		if at += next; !continues(at-1) && !continues(at+len(word)) {
			return true
		}
	}
	return false
}
