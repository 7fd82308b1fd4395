package haproxyroutes

import (
	"path/filepath"
	"regexp"
	"strings"

	"rollcall/internal/base/smallfile"
)

// A test is one acl line, or what stands between braces.
type test struct {
	text       string
	sample     sample
	method     string
	ignoreCase bool
	// patterns are in lower case with ignoreCase. forms has them for the method reg.
	patterns []string
	forms    []*regexp.Regexp
}

// parseTest reads a sample expression, flags and patterns.
func parseTest(words []string) *test {
	t := &test{text: strings.Join(words, " ")}
	t.sample, t.method = parseSample(word(words, 0))
	if t.sample.source != unrelated && len(words) > 0 && !t.readPatterns(words[1:]) {
		t.sample.source = unknown
	}
	return t
}

// readPatterns reports whether it has understood all.
func (t *test) readPatterns(words []string) bool {
	for ; strings.HasPrefix(word(words, 0), "-"); words = words[1:] {
		switch words[0] {
		case "-i":
			t.ignoreCase = true
		case "-m":
			t.method, words = word(words, 1), words[min(1, len(words)-1):]
		case "-f":
			if words = words[min(1, len(words)-1):]; !t.readFile(words[0]) {
				return false
			}
		case "-n", "--":
		default:
			return false
		}
	}
	for _, w := range words {
		if strings.HasPrefix(w, `"`) && variableUse.MatchString(w) || !t.add(strings.Trim(w, `"'`)) {
			return false
		}
	}
	return true
}

var variableUse = regexp.MustCompile(`\$[{\w]`)

func (t *test) readFile(path string) bool {
	text, err := smallfile.ReadBalancer(path)
	for row := range strings.Lines(string(text)) {
		if row = strings.TrimSpace(row); row != "" && row[0] != '#' && !t.add(row) {
			return false
		}
	}
	return err == nil && filepath.IsAbs(path) && len(t.patterns) > 0 // An empty file is filled through the Runtime API.
}

func (t *test) add(pattern string) bool {
	if t.method == "reg" {
		form, err := regexp.Compile(map[bool]string{true: "(?i)"}[t.ignoreCase] + pattern)
		if err != nil {
			return false
		}
		t.forms = append(t.forms, form)
	}
	if t.ignoreCase {
		pattern = strings.ToLower(pattern)
	}
	t.patterns = append(t.patterns, pattern)
	return true
}

func (t *test) holds(r *request) truth {
	switch {
	case t.text == "TRUE", t.text == "HTTP", t.text == "always_true":
		return yes
	case t.text == "FALSE", t.text == "always_false":
		return no
	case t.text == "ssl_fc":
		return truthOf(r.tls)
	case t.sample.source == unrelated && r.passes != nil:
		return truthOf(r.passes[t.text])
	}
	values := t.sample.values(r)
	if values == nil {
		return maybe
	}
	result := truthOf(t.method == "found")
	for _, value := range values {
		if t.ignoreCase {
			value = strings.ToLower(value)
		}
		for i := range t.patterns {
			result = max(result, t.matches(value, i))
		}
	}
	return result
}

// matches compares a value with one of the patterns.
func (t *test) matches(value string, i int) truth {
	pattern := t.patterns[i]
	head, tail, isOpen := strings.Cut(value, anything)
	isMatch, mayMatch := false, isOpen
	switch t.method {
	case "str":
		isMatch, mayMatch = value == pattern, isOpen && strings.HasPrefix(pattern, head) && strings.HasSuffix(pattern, tail)
	case "beg":
		isMatch, mayMatch = strings.HasPrefix(value, pattern), isOpen && strings.HasPrefix(pattern, head)
	case "end":
		isMatch = strings.HasSuffix(value, pattern)
	case "sub":
		isMatch = strings.Contains(value, pattern)
	case "dir":
		isMatch = containsPart(value, pattern, "/?")
	case "dom":
		isMatch = containsPart(value, pattern, "/?.:")
	case "reg": // A match in a known part holds for all, unless it needs that part to end there.
		form, hasStart, hasEnd := t.forms[i], strings.Contains(pattern, "^"), strings.Contains(pattern, "$") || strings.Contains(pattern, `\b`)
		isMatch = (!isOpen || !hasEnd) && form.MatchString(head) || isOpen && !hasStart && tail != "" && form.MatchString(tail)
	default:
		mayMatch = true
	}
	if !isMatch && mayMatch {
		return maybe
	}
	return truthOf(isMatch)
}

// containsPart reports whether a value has a pattern between delimiters or its ends.
func containsPart(value, pattern, delimiters string) bool {
	pattern = strings.Trim(pattern, delimiters)
	isBoundary := func(i int) bool { return i < 0 || i == len(value) || strings.IndexByte(delimiters, value[i]) >= 0 }
	for i := range len(value) {
		if strings.HasPrefix(value[i:], pattern) && isBoundary(i-1) && isBoundary(i+len(pattern)) {
			return true
		}
	}
	return false
}
