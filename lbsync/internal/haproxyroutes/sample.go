package haproxyroutes

import (
	"regexp"
	"strconv"
	"strings"
)

// anything stands for each label of a wildcard in a host name, and for each rest of a path.
const anything = "\x00"

// A source is the part of a request that a sample expression reads.
type source int

const (
	unrelated source = iota // neither name nor path, like src
	unknown                 // perhaps one of them, in a way that is not understood
	fromHost
	fromHostList // split at commas
	fromBase
	fromURL
	fromPath
	fromSNI
	fromTLS
	fromVariable
)

// A sample is a sample expression: a fetch and its converters.
type sample struct {
	source     source
	variable   string
	converters []call
}

// A call is a fetch or a converter.
type call struct{ name, arguments string }

var (
	callForm = regexp.MustCompile(`([^,()]+)(?:\(([^)]*)\))?`)
	// matchSuffix ends a fetch that implies a match method, like path_beg.
	matchSuffix = regexp.MustCompile(`^(hdr|path|base|url)_(beg|end|sub|dom|dir|reg)$`)
	// mayReadName matches the other expressions that can depend on the name or the path.
	mayReadName = regexp.MustCompile(`(?i)host|path|base|ur[il]|var\b|txn\.|lua\.|capture|hdrs|authority|\$|^HTTP_URL`)
	sources     = map[string]source{
		"hdr(host)": fromHostList, "req.hdr(host)": fromHostList, "req.fhdr(host)": fromHost, "base()": fromBase, "url()": fromURL, "path()": fromPath,
		"ssl_fc_sni()": fromSNI, "ssl_fc()": fromTLS,
	}
)

// parseSample also returns the match method that the fetch implies.
func parseSample(text string) (s sample, method string) {
	for _, parts := range callForm.FindAllStringSubmatch(text, -1) {
		s.converters = append(s.converters, call{parts[1], parts[2]})
	}
	if s.converters == nil {
		return sample{source: unknown}, ""
	}
	fetch, method := s.converters[0], "str"
	if parts := matchSuffix.FindStringSubmatch(fetch.name); parts != nil {
		fetch.name, method = parts[1], parts[2]
	}
	s.source, s.converters = sources[fetch.name+"("+strings.ToLower(fetch.arguments)+")"], s.converters[1:]
	switch {
	case fetch.name == "var":
		s.source, s.variable = fromVariable, fetch.arguments
	case s.source == unrelated && text != "LOCALHOST" && !strings.HasSuffix(fetch.name, "hdr_cnt") && mayReadName.MatchString(text):
		s.source = unknown
	}
	return s, method
}

// values returns those that an ACL tries, or nil if they are not known. Other uses take the last.
func (s sample) values(r *request) (all []string) {
	fetched := s.fetch(r)
	if len(s.converters) == 0 {
		return fetched
	}
	for _, value := range fetched {
		for _, c := range s.converters {
			var ok bool
			if value, ok = c.convert(value); !ok {
				return nil
			}
		}
		all = append(all, value)
	}
	return all
}

func (s sample) fetch(r *request) []string {
	hasBoth := r.hosts != nil && r.path != ""
	switch {
	case s.source == fromHost, s.source == fromHostList && len(r.hosts) == 1 && !strings.Contains(r.hosts[0], ","):
		return r.hosts
	case s.source == fromHostList && r.hosts != nil:
		return strings.Split(strings.Join(r.hosts, ","), ",")
	case s.source == fromBase && hasBoth:
		return []string{r.hosts[0] + r.path}
	case s.source == fromURL && hasBoth && r.absolute:
		return []string{"http://" + r.hosts[len(r.hosts)-1] + r.path}
	case s.source == fromURL && hasBoth, s.source == fromPath && r.path != "":
		return []string{r.path}
	case s.source == fromSNI && r.tls:
		return []string{r.name}
	case s.source == fromVariable:
		return r.variables[s.variable]
	}
	return nil
}

// convert reports false if the result is not known.
func (c call) convert(value string) (string, bool) {
	switch c.name {
	case "lower":
		return strings.ToLower(value), true
	case "rtrim":
		return strings.TrimRight(value, c.arguments), true
	case "host_only":
		host, _, _ := strings.Cut(value, ":")
		return host, true
	case "field", "word":
		number, delimiters, _ := strings.Cut(c.arguments, ",")
		n, _ := strconv.Atoi(number) // 0 selects nothing.
		fields := strings.FieldsFunc(value, func(r rune) bool { return strings.ContainsRune(delimiters, r) })
		if c.name == "field" && strings.IndexAny(value, delimiters) == 0 {
			n--
		}
		return word(fields, n-1), word(fields, n-1) != "" && !strings.Contains(delimiters, ",")
	case "regsub":
		pattern, replacement, _ := strings.Cut(c.arguments, ",")
		if form, err := regexp.Compile(pattern); err == nil && replacement == "" && len(form.FindAllString(value, 2)) < 2 {
			return form.ReplaceAllString(value, ""), !strings.Contains(value, anything) && !strings.ContainsAny(pattern, `"'`)
		}
	}
	return "", false
}
