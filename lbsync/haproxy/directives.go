package haproxy

import (
	"cmp"
	"slices"
	"strings"

	"rollcall/internal/model/setting"
	"rollcall/lbsync/config"
	"rollcall/lbsync/internal/haproxyconf"
)

// A directive is what HAProxy's lines say about one setting.
type directive struct {
	// value is as in [setting.State], except that a cookie always has its name.
	value string
	// keyword names the line without quoting it.
	keyword string
}

// isUnknown reports whether there is a line whose value only HAProxy knows.
func (d directive) isUnknown() bool { return d.keyword != "" && d.value == "" }

// directives lack the settings that the lines do not mention.
type directives map[setting.Name]directive

// These are no settings, but settings depend on them.
const (
	clientTimeout setting.Name = "timeout client"
	retryCount    setting.Name = "retries"
	proxyMode     setting.Name = "mode"
	serverTLS     setting.Name = "ssl"
	serverCheck   setting.Name = "check"
	serverAgent   setting.Name = "agent-check"
)

const unlimited = "unlimited"

var timeoutNames = map[string]setting.Name{"server": setting.ResponseTimeout, "tunnel": setting.IdleTimeout, "client": clientTimeout}

// extraDirectives reads a service's extra lines.
func extraDirectives(b config.Balancing) directives {
	extra := haproxyconf.File{Text: b.Extra[extraKey]}
	return readDirectives(slices.Collect(extra.Lines()))
}

// readDirectives reads lines of one section. A setting that depends on an ".if" has no value, because only HAProxy knows the result.
func readDirectives(lines []haproxyconf.Line) directives {
	found := lastDirectives(lines)
	certain := lastDirectives(slices.DeleteFunc(slices.Clone(lines), func(l haproxyconf.Line) bool { return l.Conditional }))
	for _, name := range setting.Names {
		if found[name] != certain[name] {
			found[name] = directive{keyword: found[name].keyword}
		}
	}
	return found
}

// lastDirectives lets later lines win, as HAProxy does.
func lastDirectives(lines []haproxyconf.Line) directives {
	found := directives{}
	for _, l := range lines {
		if len(l.Words) > 1 {
			found.read(l.Words[0], l.Words[1:])
		}
	}
	switch option := lastCheck(lines); {
	case option == httpCheck:
		found[setting.HTTPCheck] = directive{readHTTPCheck(lines), "option " + option}
	case option != "":
		found[setting.HTTPCheck] = directive{option, "option " + option}
	}
	return found
}

func (found directives) read(keyword string, arguments []string) {
	first := arguments[0]
	switch keyword {
	case "timeout":
		if name := timeoutNames[first]; name != "" {
			found[name] = directive{timeoutValue(haproxyconf.After(arguments, first)), keyword + " " + first}
		}
	case "balance":
		found[setting.Balance] = directive{first, keyword}
	case "cookie":
		found[setting.Sticky] = directive{setting.Cookie + " " + first, keyword}
	case "stick":
		found[setting.Sticky] = directive{"stick table", keyword}
	case "retry-on":
		found[setting.RetryOn] = directive{retryValue(arguments), keyword}
	case "retries", "mode":
		found[setting.Name(keyword)] = directive{first, keyword}
	case "default-server":
		found.readServer(keyword, arguments)
	}
}

func (found directives) readServer(keyword string, options []string) {
	if slices.Contains(options, "ssl") {
		found[serverTLS] = directive{setting.True, keyword + " ssl"}
	}
	if slices.Contains(options, "check") {
		found[serverCheck] = directive{setting.True, keyword + " check"}
	}
	for _, option := range options {
		if option == "agent-check" || option == "no-agent-check" {
			found[serverAgent] = directive{option, keyword + " " + option}
		}
	}
	if strings.Contains(haproxyconf.After(options, "alpn"), "h2") {
		found[setting.Protocol] = directive{"h2 with TLS", keyword + " alpn"}
	}
	if proto := haproxyconf.After(options, "proto"); proto != "" {
		value := map[string]string{"h1": setting.HTTP1, "h2": setting.H2C}[proto]
		found[setting.Protocol] = directive{cmp.Or(value, proto), keyword + " proto"}
	}
}

func timeoutValue(text string) string {
	timeout := parseTime(text)
	switch {
	case timeout > 0:
		return setting.FormatTimeout(timeout)
	case strings.HasPrefix(text, "0"):
		return unlimited
	}
	return "" // It has a variable that only HAProxy knows.
}

func retryValue(causes []string) string {
	sorted := strings.Join(slices.Sorted(slices.Values(causes)), " ")
	switch sorted {
	case "conn-failure":
		return setting.Connect
	case "503 conn-failure":
		return setting.Unavailable
	}
	return sorted
}

// readHTTPCheck describes the check of lines with "option httpchk", apart from its method.
func readHTTPCheck(lines []haproxyconf.Line) string {
	check := setting.Check{Path: "/"}
	for _, l := range lines {
		switch text := l.Joined(); {
		case strings.Contains(l.Text, "$") && (l.Words[0] == "http-check" || l.Argument() == httpCheck): // The variable may be a secret.
			return setting.CustomCheck
		case strings.HasPrefix(text, "option "+httpCheck+" "): // A path, or a method and a path.
			check.Path = l.Words[min(3, len(l.Words)-1)]
		case strings.HasPrefix(text, "http-check send "):
			check.Path = cmp.Or(haproxyconf.After(l.Words, "uri"), check.Path)
			check.Host = cmp.Or(haproxyconf.After(l.Words, "Host"), haproxyconf.After(l.Words, "host"))
		case strings.HasPrefix(text, "http-check expect status "):
			check.Status = l.Words[3]
		case strings.HasPrefix(text, "http-check expect "):
			return setting.CustomCheck
		}
	}
	value, err := setting.HTTPCheck.Parse(check.String())
	if err != nil {
		return setting.CustomCheck
	}
	return value
}
