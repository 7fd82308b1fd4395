package setup_test

import (
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

var (
	haproxyFault = regexp.MustCompile(`\[ALERT\][^\n]*\[[^\]\n]*:(\d+)\][^\n]*`)
	lostName     = regexp.MustCompile(`could not resolve address '([^']+)'`)
	lostThing    = regexp.MustCompile(`unable to find (?:sync peers|table|userlist|track\S*) '([^']+)'`)
	lostBackend  = regexp.MustCompile(`unable to find required (?:default_backend|use_backend): '([^']+)'`)
)

// prepareHAProxy takes out of a file what HAProxy refuses on this machine, such as certificates, until it accepts the rest. A frontend at
// the end names the backends that no other names.
func prepareHAProxy(t *testing.T, path, text string) (valid bool) {
	t.Helper()
	text = strings.NewReplacer("\r", "", "\ufeff", "").Replace(text)
	text = strings.TrimRight(text, "\n") + "\nfrontend everything\n    mode tcp\n    bind 127.0.0.1:1\n"
	text = regexp.MustCompile(`(?m)^(\s*(?:listen|frontend)\s+\S+)[ \t]+([\w.*]*:\d+)`).ReplaceAllString(text, "$1\n    bind $2") // As before HAProxy 1.7.
	named := false
	var out []byte
	for range 300 {
		write(t, path, text)
		var err error
		if out, err = exec.CommandContext(t.Context(), "haproxy", "-c", "-V", "-f", path).CombinedOutput(); err == nil {
			if named {
				return true
			}
			named = true
			for _, one := range parts(text) {
				if one.kind == "backend" && !regexp.MustCompile(`(?m)^\s*(?:use|default)_backend\s+"?`+regexp.QuoteMeta(one.name)+`"?\s`).MatchString(text) {
					text = strings.Replace(text, "    bind 127.0.0.1:1\n", "    bind 127.0.0.1:1\n    use_backend "+one.name+" if FALSE\n", 1)
				}
			}
			continue
		}
		before := text
		if name := lostName.FindSubmatch(out); name != nil {
			text = regexp.MustCompile(`([\s@"])`+regexp.QuoteMeta(string(name[1]))+`([:"\s])`).ReplaceAllString(text, "${1}"+addressFor(string(name[1]))+"${2}")
		} else if name := lostBackend.FindSubmatch(out); name != nil {
			text += "\nbackend " + string(name[1]) + "\n"
		} else if faults := haproxyFault.FindAllSubmatch(out, -1); faults != nil {
			rows := strings.SplitAfter(text, "\n")
			for _, fault := range faults {
				row := &rows[number(string(fault[1]))-1]
				if words := strings.Fields(*row); len(words) > 2 && words[0] == "bind" {
					*row = strings.Join(words[:2], " ") + "\n" // Without its certificate.
				} else {
					*row = "\n"
				}
			}
			text = strings.Join(rows, "")
		} else if names := lostThing.FindAllSubmatch(out, -1); names != nil {
			for _, name := range names {
				text = regexp.MustCompile(`(?m)^.*\b`+regexp.QuoteMeta(string(name[1]))+`\b.*$`).ReplaceAllString(text, "")
			}
		}
		if text == before {
			break
		}
	}
	return false
}

type part struct {
	kind, name string
	lines      []string
}

// parts splits a haproxy.cfg, in another way than init does.
func parts(text string) (found []part) {
	for row := range strings.Lines(text) {
		row, _, _ = strings.Cut(row, " #")
		words := strings.Fields(strings.NewReplacer(`"`, "").Replace(row))
		if len(words) == 0 || words[0][0] == '#' {
			continue
		}
		if slices.Contains([]string{"global", "defaults", "frontend", "backend", "listen", "peers", "resolvers", "userlist", "cache", "mailers"}, words[0]) {
			found = append(found, part{words[0], append(words, "")[1], nil})
		} else if len(found) > 0 {
			found[len(found)-1].lines = append(found[len(found)-1].lines, strings.Join(words, " "))
		}
	}
	return found
}

func tryHAProxy(t *testing.T, text string) {
	t.Helper()
	dir := t.TempDir()
	if !prepareHAProxy(t, filepath.Join(dir, "haproxy.cfg"), text) {
		wantFault(t, dir, "haproxy.cfg")
		return
	}
	p := propose(t, dir, "haproxy.cfg")
	before, after, pools := parts(p.before), parts(p.after), parts(p.pools)
	find := func(in []part, name string, kinds ...string) *part {
		for _, one := range in {
			if one.name == name && slices.Contains(kinds, one.kind) {
				return &one
			}
		}
		return nil
	}
	for _, old := range before {
		now := find(after, old.name, old.kind, strings.Replace(old.kind, "listen", "frontend", 1))
		name := regexp.MustCompile(`# For ` + regexp.QuoteMeta(old.name) + `\.\n  (\S+):`).FindStringSubmatch(p.config)
		hasServers := slices.ContainsFunc(old.lines, func(l string) bool { return strings.HasPrefix(l, "server") })
		if old.kind != "backend" && old.kind != "listen" || name == nil {
			if old.kind != "defaults" && (now == nil || len(now.lines) < len(old.lines)) {
				t.Errorf("%s %s has lost lines", old.kind, old.name)
			}
			if hasServers && slices.Contains([]string{"backend", "listen"}, old.kind) {
				p.says(old.kind, old.kind+" "+old.name+" is not migrated")
			}
			continue
		}
		if now == nil && slices.ContainsFunc(old.lines, func(l string) bool { return strings.HasPrefix(l, "bind ") }) {
			t.Errorf("listen %s is gone, with its ports", old.name)
		}
		p.compare(old, now, *find(pools, name[1], "backend"))
	}
}

// ofServers matches the lines that are about servers, in a listen section.
var ofServers = regexp.MustCompile(`^(option (\S+chk|\S+-check|tcpka|srvtcpka|redispatch|persist|abortonclose|log-health-checks|prefer-last-server)|` +
	`timeout (server|connect|tunnel|check|queue)|retries|retry-on|cookie|stick|http-check|tcp-check|external-check|http-reuse|hash-type|source|fullconn)\b`)

func (p *tried) compare(old part, now *part, fresh part) {
	p.Helper()
	for _, line := range old.lines {
		words := strings.Fields(line)
		stays := now != nil && slices.Contains(now.lines, line)
		switch {
		case words[0] == "server" || words[0] == "server-template":
			p.compareServer(line, fresh)
		case slices.Contains(fresh.lines, line):
		case stays && !ofServers.MatchString(line):
		case words[0] == "cookie" && slices.ContainsFunc(fresh.lines, func(l string) bool { return strings.HasPrefix(l, "cookie "+words[1]) }):
			p.says("the values of the cookie", "the cookie values change")
		case words[0] == "stick" && slices.ContainsFunc(fresh.lines, func(l string) bool { return strings.Replace(l, " table "+old.name, "", 1) == line }):
		default:
			p.says("a line", line)
		}
	}
}

// optionForm matches an option of a server with its value.
var optionForm = regexp.MustCompile(`(?:check-ssl|check-send-proxy|check|backup|disabled|ssl|send-proxy\S*|no-\S+|force-\S+|non-stick|agent-check)(?: |$)|\S+ \S+`)

func (p *tried) compareServer(line string, fresh part) {
	p.Helper()
	words := strings.Fields(line)
	if slices.ContainsFunc(fresh.lines, func(l string) bool { return strings.HasPrefix(l+" ", strings.Join(words[:3], " ")+" ") }) {
		return // It has kept its line.
	}
	var own string
	var shared []string
	for _, l := range fresh.lines {
		if strings.HasPrefix(l, "default-server ") {
			shared = append(shared, l)
		} else if strings.HasPrefix(l, "server s_") && strings.Contains(l, " "+strings.TrimPrefix(words[2], "ipv4@")+" ") {
			own = l + " "
		}
	}
	general := strings.Join(shared, " ") + " "
	if own == "" {
		p.says("a server", words[2]+" counts with")
		return
	}
	for _, option := range optionForm.FindAllString(strings.Join(words[3:], " "), -1) {
		option = strings.TrimSpace(option)
		name, _, _ := strings.Cut(option, " ")
		switch {
		case strings.Contains(own+general, " "+option+" "), name == "id", name == "init-addr", name == "weight", name == "resolvers":
		case name == "cookie":
			if !strings.Contains(strings.Join(fresh.lines, " "), " dynamic") && strings.Contains(strings.Join(fresh.lines, "\n"), "\ncookie") {
				p.says("a cookie", option)
			}
		default:
			p.says("an option of a server", option)
		}
	}
}
