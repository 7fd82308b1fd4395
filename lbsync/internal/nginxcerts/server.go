package nginxcerts

import (
	"regexp"
	"slices"
	"strings"

	"rollcall/internal/model/https"
	"rollcall/lbsync/internal/nginxconf"
	"rollcall/lbsync/internal/nginxroutes"
)

// A server is one of the operator's server blocks.
type server struct {
	block *nginxconf.Directive
	// rules includes serverFile or plainFile; nil for neither. hasCopies is true for serverFile.
	rules     *nginxconf.Directive
	hasCopies bool
	// certificates are the paths in the operator's ssl_certificate lines that apply to it.
	certificates []string
	// thumbprint is in the location that rollcall-https has printed.
	thumbprint string
	// exits answer plain HTTP before the rules and the locations do. They are listed by the host name that they test, and "" is for all.
	exits map[https.Name]*nginxconf.Directive
}

var (
	scriptAnswer = regexp.MustCompile(`^return 200 \$1\.([\w-]+)$`)
	// exitCondition matches a condition for all plain requests, or for those of the host name in its group.
	exitCondition = regexp.MustCompile(`^if\((?:\$scheme=http|\$scheme!=https|\$https=|\$https!=on|\$host=([\w.-]+))\)$`)
	rewriteAll    = regexp.MustCompile(`^rewrite \^?/?(?:\.\*|\(\.\*\))?\$? https://`)
)

func (l *layout) newServer(block *nginxconf.Directive, inherited []*nginxconf.Directive) *server {
	s := &server{block: block, exits: map[https.Name]*nginxconf.Directive{}}
	direct := block.Inside()
	for _, d := range block.All() {
		switch {
		case l.includes(d, serverFile):
			s.rules = d
			s.hasCopies = true
		case l.includes(d, plainFile):
			s.rules = d
		case d.Name() == "location" && strings.Contains(d.Line(), "acme-challenge"):
			s.addChallengeLocation(d)
		case s.rules == nil && slices.Contains(direct, d):
			s.addExit(d)
		}
	}
	lines := block.Find("ssl_certificate")
	if len(lines) == 0 && !s.hasCopies {
		lines = inherited
	}
	for _, d := range lines {
		s.certificates = append(s.certificates, l.pathOf(d))
	}
	return s
}

func (s *server) addChallengeLocation(location *nginxconf.Directive) {
	for _, d := range location.Inside() {
		if found := scriptAnswer.FindStringSubmatch(strings.Join(d.Words, " ")); found != nil {
			s.thumbprint = found[1]
		}
	}
}

func (s *server) addExit(d *nginxconf.Directive) {
	if isExit(d) {
		s.exits[""] = d
	}
	found := exitCondition.FindStringSubmatch(strings.Join(d.Words, ""))
	if found != nil && slices.ContainsFunc(d.Inside(), isExit) {
		s.exits[https.Name(found[1])] = d
	}
}

func isExit(d *nginxconf.Directive) bool {
	return d.Name() == "return" || rewriteAll.MatchString(strings.Join(d.Words, " "))
}

// exitFor returns the directive that keeps a name's plain requests from the rules, or nil.
func (s *server) exitFor(name https.Name) *nginxconf.Directive {
	if exit := s.exits[name]; exit != nil {
		return exit
	}
	return s.exits[""]
}

// redirects reports whether the operator's own lines send a name's visitors to HTTPS.
func (s *server) redirects(name https.Name) bool {
	if exit := s.exitFor(name); exit != nil {
		return slices.ContainsFunc(exit.All(), leadsToHTTPS)
	}
	return slices.ContainsFunc(s.block.Find("location"), func(location *nginxconf.Directive) bool {
		return location.Line() == "location /;" && slices.ContainsFunc(location.Inside(), leadsToHTTPS)
	})
}

func leadsToHTTPS(d *nginxconf.Directive) bool {
	return isExit(d) && strings.Contains(d.Line(), "https://")
}

// A match is the server block that a name's visitors reach at one port.
type match struct {
	*server
	port    nginxroutes.Port
	isNamed bool
}

func (l *layout) matches(ports []nginxroutes.Port, name https.Name) (all []match) {
	for _, port := range ports {
		block, isNamed := port.ServerFor(string(name))
		all = append(all, match{l.servers[block], port, isNamed})
	}
	return all
}
