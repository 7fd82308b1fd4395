package nginxcerts

import (
	"fmt"
	"maps"
	"path/filepath"
	"slices"

	"rollcall/internal/model/https"
	"rollcall/lbsync/internal/certs"
	"rollcall/lbsync/internal/paths"
)

// A plan says how much of a goal nginx reaches once it has loaded the files on the disk.
type plan struct {
	certs.Goal
	*layout
	// copies has the encrypted copy of each name's certificate.
	copies copyNames
	// placeholders has the placeholder's copy for each name that has no certificate yet.
	placeholders copyNames
	// direct has the name of each certificate whose path is in the operator's files, by that path.
	direct map[string]https.Name
}

func newPlan(goal certs.Goal, copies, placeholders copyNames, l *layout) *plan {
	p := &plan{Goal: goal, layout: l, copies: copies, placeholders: placeholders, direct: map[string]https.Name{}}
	dir := paths.Resolve(goal.Dir.Certs())
	for _, f := range goal.Files {
		if path := filepath.Join(dir, filepath.Base(goal.Dir.File(f.Name))); l.named[path] {
			p.direct[path] = f.Name
		}
	}
	return p
}

// allCopies returns the copy that each name gets. Only server blocks without a certificate of the operator's use them.
func (p *plan) allCopies() copyNames {
	all := maps.Clone(p.placeholders)
	maps.Copy(all, p.copies)
	return all
}

func (p *plan) challenges() []https.Name {
	if !thumbprintForm.MatchString(p.Thumbprint) {
		return nil
	}
	return p.Challenges
}

// serves reports whether a name's visitors get lbsync's certificate, as soon as there is one.
func (p *plan) serves(name https.Name) bool {
	isNames := func(path string) bool { return p.direct[path] != "" && p.copies[p.direct[path]] == p.copies[name] }
	return slices.ContainsFunc(p.matches(p.secure, name), func(m match) bool {
		s := m.server
		if !s.hasCopies && len(s.certificates) == 0 {
			s = p.servers[m.port.Default()]
		}
		if s.hasCopies { // Beside a variable, the workers would have to read the operator's keys, too.
			return p.hasMaps && p.closedDir == "" && len(s.certificates) == 0
		}
		return slices.ContainsFunc(s.certificates, isNames)
	})
}

func (p *plan) shouldRedirect(name https.Name) bool { return p.Redirects[name] && p.serves(name) }

// reachesRules reports whether a name's plain requests get to lbsync's rules.
func (p *plan) reachesRules(name https.Name) bool {
	return p.hasMaps && slices.ContainsFunc(p.matches(p.plain, name), func(m match) bool { return m.rules != nil && m.exitFor(name) == nil })
}

func (p *plan) operatorRedirects(name https.Name) bool {
	return slices.ContainsFunc(p.matches(p.plain, name), func(m match) bool { return m.redirects(name) })
}

// scriptThumbprint returns what the location of rollcall-https answers a name's challenges with, or "".
func (p *plan) scriptThumbprint(name https.Name) string {
	reached := slices.DeleteFunc(p.matches(p.plain, name), func(m match) bool { return m.exitFor(name) != nil })
	if p.operatorRedirects(name) { // The CA follows the redirect, and accepts any certificate.
		reached = append(reached, p.matches(p.secure, name)...)
	}
	for _, m := range reached {
		if m.thumbprint != "" {
			return m.thumbprint
		}
	}
	return ""
}

// reportedThumbprint is the goal's, unless only the locations of rollcall-https answer, and none has it.
func (p *plan) reportedThumbprint() (thumbprint string) {
	for _, s := range p.servers {
		if s.rules != nil || s.thumbprint != "" && s.thumbprint == p.Thumbprint {
			return p.Thumbprint
		}
		thumbprint = max(thumbprint, s.thumbprint)
	}
	return thumbprint
}

func (p *plan) certificateFact(name https.Name) string {
	return fmt.Sprint("serves ", name, " ", p.copies[name])
}

func (p *plan) answerFact(name https.Name) string {
	return fmt.Sprint("answers ", name, " ", p.Thumbprint)
}

// getsPlaceholder reports whether a name's handshakes depend on the placeholder.
func (p *plan) getsPlaceholder(name https.Name) bool {
	return p.placeholders[name] != "" && p.serves(name)
}

func (p *plan) placeholderFact(name https.Name) string {
	return fmt.Sprint("placeholder ", name, " ", p.placeholders[name])
}

func redirectFact(name https.Name) string { return "redirects " + string(name) }

// facts returns everything that visitors can notice and that needs a reload.
func (p *plan) facts() facts {
	all := facts{}
	for _, port := range p.secure {
		if listen := port.With("default_server"); listen != nil && p.isOwnListen(listen) {
			all[listen.Line()] = true
		}
	}
	for _, name := range p.direct {
		all[p.certificateFact(name)] = true
	}
	for name := range p.copies {
		if p.serves(name) {
			all[p.certificateFact(name)] = true
		}
		if p.hasMaps { // Another port may use the copy.
			all["has "+p.copies[name]] = true
		}
	}
	for name := range p.placeholders {
		if p.getsPlaceholder(name) {
			all[p.placeholderFact(name)] = true
		}
	}
	for _, name := range p.challenges() {
		if p.reachesRules(name) {
			all[p.answerFact(name)] = true
		}
	}
	for name := range p.Redirects {
		switch {
		case !p.reachesRules(name):
		case p.shouldRedirect(name):
			all[redirectFact(name)] = true
		case p.Redirects[name.Wildcard()]:
			all["exempts "+string(name)] = true
		}
	}
	return all
}

// outcome returns what an nginx does that runs some of the facts.
func (p *plan) outcome(running facts) certs.Outcome {
	out := certs.Outcome{
		Listeners: p.listeners(), Thumbprint: p.reportedThumbprint(),
		Loaded: map[https.Name]bool{}, Redirects: map[https.Name]bool{}, Answers: map[https.Name]bool{},
	}
	out.IsConfigured = p.hasMaps || len(p.direct) > 0 || out.Thumbprint != ""
	for name := range p.copies {
		out.Loaded[name] = running[p.certificateFact(name)]
	}
	for name, isWanted := range p.Redirects {
		out.Redirects[name] = isWanted && (running[redirectFact(name)] || p.operatorRedirects(name))
	}
	for _, name := range p.Challenges {
		isAnswered := running[p.answerFact(name)] || out.Thumbprint != "" && p.scriptThumbprint(name) == out.Thumbprint
		awaitsPlaceholder := p.getsPlaceholder(name) && !running[p.placeholderFact(name)]
		out.Answers[name] = isAnswered && !awaitsPlaceholder
	}
	return out
}
