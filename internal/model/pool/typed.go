package pool

import (
	"encoding/json"
	"net/netip"
	"regexp"
	"strings"
	"unicode"
)

// Canonical returns a value in a form that every version of lbsync accepts: 10.0.1.1:8080 for "http://10.0.1.1:8080/\n". A value that has
// such a form already is returned unchanged, and so is one that names no server. JSON keeps its unknown fields.
func Canonical(value string) string {
	if _, err := parseCanonical(value, 1); err == nil {
		return value
	}
	if _, err := ParseValue(value, 1); err != nil {
		return value
	}
	canonical, _ := normalize(value) // ParseValue has done the same.
	return canonical
}

// normalize removes what people and scripts put around and into a value. The result is as untrusted as the value: only
// [parseCanonical] makes a server of it.
func normalize(value string) (string, error) {
	value = unwrap(value)
	if strings.HasPrefix(value, "{") {
		return normalizeJSON(value)
	}
	return normalizeAddress(value, false)
}

// unwrap removes white space, a byte-order mark and one pair of quotes around a text.
func unwrap(s string) string {
	s = trim(s)
	var unquoted string
	switch {
	case len(s) < 2 || s[0] != s[len(s)-1]:
		return s
	case s[0] == '"' && json.Unmarshal([]byte(s), &unquoted) == nil:
		return trim(unquoted)
	case s[0] != '"' && s[0] != '\'':
		return s
	case s[1] == '{' || strings.Count(s, s[:1]) == 2: // In "HOST":"PORT", each part has its own pair.
		return trim(s[1 : len(s)-1])
	}
	return s
}

func trim(s string) string {
	return strings.TrimFunc(s, func(r rune) bool { return unicode.IsSpace(r) || r == '\ufeff' })
}

// literal matches a JSON number or boolean of the kind that known fields have.
var literal = regexp.MustCompile(`^(0|[1-9][0-9]*|true|false)$`)

// normalizeJSON normalizes the address, and takes numbers and booleans out of quotes.
func normalizeJSON(value string) (string, error) {
	fields, err := splitObject(value)
	if err != nil {
		return "", reject(ReasonJSON)
	}
	if addr, ok := fields.text("addr"); ok {
		if addr, err = normalizeAddress(unwrap(addr), fields["port"] != nil); err != nil {
			return "", err
		}
		fields["addr"], _ = json.Marshal(addr) // Every text has a JSON form.
	}
	for _, name := range []string{"port", "weight", "maxconn", "slowstart", "backup"} {
		if text, ok := fields.text(name); ok && literal.MatchString(trim(text)) {
			fields[name] = json.RawMessage(trim(text))
		}
	}
	var out strings.Builder
	enc := json.NewEncoder(&out)
	enc.SetEscapeHTML(false)
	if err := enc.Encode(fields); err != nil {
		return "", reject(ReasonJSON)
	}
	return trim(out.String()), nil
}

// normalizeAddress returns HOST or HOST:PORT. hasPortField is true if the value has a port apart from the address.
func normalizeAddress(s string, hasPortField bool) (string, error) {
	if hasSeveralAddresses(s) {
		return "", reject(ReasonSeveral)
	}
	scheme, rest, isURL := strings.Cut(s, "://")
	if isURL {
		s = strings.TrimSuffix(rest, "/")
	}
	host, port, hasPort := cutPort(s)
	// A URL without a port may mean 80 or the port of the service. A load balancer can follow neither https nor a path for one host.
	isPlain := strings.EqualFold(scheme, "http") || strings.EqualFold(scheme, "tcp")
	if isURL && (!isPlain || !hasPort && !hasPortField || strings.ContainsAny(s, "/?#@")) {
		return "", reject(ReasonURL)
	}
	if inner, ok := strings.CutPrefix(host, "["); ok && strings.HasSuffix(inner, "]") {
		if inner = trim(inner[:len(inner)-1]); isIP(inner) {
			host = inner
		}
	}
	switch {
	case host == "" || host[0] == '{':
		return "", reject(ReasonSyntax)
	case !hasPort:
		return host, nil
	case strings.Contains(host, ":") && isIP(host):
		return "[" + host + "]:" + port, nil
	}
	return host + ":" + port, nil
}

// cutPort cuts at the last colon, unless that is a part of an IPv6 address.
func cutPort(s string) (host, port string, found bool) {
	host, port, found = strings.CutLast(s, ":")
	if !found || isIP(s) || strings.HasSuffix(s, "]") {
		return s, "", false
	}
	return unwrap(host), unwrap(port), true
}

// hasSeveralAddresses reports whether a text is a list of IP addresses, as "hostname -I" prints it.
func hasSeveralAddresses(s string) bool {
	count := 0
	for word := range strings.FieldsFuncSeq(s, func(r rune) bool { return unicode.IsSpace(r) || strings.ContainsRune(",/[]", r) }) {
		if host, _, _ := cutPort(word); isIP(host) {
			count++
		}
	}
	return count > 1
}

func isIP(s string) bool {
	_, err := netip.ParseAddr(s)
	return err == nil
}
