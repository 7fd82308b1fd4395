// Package rejection names the place at which a load balancer rejects its configuration. The load balancer's own message quotes words of the
// line, which may be a password. Every host can read the registry, so only the place may get there.
package rejection

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"

	"rollcall/internal/base/smallfile"
	"rollcall/lbsync/config"
	"rollcall/lbsync/internal/paths"
)

// placeForms match a path and a line in one message of HAProxy or of nginx. Warnings have places, too.
var placeForms = []*regexp.Regexp{
	regexp.MustCompile(`\[ALERT\].*?(?:\[|\bat )([^\[\]:]+):(\d+)\b`),
	regexp.MustCompile(`\[emerg\].* in ([^:]+):(\d+)"?$`),
}

// wordForm matches the word in those messages for common typos that have no place.
var wordForm = regexp.MustCompile(`\[ALERT\].* unable to find required \w+: '([^']+)'|\[emerg\].* unknown \\"(\w+)\\" variable`)

// includeHeader begins the files of lbsync that the operator's server block includes.
const includeHeader = "# lbsync writes this file"

// A Place is a line of a file. The zero value means that no line is known.
type Place struct{ Path, Line string }

// Find returns the place of the first fault in the error of a check or a reload, unless that is in lbsync's own file.
func (f Files) Find(err error, own string) Place {
	if err == nil {
		return Place{}
	}
	for message := range strings.Lines(strings.ReplaceAll(err.Error(), `\n`, "\n")) { // The error quotes the output.
		for _, form := range placeForms {
			found := form.FindStringSubmatch(strings.TrimSpace(message))
			if found == nil {
				continue
			}
			if !isOperators(found[1], own) {
				return Place{} // The later messages may only follow from this one.
			}
			return Place{found[1], found[2]}
		}
		if found := wordForm.FindStringSubmatch(message); found != nil && f.List != nil {
			use := `_backend\s+["']?` + regexp.QuoteMeta(found[1]) + `(?:["'\s]|$)`
			if found[2] != "" {
				use = `(?i)\$\{?` + found[2] + `\b`
			}
			return f.search(regexp.MustCompile(use), own)
		}
	}
	return Place{}
}

// search returns the first line of the operator's that matches outside of a comment.
func (f Files) search(use *regexp.Regexp, own string) Place {
	for _, path := range f.List() {
		if !isOperators(path, own) {
			continue
		}
		text, _ := smallfile.ReadBalancer(path) // Then the fault has no place.
		for i, line := range strings.Split(string(text), "\n") {
			code, _, _ := strings.Cut(line, "#")
			if use.MatchString(code) {
				return Place{path, strconv.Itoa(i + 1)}
			}
		}
	}
	return Place{}
}

// isOperators reports whether a path names an existing file, other than lbsync's file and its candidates. A quoted word names no file.
func isOperators(path, own string) bool {
	info, err := os.Stat(path)
	isCandidate := strings.Contains(filepath.Base(path), ".rollcall-")
	return err == nil && info.Mode().IsRegular() && !isCandidate && !paths.IsAmong(path, []string{own})
}

// Describe says that a kind of load balancer rejects the place, and what to do. It returns nothing for the zero value.
func (p Place) Describe(kind string) string {
	if p == (Place{}) {
		return ""
	}
	program := strings.Replace(kind, "haproxy", "HAProxy", 1)
	if text, _ := smallfile.ReadBalancer(p.Path); bytes.HasPrefix(text, []byte(includeHeader)) {
		return fmt.Sprintf("%s rejects a line of yours that conflicts with lbsync's %s, line %s: remove yours, or it can neither reload "+
			"nor restart", program, p.Path, p.Line)
	}
	return fmt.Sprintf("%s rejects %s, line %s: correct that line, or it can neither reload nor restart", program, p.Path, p.Line)
}

// Redact returns the text of an error without the output of commands and the lines of logs, which errors quote after a colon.
func Redact(err error) string {
	text := err.Error()
	at := quoteStart.FindStringIndex(text)
	switch {
	case at == nil:
		return text
	case config.Refused(err):
		return "the load balancer rejects its configuration; see lbsync's log"
	}
	return text[:at[0]] + "; see lbsync's log"
}

var quoteStart = regexp.MustCompile(`: \[?"`)
