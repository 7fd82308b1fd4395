// Package ownrules summarizes the operator's own rules in HAProxy or nginx, so that the status can compare load balancers.
//
// Every reader of the registry sees a summary, and load balancers share no secret. So a digest takes only the words that are known to be no
// password: names, paths, addresses, user names, and what a response shows anyway. Two rules that differ only in another value look equal.
// A digest is also so short that many guesses of its input match it.
package ownrules

import (
	"crypto/sha256"
	"encoding/hex"
	"os"
	"regexp"
	"slices"
	"strings"
	"time"

	"rollcall/internal/base/smallfile"
	"rollcall/internal/model/reports"
)

const (
	// localMark is the comment that leaves a line, or what it begins, out of the summary.
	localMark   = "# this machine only"
	digestBytes = 2
	maxFiles    = 4
	// rereadInterval applies while the process of the load balancer is not known.
	rereadInterval = 5 * time.Second
)

// proxyHeader matches the request headers that every proxy sets or drops, in the way of its release.
var proxyHeader = regexp.MustCompile(`(?i)forwarded|^(x-real-ip|host|upgrade|connection)$`)

// A Cache keeps the summary of one process, because an edit does not apply until the next reload. The zero value is ready for use.
type Cache struct {
	process string
	readAt  time.Time
	rules   *reports.Rules
}

// Of returns the summary for a process, which is empty if it is not known.
func (c *Cache) Of(process string, read func() *reports.Rules) *reports.Rules {
	if process != c.process || process == "" && time.Since(c.readAt) >= rereadInterval {
		c.process = process
		c.readAt = time.Now()
		c.rules = read()
	}
	return c.rules
}

// A rule has the words that may enter a digest, and the files that they come from.
type rule struct {
	words, files []string
}

func (r *rule) add(words ...string) { r.words = append(r.words, words...) }

// addFile adds the rows of a file that the rule names, in any order. Keep returns the part of a row that is no secret.
func (r *rule) addFile(path string, keep func(row string) string) {
	text, _ := smallfile.ReadBalancer(path) // The load balancer says what is wrong with it.
	var rows []string
	for row := range strings.Lines(string(text)) {
		row = strings.Join(strings.Fields(row), " ")
		if row != "" && row[0] != '#' {
			rows = append(rows, keep(row))
		}
	}
	slices.Sort(rows)
	r.add(slices.Compact(rows)...)
	r.files = append(r.files, path)
}

// withoutValue cuts a pattern where the value of a query parameter may begin.
func withoutValue(pattern string) string {
	name, _, _ := strings.Cut(pattern, "=")
	return name
}

// beforeCookie returns the words of a response up to a cookie, whose value may be a credential.
func beforeCookie(words []string) []string {
	i := slices.IndexFunc(words, func(word string) bool { return strings.Contains(strings.ToLower(word), "cookie") })
	if i < 0 {
		return words
	}
	return append(slices.Clone(words[:i]), "cookie")
}

// lowered returns words in lower case, because the case of a header's name does not matter.
func lowered(words []string) []string {
	return strings.Fields(strings.ToLower(strings.Join(words, " ")))
}

// A collection has the rules of one load balancer, in their order.
type collection map[reports.RuleKind][]rule

func (c collection) add(kind reports.RuleKind, r rule) { c[kind] = append(c[kind], r) }

func (c collection) summary() *reports.Rules {
	summary := &reports.Rules{Kinds: map[reports.RuleKind]reports.RuleSet{}}
	machine, _ := os.Hostname() // Without it, a rule with the machine's name differs.
	for kind, rules := range c {
		var texts, files []string
		for _, r := range rules {
			words := slices.DeleteFunc(slices.Clone(r.words), func(word string) bool { return word == machine })
			texts = append(texts, strings.Join(words, " "))
			files = append(files, r.files...)
		}
		if kind != reports.DenialRules { // An exception counts only before its denial.
			slices.Sort(texts)
		}
		files = unique(files)
		summary.Kinds[kind] = reports.RuleSet{Digest: digest(strings.Join(unique(texts), "\n")), Files: files[:min(len(files), maxFiles)]}
	}
	return summary
}

// unique leaves the first of equal texts, such as those of the listeners for IPv4 and IPv6.
func unique(all []string) []string {
	seen := map[string]bool{}
	return slices.DeleteFunc(all, func(one string) bool {
		isRepeated := seen[one]
		seen[one] = true
		return isRepeated
	})
}

func digest(text string) string {
	sum := sha256.Sum256([]byte(text))
	return hex.EncodeToString(sum[:digestBytes])
}

// portOf returns the port of a listener's address, or "" for a Unix socket.
func portOf(address string) string {
	port := address[strings.LastIndexByte(address, ':')+1:]
	if strings.Trim(port, "0123456789-") != "" {
		return ""
	}
	return port
}
