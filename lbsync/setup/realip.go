package setup

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"rollcall/internal/model/realip"
)

// joinedFrontend matches the frontend of a join up to its "mode http", which precedes all rules.
var joinedFrontend = regexp.MustCompile(`(?m)^frontend rollcall\.http\n(?:(?:[ \t#].*)?\n)*?[ \t]+mode http\n`)

var (
	// ownProxyLine and ownHeaderLine match the words by which an operator's line takes the visitor's address from a proxy.
	ownProxyLine  = regexp.MustCompile(`(?m)^[^#\n]*\b(accept-proxy|expect-proxy)\b`)
	ownHeaderLine = regexp.MustCompile(`(?m)^[^#\n]*\b(set-src) `)
	// nextSection matches the head of one, and so the end of another.
	nextSection = regexp.MustCompile(`\n(frontend|backend|listen) `)
)

// withRealIP returns the text of frontend.cfg with the lines for [Fresh.RealIP] in place of its present ones.
func (s *freshSite) withRealIP(text string) (string, error) {
	if s.RealIP == "" {
		return text, nil
	}
	source, err := realip.Parse(s.RealIP)
	if err != nil {
		return "", fmt.Errorf("--real-ip: %w", err)
	}
	wanted := source.HAProxyLines()
	rest, present := cutRealIP(text)
	if word := findOwnRealIP(rest, source); word != "" {
		return "", fmt.Errorf("--real-ip: %s has your own %s, which believes others than the flag does; remove it, or omit the flag",
			s.frontend.path, word)
	}
	if slices.Equal(present, wanted) {
		return text, nil
	}
	place := joinedFrontend.FindStringIndex(rest)
	if place == nil {
		return "", fmt.Errorf(`--real-ip: %s has no "frontend rollcall.http" with "mode http"; edit it as in %s, and omit the flag`,
			s.frontend.path, realip.Manual)
	}
	var b strings.Builder
	b.WriteString(rest[:place[0]])
	if source.IsProxyProtocol() && !strings.Contains(rest, "\nring "+realip.Ring+"\n") {
		b.WriteString(realip.RingSection)
	}
	b.WriteString(rest[place[0]:place[1]])
	for _, line := range wanted {
		b.WriteString("    " + line + "\n")
	}
	return b.String() + rest[place[1]:], nil
}

// cutRealIP removes the lines for the visitor's address. They have no markers around them, because lbsync adds those for HTTPS amid them.
func cutRealIP(text string) (rest string, lines []string) {
	var b strings.Builder
	for row := range strings.Lines(strings.Replace(text, realip.RingSection, "", 1)) {
		line := strings.TrimSpace(row)
		if realip.IsHAProxyLine(line) {
			lines = append(lines, line)
		} else {
			b.WriteString(row)
		}
	}
	return b.String(), lines
}

// findOwnRealIP returns the word of an operator's line in the frontend that contradicts a source; empty for none. One of the other kind
// does not: a CDN may stand in front of a cloud's load balancer.
func findOwnRealIP(text string, source realip.Source) string {
	_, frontend, _ := strings.Cut(text, "\nfrontend rollcall.http\n")
	frontend = nextSection.Split(frontend, 2)[0]
	if found := ownProxyLine.FindStringSubmatch(frontend); found != nil && source.Header == "" {
		return found[1]
	}
	if found := ownHeaderLine.FindStringSubmatch(frontend); found != nil && !source.IsProxyProtocol() {
		return found[1]
	}
	return ""
}

const (
	proxyParameter = " proxy_protocol"
	realIPComment  = "# These proxies pass on the visitor's address."
)

var (
	defaultListenRow = regexp.MustCompile(`(?m)^([ \t]*listen [^;#]*\bdefault_server\b[^;#]*);.*\n`)
	// realIPRows matches the result of [nginxRealIPLines], and ownRealIPRow a line of the operator's.
	realIPRows = regexp.MustCompile(`(?m)^ *` + realIPComment + `\n(?: *set_real_ip_from .*\n)* *real_ip_header .*\n` +
		`(?: *proxy_set_header \S+ "";\n *grpc_set_header \S+ "";\n)?`)
	ownRealIPRow = regexp.MustCompile(`(?m)^[^#\n]*\b(set_real_ip_from|real_ip_header)\s`)
)

// withRealIP returns the text of frontend.conf with the lines for [Fresh.RealIP] in place of its present ones. Other server blocks follow
// the include of the locations, and stay as they are.
func (s *freshNginx) withRealIP(text string) (string, error) {
	if s.RealIP == "" {
		return text, nil
	}
	source, err := realip.Parse(s.RealIP)
	if err != nil {
		return "", fmt.Errorf("--real-ip: %w", err)
	}
	end := strings.Index(text, s.locations.path)
	head := realIPRows.ReplaceAllString(text[:end], "")
	if own := ownRealIPRow.FindStringSubmatch(head); own != nil {
		return "", fmt.Errorf("--real-ip: %s has your own %s; remove it, or omit the flag", s.frontend.path, own[1])
	}
	head = defaultListenRow.ReplaceAllStringFunc(head, func(row string) string {
		listen, comment, _ := strings.Cut(row, ";")
		listen = strings.Replace(listen, proxyParameter, "", 1)
		if source.IsProxyProtocol() {
			listen += proxyParameter
		}
		return listen + ";" + comment
	})
	listens := defaultListenRow.FindAllStringIndex(head, -1)
	if listens == nil {
		return "", fmt.Errorf(`--real-ip: %s has no "listen" with "default_server"; edit it as in %s, and omit the flag`,
			s.frontend.path, realip.Manual)
	}
	at := listens[len(listens)-1][1]
	return head[:at] + nginxRealIPLines(source) + head[at:] + text[end:], nil
}

func nginxRealIPLines(source realip.Source) string {
	if !source.IsSet() {
		return ""
	}
	var b strings.Builder
	fmt.Fprintf(&b, "    %s\n", realIPComment)
	for _, network := range source.Networks {
		fmt.Fprintf(&b, "    set_real_ip_from %s;\n", network)
	}
	fmt.Fprintf(&b, "    real_ip_header %s;\n", cmp.Or(source.Header, "proxy_protocol"))
	if source.Header != "" && !strings.EqualFold(source.Header, "X-Forwarded-For") { // Anybody may have sent it.
		fmt.Fprintf(&b, "    proxy_set_header %[1]s \"\";\n    grpc_set_header %[1]s \"\";\n", source.Header)
	}
	return b.String()
}
