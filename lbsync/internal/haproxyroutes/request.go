package haproxyroutes

import (
	"regexp"
	"strings"

	"rollcall/internal/model/route"
	"rollcall/internal/model/route/haproxyrules"
)

// A request is a sample that matches a route, on its way through the rules.
type request struct {
	// name is the plain host name, and hosts are the values of the Host headers. Rewritten hosts are nil, and a rewritten path is empty.
	name  string
	hosts []string
	path  string
	// absolute is true if the request line has a whole URL, as with HTTP/2.
	absolute, tls bool
	// passes has the results of unrelated tests, by their text. If it is nil, they are not known.
	passes    map[string]bool
	variables map[string][]string

	// found says whether its route has been looked up.
	found truth
	// maySkip is true if an allow rule may have ended the current phase, and mayBeTaken if a rule may have taken the request.
	maySkip, mayBeTaken bool
	// skippedBy is the allow rule that has ended the http-request rules before the lookup.
	skippedBy *rule
}

// sample returns a request of an ordinary visitor for the host name of a route.
func (l listener) sample(of route.Name, path string) *request {
	name := strings.Replace(of.Host(), "*", anything, 1)
	return &request{name: name, hosts: []string{l.frontend.usualHost(name)}, path: path, tls: l.hasTLS()}
}

var isMalformed = regexp.MustCompile(haproxyrules.MalformedHost).MatchString

// pass takes a request through the rules of a proxy. It returns the first that takes it for certain, or nil. A rule that follows the
// route takes it also if the lookup was only possible.
func (r *request) pass(p *proxy) *rule {
	for _, rules := range p.phases {
		if taker := r.passPhase(rules); taker != nil {
			return taker
		}
	}
	return nil
}

// passBackend is pass for a backend, which may be nil.
func (r *request) passBackend(p *proxy) *rule {
	if p == nil || p.Kind() != "backend" {
		return nil
	}
	return r.pass(p)
}

func (r *request) passPhase(rules []*rule) *rule {
	r.maySkip = false
	for _, one := range rules {
		switch applies := r.applies(one); {
		case applies == no:
		case one.action == allow && applies == yes:
			if r.found == no && one.Words[0] == "http-request" {
				r.skippedBy = one
			}
			return nil
		case one.action == followRoute, one.action >= deny && applies == yes:
			return one
		case one.action == openName && isMalformed(strings.ReplaceAll(word(r.hosts, 0), anything, "")):
			return &rule{Line: one.Line, action: answer}
		default:
			r.change(one, applies)
		}
	}
	return nil
}

func (r *request) applies(one *rule) truth {
	switch {
	case one.action == followRoute:
		return r.found
	case one.action == openName, one.action == closeName:
		return yes
	case r.maySkip, one.Conditional && one.action != lookUp:
		return min(one.condition.holds(r), maybe)
	}
	return one.condition.holds(r)
}

// change applies a rule that lets the request go on.
func (r *request) change(one *rule, applies truth) {
	switch one.action {
	case allow:
		r.maySkip = true
	case setVariable:
		r.setVariable(one, applies)
	case rewriteHost:
		r.hosts = nil
	case rewritePath:
		r.path = ""
	case openName:
		if len(r.hosts) == 1 && r.hosts[0] != r.name {
			r.hosts = []string{r.name, r.hosts[0]}
		}
	case closeName:
		r.hosts = r.hosts[max(0, len(r.hosts)-1):]
	case lookUp:
		if r.found = applies; r.hosts == nil || r.path == "" {
			r.found = maybe
		}
	default:
		r.mayBeTaken = true
	}
}

func (r *request) setVariable(one *rule, applies truth) {
	verb, name, _ := strings.Cut(strings.TrimSuffix(one.Words[1], ")"), "(")
	name, _, hasConditions := strings.Cut(name, ",")
	delete(r.variables, name)
	if verb != "set-var" || hasConditions || applies != yes || strings.HasPrefix(name, "txn.rc_") {
		return
	}
	s, _ := parseSample(word(one.Words, 2))
	if values := s.values(r); values != nil {
		if r.variables == nil {
			r.variables = map[string][]string{}
		}
		r.variables[name] = values[len(values)-1:]
	}
}
