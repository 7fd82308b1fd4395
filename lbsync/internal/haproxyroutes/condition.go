package haproxyroutes

import (
	"slices"
	"strings"
)

// A truth is the result of a test for all requests that a sample stands for. The minimum is "and", the maximum "or".
type truth int

const (
	no truth = iota
	maybe
	yes
)

func truthOf(b bool) truth {
	if b {
		return yes
	}
	return no
}

func (t truth) negatedIf(negated bool) truth {
	if negated {
		return yes - t
	}
	return t
}

// A condition is what follows "if" or "unless". The zero value always holds.
type condition struct {
	unless bool
	// clauses are alternatives. All terms of one must hold.
	clauses [][]term
}

// A term is an ACL. One of its tests must hold.
type term struct {
	negated bool
	tests   []*test
}

// parseCondition reads that of a rule. acls are the named ones.
func parseCondition(words []string, acls map[string][]*test) (c condition) {
	start := slices.IndexFunc(words, func(w string) bool { return w == "if" || w == "unless" })
	if start < 0 {
		return c
	}
	c.unless = words[start] == "unless"
	var clause []term
	negated := false
	for i := start + 1; i < len(words); i++ {
		name := strings.TrimLeft(words[i], "!")
		negated = negated != ((len(words[i])-len(name))%2 == 1)
		tests := acls[name]
		switch end := i + slices.Index(words[i:], "}"); {
		case name == "":
			continue
		case name == "||" || strings.EqualFold(name, "or"):
			c.clauses, clause = append(c.clauses, clause), nil
			continue
		case name == "{" && end > i:
			tests, i = []*test{parseTest(words[i+1 : end])}, end
		case tests == nil: // predefined, like METH_POST
			tests = []*test{parseTest([]string{name})}
		}
		clause, negated = append(clause, term{negated, tests}), false
	}
	c.clauses = append(c.clauses, clause)
	return c
}

func (c condition) holds(r *request) truth {
	result := truthOf(c.clauses == nil)
	for _, clause := range c.clauses {
		all := yes
		for _, t := range clause {
			if all = min(all, t.holds(r)); all == no {
				break
			}
		}
		result = max(result, all)
	}
	return result.negatedIf(c.unless)
}

func (t term) holds(r *request) (result truth) {
	for _, one := range t.tests {
		result = max(result, one.holds(r))
	}
	return result.negatedIf(t.negated)
}

// tests yields all of them.
func (c condition) tests(yield func(*test) bool) {
	for _, clause := range c.clauses {
		for _, t := range clause {
			for _, one := range t.tests {
				if !yield(one) {
					return
				}
			}
		}
	}
}

// readsName reports whether the result may depend on how a request spells its host name.
func (c condition) readsName() bool {
	for t := range c.tests {
		if t.sample.source != unrelated && t.sample.source != fromPath && t.sample.source != fromTLS {
			return true
		}
	}
	return false
}

// visitors returns, for each clause, the unrelated tests that a visitor must pass for the rule to apply. All others fail, as for an outsider.
func (c condition) visitors() (all []map[string]bool) {
	for _, clause := range c.clauses {
		passes := map[string]bool{}
		for _, t := range clause {
			for _, one := range t.tests {
				passes[one.text] = t.negated == c.unless
			}
		}
		all = append(all, passes)
	}
	return all
}
