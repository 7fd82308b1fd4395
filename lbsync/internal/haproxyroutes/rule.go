package haproxyroutes

import (
	"strconv"
	"strings"

	"rollcall/internal/model/route/haproxyrules"
	"rollcall/lbsync/internal/haproxyconf"
)

// word returns "" beyond the end.
func word(words []string, i int) string {
	if i < 0 || i >= len(words) {
		return ""
	}
	return words[i]
}

// An action is what a rule does to a request.
type action int

const (
	nothing action = iota
	allow
	setVariable
	rewriteHost
	rewritePath
	// The lines for routes.
	openName
	closeName
	lookUp
	followRoute
	// From here on, the operator's rule takes the request.
	deny
	redirect
	answer
	useBackend
)

// A rule is a line that acts on requests.
type rule struct {
	haproxyconf.Line
	action    action
	condition condition
}

// Rewrites reports whether an http-request rule changes the host name or the path.
func Rewrites(words []string) bool {
	a := requestAction(words)
	return a == rewriteHost || a == rewritePath
}

// Denies reports whether an http-request rule refuses requests.
func Denies(words []string) bool { return requestAction(words) == deny }

// FollowsRoutes reports whether a line is one of the use_backend rules for routes. They name only lbsync's backends, and say nothing about
// what the operator wants for one.
func FollowsRoutes(words []string) bool {
	return word(words, 0) == "use_backend" && strings.HasPrefix(word(words, 1), "%[var(txn.rc_route)")
}

// requestAction returns that of an http-request line.
func requestAction(words []string) action {
	name, _, _ := strings.Cut(word(words, 1), "(")
	switch name {
	case "allow":
		return allow
	case "set-var", "set-var-fmt", "unset-var":
		return setVariable
	case "set-header", "add-header", "del-header", "replace-header", "replace-value":
		if strings.EqualFold(word(words, 2), "host") {
			return rewriteHost
		}
	case "set-uri", "replace-uri", "set-path", "set-pathq", "replace-path", "replace-pathq", "normalize-uri":
		return rewritePath
	case "deny", "reject", "tarpit", "silent-drop", "auth":
		return deny
	case "redirect":
		return redirect
	case "return", "use-service":
		if status, _ := strconv.Atoi(haproxyconf.After(words, "status")); status >= 400 && status < 500 { // Without one it is 200.
			return deny
		}
		return answer
	}
	return nothing
}

// HAProxy evaluates the rules of a section in phases, whatever their order in the file.
const (
	contentPhase = iota
	requestPhase
	redirectPhase
	backendPhase
	phaseCount
)

// classify returns what a line does, and when.
func classify(l haproxyconf.Line, routesMap string) (a action, phase int) {
	text := l.Joined()
	switch l.Words[0] {
	case "tcp-request":
		if word(l.Words, 1) == "content" {
			return map[string]action{"accept": allow, "reject": deny, "silent-drop": deny}[word(l.Words, 2)], contentPhase
		}
	case "http-request":
		switch {
		case text == haproxyrules.AddSentHost:
			return openName, requestPhase
		case text == haproxyrules.Close:
			return closeName, requestPhase
		case strings.Contains(text, "(txn.rc_host)"): // openName stands for all of them.
		case strings.HasPrefix(text, "http-request set-var(txn.rc_route) ") && strings.Contains(text, "map_beg("+routesMap+")"):
			return lookUp, requestPhase
		default:
			return requestAction(l.Words), requestPhase
		}
	case "redirect":
		return redirect, redirectPhase
	case "use_backend":
		if FollowsRoutes(l.Words) {
			return followRoute, backendPhase
		}
		return useBackend, backendPhase
	case "default_backend":
		return useBackend, backendPhase
	}
	return nothing, 0
}

// leadsToHTTPS reports whether a redirect sends the client to the same host name with TLS.
func (r *rule) leadsToHTTPS(host string) bool {
	to := strings.TrimLeft(haproxyconf.After(r.Words, "location")+haproxyconf.After(r.Words, "prefix"), `"'`)
	return haproxyconf.After(r.Words, "scheme") == "https" || strings.HasPrefix(to, "https://%") || strings.HasPrefix(to, "https://"+host)
}
