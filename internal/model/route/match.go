package route

import (
	"iter"
	"strings"
)

// Match returns the rule for a request, see [Candidates].
func (t Table) Match(host, path string) (Rule, bool) {
	for name := range Candidates(host, path) {
		if rule, found := t.Find(name); found {
			return rule, true
		}
	}
	return Rule{}, false
}

// Candidates returns the names that match a request, the best first: those of the host before those of its wildcard, and longer paths before
// shorter ones. A wildcard stands for one label. Host is the header's value, and path is as the client has sent it, without the query.
func Candidates(host, path string) iter.Seq[Name] {
	host, _, _ = strings.Cut(strings.ToLower(host), ":")
	hosts := []string{strings.TrimSuffix(host, ".")}
	if label, parent, found := strings.Cut(hosts[0], "."); found && label != "" {
		hosts = append(hosts, wildcard+parent)
	}
	return func(yield func(Name) bool) {
		for _, host := range hosts {
			for end := len(path); end >= 0; end = strings.LastIndexByte(path[:end], '/') {
				if !yield(Name(host + path[:end])) {
					return
				}
			}
		}
	}
}
