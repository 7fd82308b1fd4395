package haproxy

import (
	"cmp"
	"slices"
	"strings"

	"rollcall/internal/model/setting"
	"rollcall/lbsync/config"
	"rollcall/lbsync/internal/haproxyconf"
)

// backendLines returns what a service's backend says besides its servers. Defaults are the operator's, from default-server lines, and
// defaultCheck is the health check of their defaults.
func backendLines(name string, b config.Balancing, defaults []string, defaultCheck string) []string {
	if b.Verbatim {
		return verbatimLines(b)
	}
	lines := append([]string{"mode " + cmp.Or(b.Mode, config.ModeHTTP)}, balanceLines(b)...)
	lines = append(lines, redispatch, "option allbackups")
	if b.Mode == config.ModeTCP && (defaultCheck == "" || defaultCheck == httpCheck) {
		lines = append(lines, "option tcp-check")
	}
	lines = append(lines, httpCheckLines(b, defaults)...)
	if b.TLS != nil && b.TLS.Verifies() { // A server that is added by command can only have authorities that HAProxy has loaded.
		lines = append(lines, "default-server ca-file "+authorities(b.TLS))
	}
	return slices.Concat(lines, protocolLines(b, defaults), cookieLines(name, b), b.ExtraLines(extraKey))
}

// linesOf returns [Pool].Lines for a service.
func (f *renderer) linesOf(name string) []string {
	s := f.options.Services[name]
	if s.IdleTimeout > 0 {
		s, _ = withoutJoinTunnel(s)
	}
	lines := backendLines(name, s.Balancing, f.defaults, f.defaultCheck)
	lines = f.withRetries(lines, name, s.Balancing)
	lines = f.withTimeouts(lines, name, s.Balancing)
	return withoutSavedStates(lines, f.defaultStates[s.From])
}

// insertLines adds to the result of [backendLines]. Settings precede the operator's, which therefore win. Rules precede all HTTP rules.
func insertLines(lines, settings, rules []string) []string {
	at := slices.IndexFunc(lines, func(line string) bool { return strings.HasPrefix(line, redispatch) })
	lines = slices.Insert(lines, at+1, settings...)
	at = slices.IndexFunc(lines, httpRule.MatchString)
	if at < 0 {
		at = len(lines)
	}
	return slices.Insert(lines, at, rules...)
}

func balanceLines(b config.Balancing) []string {
	lines := []string{"balance " + cmp.Or(b.Balance, config.RoundRobin)}
	if b.Balance == config.Source {
		lines = append(lines, "hash-type consistent") // Without it, HAProxy takes no servers by command.
	}
	return lines
}

func httpCheckLines(b config.Balancing, defaults []string) []string {
	c := b.HTTPCheck
	if c == nil {
		return nil
	}
	host := c.Host
	if b.Protocol == setting.H2C {
		host = cmp.Or(host, "localhost") // HTTP/2 servers refuse a request without one.
	}
	send := "http-check send meth GET uri " + c.Path
	if host != "" {
		send += " ver HTTP/1.1 hdr Host " + host
	}
	lines := []string{"option " + httpCheck}
	if c.Host != "" && b.TLS.TakesAnyName() && !slices.Contains(withExtra(defaults, b), "check-sni") {
		lines = append(lines, "http-check connect ssl") // Else HAProxy 3.3 wants the check's host in the certificate.
	}
	return append(lines, send, "http-check expect status "+c.Statuses())
}

// protocolLines belong to the structure, so that one reload changes all servers.
func protocolLines(b config.Balancing, defaults []string) []string {
	switch {
	case b.Protocol == setting.H2C:
		return []string{"default-server proto h2"}
	case b.Protocol == setting.HTTP1 && b.Mode != config.ModeTCP && slices.Contains(defaults, "proto"):
		return []string{"default-server proto h1"}
	}
	return nil
}

// cookieLines have HAProxy make the cookie's value of the server's address and the key, so that all balancers agree.
func cookieLines(name string, b config.Balancing) []string {
	if b.Cookie == "" {
		return nil
	}
	return []string{"cookie " + b.Cookie + " insert indirect nocache dynamic", "dynamic-cookie-key " + name}
}

// verbatimLines returns the lines of a backend to which lbsync adds no settings.
func verbatimLines(b config.Balancing) []string {
	if b.Mode == "" {
		return b.ExtraLines(extraKey)
	}
	return append([]string{"mode " + b.Mode}, b.ExtraLines(extraKey)...)
}

const (
	// redispatch lets a retry choose another server.
	redispatch = "option redispatch"
	// httpCheck is the option that has servers checked by HTTP requests.
	httpCheck = "httpchk"
	// systemCA has the authorities that the system trusts. "@system-ca" does not go with the option ca-base in HAProxy 2.6.
	systemCA = "/etc/ssl/certs"
)

// readDefaults returns the lines of all defaults sections.
func readDefaults(files []string) (lines []haproxyconf.Line) {
	for _, s := range haproxyconf.Read(files).Sections {
		if s.Kind() == "defaults" {
			lines = append(lines, s.Lines...)
		}
	}
	return lines
}

// lastCheck returns the last option that has servers checked, or "".
func lastCheck(lines []haproxyconf.Line) (check string) {
	for _, l := range lines {
		if len(l.Words) > 1 && l.Words[0] == "option" && (strings.HasSuffix(l.Words[1], "chk") || strings.HasSuffix(l.Words[1], "-check")) {
			check = l.Words[1]
		}
	}
	return check
}

// extraKey is HAProxy's key in [config.Balancing].Extra.
const extraKey = "haproxy"

// checkBalancing reports what HAProxy cannot do for the target's services.
func (t *Settings) checkBalancing(v *config.Validator) {
	for _, name := range t.Services {
		b, path := v.Service(name).Balancing, "$.services."+name
		if b.Mode == config.ModeTCP && t.Bind != "" && t.Template == "" {
			v.Fault(path+".mode", "mode: %s needs your own frontend: keep your haproxy.cfg and omit bind", config.ModeTCP)
		}
		if b.From != "" && t.Bind != "" && t.Template == "" {
			v.Fault(path+".from", "from needs your own defaults section: keep your haproxy.cfg and omit bind")
		}
		for _, line := range b.ExtraLines(extraKey) {
			words := haproxyconf.Words(line)
			if len(words) > 0 && haproxyconf.BeginsSection(words[0]) {
				v.Fault(path+".extra."+extraKey, "extra: %q would start a new section", words[0])
			}
		}
	}
}
