package route

import (
	"bytes"
	"cmp"
	"iter"
	"slices"
	"strings"
)

// A Rule is a route that a load balancer has.
type Rule struct {
	Route
	// To is where requests go now: the target without a service that the load balancer lacks, and with no share for a side that is less ready.
	To Target
}

// A Table has the rules of one load balancer, sorted by name. Nobody changes it.
type Table []Rule

// Find returns the rule with a name.
func (t Table) Find(name Name) (Rule, bool) {
	i, found := slices.BinarySearchFunc(t, name, func(r Rule, name Name) int { return cmp.Compare(r.Name, name) })
	if !found {
		return Rule{}, false
	}
	return t[i], true
}

// Services returns those that get requests.
func (t Table) Services() map[string]bool {
	all := map[string]bool{}
	for _, r := range t {
		for side := range r.To.Sides {
			all[side.Service] = true
		}
	}
	return all
}

// The file that a load balancer reads is also lbsync's memory of its routes: they stand in it as comments. So the two cannot differ after a
// crash.
const (
	operatorComment = "# lbsync route "
	hostComment     = "# lbsync route from a host: "
	servesComment   = "; serves:"
)

// AppendComments appends a line for each route, which [ReadComments] reads.
func (t Table) AppendComments(to []byte) []byte {
	for _, r := range t {
		if r.FromHost {
			to = append(to, hostComment...)
		} else {
			to = append(to, operatorComment...)
		}
		to = append(append(to, r.Name...), ' ')
		to = append(to, r.Target.String()...)
		if r.To != r.Target {
			to = append(append(to, servesComment...), r.To.String()...)
		}
		to = append(to, '\n')
	}
	return to
}

// ReadComments returns the routes of a file. It skips what is invalid.
func ReadComments(file []byte) (t Table) {
	for row := range bytes.Lines(file) {
		if !bytes.HasPrefix(row, []byte(operatorComment)) {
			continue
		}
		line, fromHost := strings.CutPrefix(string(row), hostComment)
		first, rest, _ := strings.Cut(strings.TrimPrefix(line, operatorComment), " ")
		name, badName := ParseName(first)
		rest, serves, differs := strings.Cut(rest, servesComment)
		target, badTarget := ParseTarget(rest)
		to := target
		if differs {
			to, _ = ParseTarget(serves) // Empty is 503.
		}
		if badName == nil && badTarget == nil {
			t = append(t, Rule{Route{name, target, fromHost}, to})
		}
	}
	slices.SortStableFunc(t, func(a, b Rule) int { return cmp.Compare(a.Name, b.Name) })
	return slices.CompactFunc(t, func(a, b Rule) bool { return a.Name == b.Name })
}

// Changes yields the names whose rules differ from those of a previous table, with the new rule; that of a removed one is zero.
func (t Table) Changes(previous Table) iter.Seq2[Name, Rule] {
	return func(yield func(Name, Rule) bool) {
		for next, previous, more := t, previous, true; more && len(next)+len(previous) > 0; {
			switch {
			case len(next) == 0 || len(previous) > 0 && previous[0].Name < next[0].Name:
				more, previous = yield(previous[0].Name, Rule{}), previous[1:]
			case len(previous) == 0 || next[0].Name < previous[0].Name:
				more, next = yield(next[0].Name, next[0]), next[1:]
			default:
				more, next, previous = next[0] == previous[0] || yield(next[0].Name, next[0]), next[1:], previous[1:]
			}
		}
	}
}
